/** The first migration of a space closes an index, and its process dies before the version is in force. */
import { expect, it } from 'vitest';
import { space } from '../../../client/index.ts';
import { stateKeyOf } from '../../../client/keys/indexes.ts';
import { atLevel6 } from './programs.ts';

const before = space('shop', { by: { city: (row) => row.city, size: (row) => row.size } });
const changes = {
  drops: { size: (row) => row.size },
  changes: { size: (row) => row.size, city: (row) => row.city.toUpperCase() },
};

it.each([
  { change: 'drops', hasRows: true },
  { change: 'drops', hasRows: false },
  { change: 'changes', hasRows: true },
])('an older program misses no row that the new version writes: %o', async ({ change, hasRows }) => {
  const after = space('shop', { version: 2, by: changes[change] });
  await atLevel6(async ({ db, cluster, sleep }) => {
    const [reader, migrator, writer] = await Promise.all([cluster.connect(), cluster.connect(), cluster.connect()]);
    await db.set(before(1), { city: 'Oslo', size: 1 });
    if (!hasRows) await db.delete(before(1));
    const inBern = () => reader.count(before.by.city.equals('Bern')).catch(({ code }) => code);
    expect(await inBern()).toBe(0);
    void migrator.migrate(after);
    while ((await db.get(stateKeyOf('shop', 'city'))) === false) await sleep(5);
    cluster.crashClient(migrator);
    await writer.set(after(2), { city: 'Bern', size: 2 });
    expect([1, 'index-not-built']).toContain(await inBern());
  });
});

it('a writer does not wait for a migration that only adds an index', async () => {
  const by = { city: (row) => row.city, size: (row) => row.size, name: (row) => row.name };
  const after = space('shop', { version: 1, by });
  await atLevel6(async ({ db, cluster, sleep }) => {
    const [migrator, writer] = await Promise.all([cluster.connect(), cluster.connect()]);
    await db.set(before(1), { city: 'Oslo', size: 1, name: 'a' });
    void migrator.migrate(after);
    while ((await db.get(stateKeyOf('shop', 'name'))) === undefined) await sleep(0.05);
    cluster.crashClient(migrator);
    const row = { city: 'Bern', size: 2, name: 'b' };
    await writer.set(after(2), row, { timeoutMs: 500 });
    expect(await db.get(before(2))).toEqual(row);
  });
});

it('the first writers of a later version wait for the readers of an empty space', async () => {
  const after = space('shop', { version: 2, by: changes.changes });
  await atLevel6(async ({ db, cluster, sleep }) => {
    const [reader, first, second] = await Promise.all([cluster.connect(), cluster.connect(), cluster.connect()]);
    await db.set(before(1), { city: 'Oslo', size: 1 });
    await db.delete(before(1));
    const inBern = () => reader.count(before.by.city.equals('Bern')).catch(({ code }) => code);
    expect(await inBern()).toBe(0);
    const begun = first.set(after(2), { city: 'Rome', size: 2 });
    await sleep(200);
    await second.set(after(3), { city: 'Bern', size: 3 });
    expect(await inBern()).toBe('index-not-built');
    await begun;
    expect(await second.count(after.by.city.equals('BERN'))).toBe(1);
  });
});

it.each([true, false])(
  'a first writer waits for the readers of an index that reindex drops, rows: %s',
  async (hasRows) => {
    const after = space('shop', { version: 2, by: changes.drops, migrations: { 2: { keepsIndexes: ['size'] } } });
    await atLevel6(async ({ db, cluster, sleep }) => {
      const [reader, dropper, writer] = await Promise.all([cluster.connect(), cluster.connect(), cluster.connect()]);
      await db.set(before(1), { city: 'Oslo', size: 1 });
      if (!hasRows) await db.delete(before(1));
      const inBern = () => reader.count(before.by.city.equals('Bern')).catch(({ code }) => code);
      expect(await inBern()).toBe(0);
      const dropped = dropper.reindex(space('shop', { by: changes.drops }), { drop: ['city'] }).then(
        () => 'dropped',
        ({ code }) => code,
      );
      await sleep(100);
      await writer.set(after(2), { city: 'Bern', size: 2 });
      expect([1, 'index-not-built']).toContain(await inBern());
      // The first write to an empty space puts its version into force.
      expect(await dropped).toBe(hasRows ? 'dropped' : 'space-outdated');
      expect(await db.get(stateKeyOf('shop', 'city'))).toBeUndefined();
    });
  },
);

it('reindex builds an index again after its drop was interrupted', async () => {
  await atLevel6(async ({ db, cluster, sleep }) => {
    const dropper = await cluster.connect();
    await db.set(before(1), { city: 'Oslo', size: 1 });
    void dropper.reindex(space('shop', { by: changes.drops }), { drop: ['city'] });
    await sleep(100);
    cluster.crashClient(dropper);
    await db.reindex(before);
    expect(await db.count(before.by.city.equals('Oslo'))).toBe(1);
  });
});

it('an aborted drop makes no later writer wait', async () => {
  const after = space('shop', { version: 1, by: changes.drops });
  await atLevel6(async ({ db, sleep }) => {
    await db.set(before(1), { city: 'Oslo', size: 1 });
    const stop = new AbortController();
    void sleep(100).then(() => stop.abort());
    const dropped = db.reindex(space('shop', { by: changes.drops }), { drop: ['city'], signal: stop.signal });
    await expect(dropped).rejects.toMatchObject({ code: 'cancelled' });
    await db.set(after(2), { city: 'Bern', size: 2 }, { timeoutMs: 500 });
  });
});

it('a migration does not end the wait of a first writer', async () => {
  const after = space('shop', { version: 2, by: changes.changes });
  await atLevel6(async ({ db, cluster, sleep }) => {
    const [reader, writer] = await Promise.all([cluster.connect(), cluster.connect()]);
    await db.set(before(1), { city: 'Oslo', size: 1 });
    await db.delete(before(1));
    const inBern = () => reader.count(before.by.city.equals('Bern')).catch(({ code }) => code);
    expect(await inBern()).toBe(0);
    const begun = writer.set(after(2), { city: 'Rome', size: 2 });
    await sleep(200);
    await db.migrate(after);
    await db.set(after(3), { city: 'Bern', size: 3 });
    expect(await inBern()).toBe('index-not-built');
    await begun;
  });
});
