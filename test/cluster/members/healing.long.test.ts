/** Self-healing with real processes under bank transfers. */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { expect, it, vi } from 'vitest';
import { connect } from '../../../client/index.ts';
import { groupsIn } from '../../../client/wire/placement/full-view.ts';
import { untilWhole, useClusters } from '../harness.ts';
import { config, printing, untilAction } from './healing.ts';
import { Transfers } from './transfers.ts';

const makeCluster = useClusters();
/** A node reports a change when it has seen it, and on a busy machine any node may be unhealthy for a moment. */
const untilReported = (check: () => Promise<void>) => vi.waitFor(check, { timeout: 60_000, interval: 1_000 });

it('five nodes lose two machines in turn and no write, and both return to their shares', async () => {
  // On a busy machine, a process that has just started lags for some seconds. A shorter wait would evacuate it again.
  const healing = { ...config.healing, replaceAfterMs: 15_000 };
  const cluster = await makeCluster({ nodes: 5, config: { ...config, healing } });
  const dtp = (line: string, ...more: string[]) => cluster.dtp(...line.split(' '), ...more);
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls });
  await untilWhole(db);
  const home = groupsIn((await db.members()).view);
  const doomed = Array.from({ length: 40 }, (_, index) => `doomed ${index}`);
  await db.transaction((tx) => doomed.forEach((key) => tx.set(key, 1)));
  const transfers = await Transfers.begin(db);

  await transfers.underDtpAlone(async () => {
    expect(await dtp('maintenance n2 --for', '3 Hours')).toMatchObject(printing(0, /^n2 is in .* 3 h more\n$/));
    await cluster.node('n2').kill();
    await untilReported(async () => {
      expect(await dtp('status')).toMatchObject(
        printing(1, /no further node failure now\nEvacuation of n2 .* waiting .* in maintenance/),
      );
    });
    expect(await dtp('maintenance --end --json')).toMatchObject({ code: 0, stdout: '{"maintenance":[]}\n' });
    await untilAction(db, 'evacuate n2 done');
    await db.transaction((tx) => doomed.forEach((key) => tx.delete(key)));

    await cluster.node('n3').kill();
    rmSync(path.join(cluster.dataDirectory, 'n3'), { recursive: true });
    await untilAction(db, 'evacuate n3 done');
  });
  await untilReported(async () => {
    const status = JSON.parse((await dtp('status --json')).stdout);
    expect(status).toMatchObject({ failuresTolerated: 1, healing: [{ node: 'n2' }, { node: 'n3' }] });
    expect(status.problems.filter(({ id }) => id.startsWith('node-') && id !== 'node-stalls')).toMatchObject(
      Array(2).fill({ id: 'node-evacuated', level: 'warning' }),
    );
    const metrics = await (await fetch(`${cluster.node('n1').url.replace('ws', 'http')}/metrics`)).text();
    expect(metrics).toMatch(/^dtp_failures_tolerated\S+ 1$[^]*^dtp_peer_evacuated\S+"n3"\S* 1$/m);
  });

  await Promise.all(['n2', 'n3'].map((id) => cluster.node(id).start()));
  for (const id of ['n2', 'n3']) await untilAction(db, `return ${id} done`);
  expect(groupsIn((await db.members()).view)).toEqual(home);
  await transfers.check(db);
  expect(await db.getMany(doomed)).toEqual(doomed.map(() => undefined));
  await untilReported(async () => {
    const { stdout } = await dtp('audit --action self-heal --node n1');
    const entries = stdout.match(/\w+ +kind=\w+(?= member=n2 state=)/g);
    // A node that lags for five seconds blocks a move. The log then has that failure, and the request that resumes it.
    const isInterruption = (entry: string, i: number) =>
      entry.startsWith('failed') || (entries[i - 1]?.startsWith('failed') && entries.indexOf(entry) < i);
    expect(entries.filter((entry, i) => !isInterruption(entry, i))).toEqual(
      ['evacuate', 'return'].flatMap((kind) => [`requested  kind=${kind}`, `done  kind=${kind}`]),
    );
  });
});
