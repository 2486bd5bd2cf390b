/** Before a version is in force, a transaction's lookup is serializable with writes that bypass the index. */
import { expect, it } from 'vitest';
import { featurePrefix, space } from '../../../client/index.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { routerOf, routersOfCommands } from '../../../client/router-of.ts';
import { changeRecord, readRecord } from '../../../client/schemas/records.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from '../backup/scene.ts';
import { run, warningsOf } from './programs.ts';

const define = (version) => space('user', { version, by: { city: (u) => u.city } });
const [before, user] = [define(undefined), define(1)];
const refused = ['index-not-built', undefined];

/** The rival moves a user to Rome if it is open, after the last comparison of a transaction that closes Rome if it is empty. */
async function race(db, other, { isEmpty = false, options = {}, own = undefined, rivals = undefined }) {
  if (!isEmpty) await other.set(before(1), { city: 'Oslo' });
  const move = async (tx) => (await tx.has(['closed'])) || (rivals?.(tx), tx.set(['user', 2], { city: 'Rome' }));
  const closing = db.transaction(async (tx) => {
    if ((await tx.count(user.by.city.equals('Rome'))) === 0) tx.set(['closed'], true);
    own?.(tx);
    tx.attempt().beforeCommit('prepare', () => other.transaction(move));
  }, options);
  return [await closing.catch(({ code }) => code), await other.get(['closed'])];
}

it.each([
  ['a transaction', {}],
  ['a space without rows', { isEmpty: true }],
  ['a transaction on a snapshot', { options: { snapshot: true } }],
  ['a snapshot without rows', { isEmpty: true, options: { snapshot: true } }],
  ['a transaction that writes a plain key itself', { own: (tx) => tx.set(['user', 3], {}) }],
  ['a rival that also uses the definition', { rivals: (tx) => tx.set(user(3), {}) }],
])('has no write skew for %s', (_name, variant) =>
  run(async ({ db, cluster }) => expect(await race(db, await cluster.connect(), variant)).toEqual(refused), {
    nodes: 6,
  }),
);

it('has no write skew for a user who may only read the space', () =>
  run(async ({ db, cluster }) => expect(await race(await cluster.connect({ user: 'ann' }), db, {})).toEqual(refused), {
    roles: {
      closer: { read: [['user'], [['user']], featurePrefix('index', 'user'), ['closed']], write: [['closed']] },
    },
    users: { ann: ['closer'] },
  }));

it('reports no error of a function that has seen a row which its lookup missed', () =>
  run(async ({ db }) => {
    await db.set(before(1), { city: 'Oslo' });
    const checking = db.transaction(async (tx) => {
      const count = await tx.count(user.by.city.equals('Rome'));
      await db.set(['user', 2], { city: 'Rome' });
      if (count === 0 && (await tx.has(user(2)))) throw new Error('inconsistent');
    });
    await expect(checking).rejects.toMatchObject({ code: 'index-not-built' });
  }));

it.each([
  ['with', user, 1],
  ['without', before, 10],
])('fails no call beside steady writers %s the version', (_name, written, maxAttempts) =>
  run(
    async ({ db, cluster, sleep }) => {
      await db.set(before(0), { city: 'Oslo' });
      const other = await cluster.connect();
      let isDone = false;
      const write = async (id) => {
        for (let i = 0; !isDone; i++, await sleep(10)) await other.set(written(id), { city: `town ${i}` });
      };
      const count = async (id) => {
        const store = async (tx) => tx.set(['count', id], await tx.count(user.by.city.equals('Oslo')));
        for (let i = 0; i < 8; i++) await db.transaction(store, { maxAttempts });
      };
      await Promise.all([...[1, 2, 3].map(write), Promise.all([1, 2].map(count)).finally(() => (isDone = true))]);
      expect(await db.get(['count', 2])).toBe(1);
    },
    { nodes: 6 },
  ),
);

const unreadable = () => space('user', { version: 1, by: { city: ((name, u) => u[name]).bind(null, 'city') } });

it.each([
  ['an unreadable function', unreadable(), unreadable(), 1],
  ['the same function', user, define(1), 0],
  ['the same function in a higher version', user, define(2), 0],
])('warns of a second build only if it may differ: %s', (_name, first, second, count) =>
  run(async ({ db, cluster, sleep }) => {
    await db.set(before(0), { city: 'Oslo' });
    const other = await cluster.connect();
    const warnings = [warningsOf(db), warningsOf(other)];
    await Promise.all([db.set(first(1), { city: 'Oslo' }), other.set(second(2), { city: 'Oslo' })]);
    await sleep(2_000);
    expect(warnings.flat().filter((text) => text.includes('another build'))).toHaveLength(count);
  }),
);

const storeCount = (db) => db.transaction(async (tx) => tx.set(['count'], await tx.count(user.by.city.equals('Oslo'))));

async function takeTurn(db) {
  await db.set(before(0), { city: 'Oslo' });
  await storeCount(db);
}

it('keeps the order of plain writes that wait for the end of a turn', () =>
  run(
    async ({ db }) => {
      const keys = [1, 2, 3, 4, 5, 6].map((id) => ['user', id]);
      await takeTurn(db);
      await Promise.all(keys.flatMap((key) => [1, 2, 3].map((n) => db.set(key, { n }))));
      expect(await db.getMany(keys)).toEqual(keys.map(() => ({ n: 3 })));
      await storeCount(db);
      await Promise.all(keys.flatMap((key) => [db.set(key, {}), db.delete(key)]));
      expect(await db.getMany(keys)).toEqual(keys.map(() => undefined));
    },
    { nodes: 6 },
  ));

it('ends the turn of a killed program after a restart, without one node, and with a wrong clock', () =>
  run(
    async ({ db, cluster, sleep }) => {
      const holder = await cluster.connect();
      await takeTurn(holder);
      cluster.crashClient(holder);
      cluster.shiftClock('c1', -3_600_000);
      for (const node of cluster.nodes) cluster.crash(node);
      for (const node of ['n1', 'n2']) cluster.restart(node);
      await sleep(3_000);
      await Promise.all([db.set(['user', 1], {}, { timeoutMs: 2_000 }), db.set(before(2), { city: 'Oslo' })]);
      await storeCount(db);
      expect(await db.get(['count'])).toBe(2);
    },
    { nodes: 3 },
  ));

it('ends a turn that comes with a backup', async () => {
  const backup = await inCluster(({ db, raw }) =>
    takeTurn(db).then(() => takeBackup(raw, new MemoryDisk().folder('b'))),
  );
  await inCluster(async ({ db, raw, cluster }) => {
    await restoreCluster(raw, backup);
    expect(await race(db, await cluster.connect(), {})).toEqual(refused);
  });
});

it('gives turns the time for several commits on slow disks', () =>
  run(
    async ({ db, cluster, sleep }) => {
      for (const node of cluster.nodes) cluster.slowDisk(node, 100);
      await takeTurn(db);
      await db.set(before(1), {});
      await sleep(1_000);
      await storeCount(db);
      expect((await readRecord(routerOf(db), 'user')).turnMs).toBeGreaterThan(400);
    },
    { nodes: 3 },
  ));

it('does not repeat a transaction that only reads when a turn ends', () =>
  run(async ({ db, cluster }) => {
    const other = await cluster.connect();
    await takeTurn(db);
    const count = (tx) => {
      tx.attempt().beforeCommit('prepare', () => other.set(before(1), { city: 'Rome' }));
      return tx.count(user.by.city.equals('Oslo'));
    };
    expect(await db.transaction(count, { maxAttempts: 1 })).toBe(1);
  }));

const mailing = (email, more = {}) => space('user', { version: 1, by: { email }, unique: ['email'], ...more });
const exact = (u) => u.email;

it.each([
  ['other results', mailing((u) => u.email.toLowerCase())],
  ['an edit that no made-up row shows', mailing((u) => u.email.replace(/\+news@/, '@'))],
  ['a further index', mailing(exact, { by: { email: exact, city: (u) => u.city } })],
])('of two first writers of one version, it refuses one with %s', (_name, edited) =>
  run(async ({ db, cluster }) => {
    await db.set(mailing(exact, { version: undefined })(0), { email: 'zoe@example.com' });
    const [other, row] = [await cluster.connect(), { email: 'Ann+news@example.com' }];
    const outcomes = await Promise.allSettled([db.set(mailing(exact)(1), row), other.set(edited(2), row)]);
    expect(outcomes.flatMap(({ reason }) => reason?.code ?? [])).toEqual(['space-outdated']);
    await other.migrate(edited);
    await expect(other.set(edited(3), row)).rejects.toMatchObject({ code: 'unique-violation' });
  }),
);

it('needs keepsIndexes for another function in a higher version, and allows a rollback', () =>
  run(async ({ db }) => {
    warningsOf(db);
    const reworded = (migrations) => mailing((u) => u.email.slice(0), { version: 2, migrations });
    await db.set(mailing(exact, { version: undefined })(0), { email: 'a' });
    await db.set(mailing(exact)(1), { email: 'b' });
    await expect(db.set(reworded()(2), { email: 'c' })).rejects.toMatchObject({ code: 'space-outdated' });
    await db.set(reworded({ 2: { keepsIndexes: ['email'] } })(2), { email: 'c' });
    await expect(db.set(mailing(exact)(3), { email: 'c' })).rejects.toMatchObject({ code: 'unique-violation' });
  }));

it('lets a first writer without indexes restart', () =>
  run(async ({ db }) => {
    const [bare, row] = [() => space('user', { version: 1 }), { city: 'Oslo' }];
    await db.set(['user', 0], row);
    await db.set(bare()(1), row);
    await expect(db.set(user(2), row)).rejects.toMatchObject({ code: 'space-outdated' });
    await db.set(bare()(3), row);
  }));

it('lets a program define the space again when its cache is full', () =>
  run(async ({ db }) => {
    const cache = new Map();
    const lower = (text) => cache.get(text) ?? cache.set(text, text.toLowerCase()).get(text);
    warningsOf(db);
    await db.set(['user', 0], {});
    for (const email of 'ABC') await db.set(mailing((u) => lower(String(u.email)))(email), { email });
    expect(await db.count(['user'])).toBe(4);
  }));

it('records its indexes again if they are gone after a disconnection, as with a restore', () =>
  run(async ({ db, cluster, sleep }) => {
    await db.set(before(0), { city: 'Oslo' });
    await db.set(user(1), { city: 'Oslo' });
    await changeRecord(routerOf(db), 'user', (now) => ({ ...now, details: null }));
    for (const node of cluster.nodes) cluster.crash(node);
    for (const node of cluster.nodes) cluster.restart(node);
    await sleep(3_000);
    await readRecord(routerOf(db), 'user');
    await db.set(user(2), { city: 'Oslo' });
    const edited = space('user', { version: 1, by: { city: (u) => u.town } });
    await expect(db.set(edited(3), {})).rejects.toMatchObject({ code: 'space-outdated' });
  }));

it('warns in a command, which does not record its indexes', () =>
  run(async ({ db }) => {
    await db.set(before(0), { city: 'Oslo' });
    const warnings = warningsOf(db);
    routersOfCommands.add(routerOf(db));
    await db.set(user(1), { city: 'Oslo' });
    expect(warnings).toEqual([expect.stringContaining('no version in force')]);
  }));
