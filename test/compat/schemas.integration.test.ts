/** Schemas beside released clients and nodes. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { SimulatedCluster } from '../../bench/runner/simulated.ts';
import { connect, space } from '../../client/index.ts';
import { warningsOf } from '../unit/schemas/programs.ts';
import { fifthRelease, load, released } from './released.ts';

it('a client of 0.5.0 gets errors that it knows, and cannot take the unique value of a newer row', async () => {
  const old = await load(await released(fifthRelease), 'client/index.js');
  const cluster = new SimulatedCluster(['n1'], { seed: 'schemas', settings: { partitions: 16 } });
  const { world } = cluster;
  await cluster.start(3_000);
  const open = (host, dial) => world.settle(cluster.connect(host, {}, dial));
  const oldDb = await open('c1', old.connect);
  const db = await open('c2', connect);
  const codeOf = (call) => world.settle(call.catch((error) => error.code));
  const options = { by: { email: (row) => row.email }, unique: ['email'] };
  const oldUser = old.space('user', options);
  const user = space('user', { version: 2, migrations: { 2: { keepsIndexes: true } }, ...options });

  await world.settle(oldDb.set(oldUser(1), { email: 'ann' }));
  const adopted = space('user', { version: 1, ...options });
  await world.settle(db.transaction(async (tx) => tx.set('anns', await tx.count(adopted.by.email.equals('ann')))));
  await world.settle(oldDb.set(oldUser(1), { email: 'ann' }));
  await world.settle(db.set(user(2), { email: 'bob' }));
  expect(await codeOf(oldDb.set(oldUser(3), { email: 'bob' }))).toBe('change-refused');
  expect(await codeOf(oldDb.set(['user', 2], {}))).toBe('change-refused');
  expect(await codeOf(oldDb.get(oldUser(2)))).toBe('bad-message');
  expect(await world.settle(oldDb.get(oldUser(1)))).toEqual({ email: 'ann' });

  expect(await world.settle(db.migrate(user))).toMatchObject({ rows: 2, built: [] });
  await world.runFor(1_500);
  expect(await codeOf(oldDb.delete(['user', 1]))).toBe('change-refused');
  expect(await codeOf(oldDb.count(oldUser.by.email.equals('bob')))).toBe('index-not-built');
}, 600_000);

it('on nodes of 0.5.0, blind writes pass, and a write keeps the unknown fields of a row that it has read', async () => {
  const directory = await released(fifthRelease);
  const old = { ...(await load(directory, 'node/config.js')), ...(await load(directory, 'node/node.js')) };
  const cluster = new SimulatedCluster(['n1', 'n2', 'n3'], { seed: 'fields', settings: { partitions: 16 } });
  const { world } = cluster;
  await cluster.start(3_000, () => old);
  const db = await world.settle(cluster.connect('c1', {}, connect));
  const warnings = warningsOf(db);
  const ticket = space('ticket', z.object({}));
  const write = async () => {
    await Promise.all(Array.from({ length: 60 }, (_, i) => db.set(ticket(i % 20), {})));
    await db.set(['ticket', 1], { rare: 1 });
    await db.transaction(async (tx) => tx.set(ticket(1), await tx.get(ticket(1))));
    return db.get(['ticket', 1]);
  };
  expect([await world.settle(write()), warnings]).toEqual([{ rare: 1 }, []]);
}, 600_000);
