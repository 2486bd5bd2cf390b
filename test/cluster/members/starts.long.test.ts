/**
 * Joins that are refused, interrupted or delayed, and starts and restores with configuration files that a change has
 * outdated.
 */
import { cpSync, existsSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { eventually, useClusters } from '../harness.ts';
import { expectTurnedAway, freeUrl, Machine, untilInPlace, untilView } from './machines.ts';
import { Transfers } from './transfers.ts';

const makeCluster = useClusters();
const config = { partitions: 16 };
const three = ['n1', 'n2', 'n3'];
const saying = (code: number, words: string): object => ({ code, stderr: expect.stringContaining(words) as string });

it('no join is proposed for a node that could not start', async () => {
  const cluster = await makeCluster({ nodes: 1, config });
  const [n1] = (await Machine.founders(cluster)) as [Machine];
  await using db = await connect({ nodes: cluster.urls });
  await untilInPlace(db, ['n1'], 1);
  const n2 = await Machine.joining(cluster, 'n2', n1);
  const join = (...flags: string[]): Promise<unknown> => n2.dtp('node', '--id', 'n2', ...n2.flags, ...flags);

  expect(await join('--listen', n1.url)).toMatchObject(saying(69, 'another process is already listening'));
  expect(await join('--data-directory', cluster.configFile)).toMatchObject(saying(73, 'is not a directory'));
  expect(await join('--replicas', '3')).toMatchObject(saying(5, 'need as many members'));
  expect(await join('--weight', '99')).toMatchObject(saying(65, 'weight'));
  expect(await join('--id', '../n2')).toMatchObject(saying(64, 'letters, digits and hyphens'));
  expect(await join('--join', await freeUrl())).toMatchObject({ code: 3 });
  expect(await n2.dtp('node', '--id', 'n2', '--join', n1.url)).toMatchObject(saying(64, '--url'));
  expect(await n2.dtp('node', '--id', 'n2')).toMatchObject(saying(65, '--join'));
  expect(await n2.dtp('node', '--id', 'n2', '--config', cluster.configFile)).toMatchObject(
    saying(64, 'dtp node --join'),
  );
  cluster.writeConfig({ cluster: 'another' });
  expect(await join('--config', cluster.configFile)).toMatchObject(saying(65, 'describes cluster another'));
  expect(existsSync(n2.directory)).toBe(false);
  cpSync(n1.directory, n2.directory, { recursive: true });
  await expectTurnedAway(n2, /holds data/);
  expect((await db.members()).view.epoch).toBe(1);
});

it('a join waits for the previous one and survives a kill at any point; then all nodes restart at new addresses', async () => {
  const cluster = await makeCluster({ config });
  const founders = await Machine.founders(cluster);
  await using db = await connect({ nodes: cluster.urls });
  await untilInPlace(db, three, 3);
  await db.set('greeting', 'hello');
  const n4 = await Machine.joining(cluster, 'n4', cluster.node('n1'));
  const n5 = await Machine.joining(cluster, 'n5', cluster.node('n2'), '--weight', '2');
  const away = founders.at(-1) as Machine;
  await away.kill();
  // As if its command had been killed right after the proposal.
  await db.changeMembers({ join: [{ id: 'n4', url: n4.url }] });
  n5.launch();
  await eventually('n5 says that it waits', () => n5.said.includes('Another change of members is under way'));
  for (let aliveMs = 200; aliveMs <= 1_600; aliveMs += 200) {
    n4.launch();
    await sleep(aliveMs);
    await n4.kill();
  }
  await n4.start();
  await away.start();
  await eventually('n5 has joined', () => n5.said.includes('n5 has joined'));

  const all = [...founders, n4, n5];
  await Promise.all(all.map((machine) => machine.stop()));
  const nodes = await Promise.all(all.map(async ({ id }) => ({ id, url: await freeUrl() })));
  cluster.writeConfig({ ...config, nodes });
  // The view in the table is authoritative, so a corrupt view.json must not matter.
  writeFileSync(path.join(n4.directory, 'view.json'), '{');
  for (const machine of all) machine.withFileOf(cluster).flags = [];
  await Promise.all(all.map((machine) => machine.start()));
  await using moved = await connect({ nodes: nodes.slice(0, 1).map(({ url }) => url) });
  await untilInPlace(moved, [...three, 'n4', 'n5'], 3);
  await untilView(moved, 'the view has the addresses', ({ members }) =>
    members.every(({ url }, i) => url === nodes[i]?.url),
  );
  expect((await moved.members()).view.members.at(-1)).toMatchObject({ weight: 2 });
  expect(await moved.get('greeting')).toBe('hello');
  expect(await moved.verify()).toMatchObject({ identical: true });
});

it('recovery points are restored under a later view, with a stale configuration file, an updated one, and none', async () => {
  const cluster = await makeCluster({ nodes: 1, config });
  const [n1] = (await Machine.founders(cluster)) as [Machine];
  await using db = await connect({ nodes: cluster.urls });
  const transfers = await Transfers.begin(db);
  const machines = [n1];
  for (const id of ['n2', 'n3', 'n4']) {
    const last = machines.at(-1) as Machine;
    expect(await last.dtp('checkpoint', 'early', '--node', last.id)).toMatchObject({ code: 0 });
    const machine = await Machine.joining(cluster, id, n1);
    await machine.start();
    machines.push(machine);
    await untilInPlace(
      db,
      machines.map((each) => each.id),
      Math.min(3, machines.length),
    );
  }
  const [, n2, n3] = machines as [Machine, Machine, Machine];
  const restore = async (machine: Machine, flags: readonly string[], meanwhile = (): void => {}): Promise<void> => {
    await transfers.underDtpAlone(() => machine.kill());
    meanwhile();
    const finished = await machine.dtp('restore', '--node', machine.id, ...flags);
    expect(finished).toMatchObject({
      code: 0,
      stderr: '',
      stdout: expect.stringContaining('until it has fetched the later writes') as string,
    });
    machine.flags = [];
    await machine.start();
    await untilInPlace(db, [...three, 'n4'], 3);
  };
  // According to its configuration file, it is the only replica.
  await restore(n1, ['--from', 'early', '--accept-loss']);
  cluster.writeConfig({ ...config, replicationFactor: 3, nodes: machines.map(({ id, url }) => ({ id, url })) });
  await restore(n1.withFileOf(cluster), ['--from', 'early']);
  await restore(n2, ['--from', 'early']);
  const copy = path.join(n3.folder, 'backup');
  cpSync(path.join(n3.directory, 'recovery-points', 'early'), copy, { recursive: true });
  await restore(n3, ['--from', copy, '--join', n2.url], () => rmSync(n3.directory, { recursive: true }));
  await transfers.check(db);
});

it('restoring a node that has become the only replica requires --accept-loss, whatever its configuration file says', async () => {
  const cluster = await makeCluster({ nodes: 2, config });
  const [n1, n2] = (await Machine.founders(cluster)) as [Machine, Machine];
  await using db = await connect({ nodes: cluster.urls });
  await untilInPlace(db, ['n1', 'n2'], 2);
  await db.set('greeting', 'early');
  expect(await n1.dtp('checkpoint', 'early', '--all')).toMatchObject({ code: 0 });
  await db.changeMembers({ drain: ['n2'], replicas: 1 });
  expect((await n2.ended).code).toBe(0);
  expect(await n2.dtp('restore', '--node', 'n2', '--from', 'early')).toMatchObject(saying(73, 'was removed'));
  await db.set('greeting', 'late');
  await n1.stop();
  expect(await n1.dtp('restore', '--node', 'n1', '--from', 'early')).toMatchObject(saying(64, '--accept-loss'));
  expect(await n1.dtp('restore', '--node', 'n1', '--from', 'early', '--accept-loss')).toMatchObject({ code: 0 });
  await n1.start();
  expect(await n1.dtp('get', '--string', 'greeting')).toMatchObject({ code: 0, stdout: 'early\n' });

  await (await Machine.joining(cluster, 'n3', n1)).start();
  await untilInPlace(db, ['n1', 'n3'], 2);
});

it(
  'a single node moves to a new address, is joined by others, and bootstraps no second cluster after losing ' +
    'its disk',
  async () => {
    const cluster = await makeCluster({ nodes: 1, config });
    const [n1] = (await Machine.founders(cluster)) as [Machine];
    expect(await n1.dtp('set', '--string', 'greeting', 'hello')).toMatchObject({ code: 0 });
    const url = await freeUrl();
    expect(await n1.dtp('replace', 'n1', '--with', url, '--no-wait')).toMatchObject({ code: 0 });
    expect((await n1.ended).code).toBe(73);
    await expectTurnedAway(n1, /n1 was replaced/);
    n1.flags = ['--url', url];
    await n1.start();
    await using db = await connect({ nodes: [url] });
    // Both join at once, so one has to wait.
    const others = await Promise.all(['n2', 'n3'].map((id) => Machine.joining(cluster, id, { url })));
    await Promise.all(others.map((machine) => machine.start()));
    await untilInPlace(db, three, 3);

    await Promise.all([n1, ...others].map((machine) => machine.kill()));
    rmSync(path.dirname(n1.directory), { recursive: true });
    await expectTurnedAway(n1, /none of the nodes that joined it responds/);
    await Promise.all(others.map((machine) => machine.start()));
    await n1.start();
    await untilInPlace(db, three, 3);
    expect(await db.get('greeting')).toBe('hello');
    expect(await db.verify()).toMatchObject({ identical: true });
  },
);

it('with one replica, a node restored from before a join and started first loses only the partitions it still stores', async () => {
  const cluster = await makeCluster({ nodes: 1, config });
  const [n1] = (await Machine.founders(cluster)) as [Machine];
  await using db = await connect({ nodes: cluster.urls });
  const keys = Array.from({ length: 100 }, (_, index) => `key ${index}`);
  await db.transaction((tx) => keys.forEach((key) => tx.set(key, 'early')));
  expect(await n1.dtp('checkpoint', 'early', '--all')).toMatchObject({ code: 0 });
  const n2 = await Machine.joining(cluster, 'n2', n1, '--replicas', '1');
  await n2.start();
  await untilInPlace(db, ['n1', 'n2'], 1);
  await db.transaction((tx) => keys.forEach((key) => tx.set(key, 'late')));
  await Promise.all([n1.stop(), n2.stop()]);

  expect(await n1.dtp('restore', '--node', 'n1', '--from', 'early', '--accept-loss')).toMatchObject({ code: 0 });
  await n1.start();
  await n2.start();
  await untilInPlace(db, ['n1', 'n2'], 1);
  await using fresh = await connect({ nodes: cluster.urls });
  const values = await fresh.getMany(keys);
  expect(new Set(values)).toEqual(new Set(['early', 'late']));
  await fresh.changeMembers({ replicas: 2 });
  await untilInPlace(fresh, ['n1', 'n2'], 2);
  expect(await fresh.getMany(keys)).toEqual(values);
});
