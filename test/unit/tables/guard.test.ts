/** From feature level 7 on, nodes refuse the writes that would bypass the indexes or the time to live of a table. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { featurePrefix, space, tableSpace } from '../../../client/index.ts';
import { scenario } from '../queues/helpers.ts';
import { apiOf, declared, index } from './helpers.ts';

const refused = { code: 'space-outdated', message: expect.stringContaining('tableSpace') };
const row = ['things', 'plain'];
const withIndex = (api) => api.create({ id: 'S', g: 'S' }, ['id'], { GlobalSecondaryIndexes: [index('byG', 'g')] });
const setTimeToLive = (api, Enabled = true) =>
  api.call('UpdateTimeToLive', { TimeToLiveSpecification: { Enabled, AttributeName: 'until' } });
const withTimeToLive = (api) => api.create().then(() => setTimeToLive(api));
const updateIndex = (api, update) =>
  api.call('UpdateTable', { AttributeDefinitions: declared({ g: 'S' }), GlobalSecondaryIndexUpdates: [update] });
const kinds = [
  ['an index', withIndex],
  ['a time to live', withTimeToLive],
] as const;

test.each(kinds)('a table with %s takes only the writes of the gateway and of tableSpace', (_, create) =>
  scenario(async ({ db, sleep }) => {
    const api = apiOf(db);
    await create(api);
    await expect(db.set(row, {})).rejects.toMatchObject(refused);
    await api.put({ id: 'a', g: 'x' });
    const table = await tableSpace(db, 'things');
    for (const write of [
      () => db.set(space('things')('b'), {}),
      () => db.set(space('things', z.object({}))('b'), {}),
      () => db.set(space('things', { by: { g: 'g' } })('b'), {}),
      () => db.set([['things', 'a'], 1], {}),
      () => db.add(row, 1),
      () => db.expire(['things', 'a'], { expireInMs: 1 }),
      () => db.delete(['things', 'a']),
      () => db.deleteAll(['things']),
      () => db.transaction((tx) => [table('b'), row].forEach((key) => tx.set(key, {}))),
    ])
      await expect(write()).rejects.toMatchObject(refused);
    // A refused definition has put no version into force.
    await sleep(2_000);
    await api.put({ id: 'c', g: 'x' });
    const again = await tableSpace(db, 'things');
    const value = { g: 'x', until: 2e9 };
    await db.transaction((tx) => [table('d'), again('e')].forEach((key) => tx.set(key, value)));
    expect(await db.reindex(table, { dryRun: true })).toMatchObject({ added: 0, removed: 0 });
    expect(await db.deleteAll(table.all)).toBe(4);

    await api.call('DeleteTable');
    await db.set(row, {});
  }),
);

test.each([undefined, space('things', z.looseObject({}))])('the last index or time to live opens the table', (own) =>
  scenario(async ({ db, sleep }) => {
    const api = apiOf(db, own);
    const write = () => db.set(own?.('plain') ?? row, { g: 'x' });
    await api.create();
    await api.put({ id: 'a' });
    await write();
    await updateIndex(api, { Create: index('byG', 'g') });
    await expect(write()).rejects.toMatchObject(refused);
    expect(await api.pages('Scan', { IndexName: 'byG' })).toHaveLength(1);
    await setTimeToLive(api);
    await updateIndex(api, { Delete: { IndexName: 'byG' } });
    await sleep(30_000);
    await expect(write()).rejects.toMatchObject(refused);
    await setTimeToLive(api, false);
    await write();
  }),
);

test.each(kinds)('the first version of a table with %s keeps it closed', (_, create) =>
  scenario(async ({ db, sleep }) => {
    const own = space('things', z.looseObject({}));
    await create(apiOf(db));
    await apiOf(db).put({ id: 'a', g: 'x' });
    const table = await tableSpace(db, own);
    await db.set(table('b'), { g: 'x' });
    await expect(db.set(own('c'), {})).rejects.toMatchObject(refused);
    await sleep(2_000);
    await expect(apiOf(db).put({ id: 'c' })).rejects.toThrow('--definitions');
    await db.migrate(own);
    await expect(db.set(own('c'), {})).rejects.toMatchObject(refused);
    expect(await db.reindex(table, { dryRun: true })).toMatchObject({ added: 0, removed: 0 });
  }),
);

const writers = {
  gateway: async (db) => () => apiOf(db).put({ id: 'a' }),
  tableSpace: (db) => tableSpace(db, 'things').then((table) => () => db.set(table('a'), {})),
};
for (const [name, writerOf] of Object.entries(writers))
  test.each(kinds)(`${name} closes an older table with %s by its first write at level 7`, (_, create) =>
    scenario(
      async ({ db, sleep }) => {
        await create(apiOf(db));
        const write = await writerOf(db);
        await write();
        await db.set(row, {});
        await db.finishUpgrade();
        await sleep(1_000);
        await db.set(row, {});
        await write();
        await expect(db.set(row, {})).rejects.toMatchObject(refused);
      },
      { upgradedFrom: 'sixth' },
    ),
  );

test('a login that may not close a table can still build and write it', () => {
  const rights = [['things'], featurePrefix('index', 'things'), featurePrefix('table')];
  return scenario(
    async ({ db, cluster }) => {
      const api = apiOf(await cluster.connect({ user: 'app' }));
      await withIndex(api);
      await api.put({ id: 'a', g: 'x' });
      expect(await api.pages('Scan', { IndexName: 'byG' })).toHaveLength(1);
      await db.set(row, {});
      await apiOf(db).put({ id: 'b' });
      await expect(db.set(row, {})).rejects.toMatchObject(refused);
      await api.put({ id: 'c', g: 'x' });
    },
    { roles: { service: { read: rights, write: rights } }, users: { app: ['service'] } },
  );
});
