/** A machine with several real members, and an evacuated member of an older release. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { groupsIn, viewKey } from '../../../client/wire/placement/full-view.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';
import { fourthRelease, load, released, spawnerOf } from '../../compat/released.ts';
import { eventually, untilWhole, useClusters } from '../harness.ts';
import { run } from '../refill/damage.ts';
import { config, printing, untilAction } from './healing.ts';
import { freeUrl, untilView } from './machines.ts';

const makeCluster = useClusters();

it('dtp node --processes adds a machine, which is restarted and drained by its name', async () => {
  const cluster = await makeCluster({ nodes: 4, config });
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls });
  await untilWhole(db);
  const machine = run(
    cluster,
    'node',
    '--id',
    'm5',
    '--processes',
    '2',
    '--url',
    await freeUrl(),
    '--join',
    cluster.urls[0],
  );
  await eventually('both have joined', () => machine.stderr.includes('m5-2 has joined'));
  const replicasOnIt = groupsIn((await db.members()).view).map((ids) => ids.filter((id) => id.startsWith('m5')).length);
  expect(Math.max(...replicasOnIt)).toBe(1);
  expect(await cluster.dtp('status')).toMatchObject(printing(0, /m5 \(m5, m5-2\)[^]*loss of any one machine/));
  expect(await cluster.dtp('maintenance', '--machine', 'M5', '--for', '1s')).toMatchObject(
    printing(0, /^m5 .*\nm5-2 .*\n$/),
  );
  expect(await cluster.dtp('restart', '--machine', 'm5')).toMatchObject(printing(0, /^(m5(-2)? has been .*\n){2}$/));
  const drained = await cluster.dtp('drain', '--machine', 'm5', '--dry-run');
  expect(drained).toMatchObject(printing(0, /m5 leaves[^]*m5-2 leaves/));
});

it('an evacuated member holds back neither a bulk load nor the feature level, and is told to upgrade', async () => {
  const cluster = await makeCluster({ nodes: 4, config: { ...config, timing: { outcomeRetentionMs: 121_000 } } });
  const old = cluster.node('n4');
  const spawnPresent = old.spawn;
  old.spawn = await spawnerOf(await released(fourthRelease));
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls });
  await untilWhole(db);
  await old.kill();
  await untilAction(db, 'evacuate n4 done');
  writeFileSync(path.join(cluster.directory, 'rows.jsonl'), '{"key":"row","value":1}\n');
  const imported = await cluster.dtp('import', 'rows.jsonl', '--bulk');
  expect(imported).toMatchObject({ code: 0, stderr: expect.not.stringContaining('slower') });
  await untilView(db, 'n4 is released', ({ members }) => members[3]?.out === 'released');
  expect(await cluster.dtp('upgrade', '--finish')).toMatchObject(printing(0, /level 7/));

  await old.start();
  await eventually('n4 is told to upgrade', () => old.tail().includes('Install the version that the other nodes run'));
  expect((await cluster.dtp('status')).stdout).toContain('n4 runs 0.4.0 and must be upgraded for feature level 7');
  await old.stop();
  old.spawn = spawnPresent;
  await old.start();
  await untilAction(db, 'return n4 done');
  expect(await db.verify()).toMatchObject({ identical: true });
});

it('a 0.4.0 client follows a cluster that heals without the group of the view’s key, and changes its members', async () => {
  const cluster = await makeCluster({ nodes: 5, config });
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls });
  await untilWhole(db);
  await using old = await (
    await load(await released(fourthRelease), 'client/index.js')
  ).connect({ nodes: cluster.urls });
  const keys = Array.from({ length: 50 }, (_, at) => `key ${at}`);
  for (const key of keys) await old.set(key, key);
  await eventually('deciders have taken over', async () =>
    (await db.status()).every(({ membership }) => membership.deciders),
  );
  const [one, other] = groupsIn((await old.members()).view)[partitionOf(viewKey, config.partitions)];
  await Promise.all([one, other].map((id) => cluster.node(id).kill()));
  await untilView(old, 'the other groups are healed', (view) =>
    groupsIn(view).every((group) => group.includes(one) === group.includes(other)),
  );
  await Promise.all([one, other].map((id) => cluster.node(id).start()));
  await untilView(old, 'both are back', ({ change, home }) => change === null && home === undefined);
  const { view: begun } = await old.changeMembers({ weights: { n1: 2 } });
  await untilView(old, 'the change is done', ({ epoch, change }) => epoch > begun.epoch && change === null);
  expect(await old.getMany(keys)).toEqual(keys);
});
