/** An ORM's own transactions behave on a joined connection as on a pool, or are refused. */
import { describe, expect, it } from 'vitest';
import { compareWithPools, steps, useOrms } from './differential.ts';

const setUp = useOrms();
const fail = () => Promise.reject(new Error('on purpose'));
const ignore = () => {};

compareWithPools(setUp, [1, 2, 3, 4, 5, 6, 107]);

describe.each(['postgres', 'mysql'])('on %s', (dialect) => {
  it.each(['Sequelize', 'TypeORM'])('the isolation level of %s applies or is refused', async (name) => {
    const strict = { isolationLevel: 'SERIALIZABLE' };
    await expect((await setUp(name, dialect, {}, strict)).joined(ignore)).rejects.toThrow("isolation: 'serializable'");
    const orm = await setUp(name, dialect, { isolation: 'serializable' }, strict);
    await orm.joined((on) => orm.nest(on, (inner) => orm.insert(inner, 'a')));
    expect(await orm.ids()).toEqual(['a']);
  });

  it('a read beside a nested transaction never sees its uncommitted rows', async () => {
    const orm = await setUp('Drizzle', dialect);
    const readBeside = (table) =>
      orm.joined((on) =>
        orm
          .nest(on, (inner) => orm.insert(inner, table).then(() => orm.query(on, `SELECT n FROM ${table}`)))
          .catch(ignore),
      );
    expect(await readBeside('counter')).toEqual([{ n: 0 }]);
    await expect(readBeside('authors')).rejects.toThrow('cannot isolate them');
  });

  it('a query after a lock does not read an older snapshot', async () => {
    const orm = await setUp('Kysely', dialect, { isolation: 'repeatable read' });
    const read = (on) => orm.query(on, 'SELECT census() FROM counter');
    const lockAndRead = (inner) => orm.query(inner, 'SELECT n FROM counter FOR UPDATE').then(() => read(inner));
    await expect(orm.joined((on) => read(on).then(() => orm.nest(on, lockAndRead, 'read committed')))).rejects.toThrow(
      'older snapshot',
    );
  });

  it.each(['viewBeside', 'functionBeside', 'triggerBeside'])('%s sees no uncommitted row', async (step) => {
    const orm = await setUp('Drizzle', dialect);
    expect(await orm.joined((on) => steps[step](orm, on, 'a'))).toBe(0);
  });

  it('a nested transaction sees earlier commits of others, unless it may share the snapshot', async () => {
    const orm = await setUp('Kysely', dialect, { isolation: 'repeatable read' });
    const sharing = await setUp('Kysely', dialect, { isolation: 'repeatable read', sharedSnapshot: true });
    const second = (by, step) =>
      by
        .joined((on) => steps.readNews(by, on).then(() => steps[step](by, on)))
        .catch(({ message }) => (message.includes('sharedSnapshot') ? 'refused' : message));
    expect(await orm.joined((on) => steps.readNews(orm, on))).toBe(1);
    for (const step of ['readNews', 'readNewsInView', 'readNewsInSubquery'])
      expect(await second(orm, step), `${step}`).toBe(dialect === 'mysql' ? 1 : 'refused');
    for (const step of ['readNewsInGroups', 'readNewsInUnion'])
      expect(await second(orm, step), `${step}`).toBe('refused');
    expect(await second(sharing, 'readNews')).toBe(0);
  });

  it('a session lock cannot end before the commit of its writes', async () => {
    const orm = await setUp('Kysely', dialect);
    await expect(orm.joined((on) => steps.insertUnderLock(orm, on, 'a').catch(ignore))).rejects.toThrow('session lock');
    expect(await orm.ids()).toEqual([]);
  });

  it('Knex cancels at its timeout, keeps readOnly, and settles executionPromise with the transaction', async () => {
    const orm = await setUp('Knex', dialect);
    const outcomes = [];
    const watch = (trx) => outcomes.push(trx.executionPromise.then(orm.ids, ({ code }) => code));
    await orm.joined(async (trx) => {
      watch(trx);
      const sleep = dialect === 'mysql' ? 'SELECT SLEEP(600)' : 'SELECT pg_sleep(600)';
      const slow = (inner) => inner.raw('SELECT 1').then(() => inner.raw(sleep).timeout(50, { cancel: true }));
      await expect(trx.transaction(slow)).rejects.toThrow('Defined query timeout');
      await trx.transaction((inner) => inner('authors').select(), { readOnly: true });
      await orm.insert(trx, 'a');
    });
    const write = (trx) => (watch(trx), trx.transaction((inner) => orm.insert(inner, 'b'), { readOnly: true }));
    await expect(orm.joined(write)).rejects.toThrow('read-only');
    expect(await Promise.all(outcomes)).toEqual([['a'], 'cancelled']);
  });

  it('the commit hooks of Sequelize run after the real commit, and only for work that is in it', async () => {
    const orm = await setUp('Sequelize', dialect, dialect === 'postgres' ? { prepare: false } : {});
    const seen = {};
    orm.Author.afterCreate(({ id }, { transaction }) =>
      transaction.afterCommit(async () => (seen[id] = (await orm.ids()).includes(id))),
    );
    await orm.joined(async (transaction) => {
      await orm.insert(transaction, 'outer');
      await orm.nest(transaction, (inner) => orm.insert(inner, 'nested'));
      await orm
        .nest(transaction, (inner) => orm.nest(inner, (last) => orm.insert(last, 'undone')).then(fail))
        .catch(ignore);
      await orm.Author.findOrCreate({ where: { id: 'found' }, transaction });
    });
    await orm.joined((on) => orm.nest(on, (inner) => orm.insert(inner, 'failed')).then(fail)).catch(ignore);
    expect(seen).toEqual({ outer: true, nested: true, found: true });
  });

  it('the subscribers of TypeORM learn the real outcome', async () => {
    const orm = await setUp('TypeORM', dialect);
    const events = [];
    orm.source.subscribers.push({
      beforeTransactionCommit: async ({ manager }) => events.push(`before ${await manager.count('authors')}`),
      afterTransactionCommit: async ({ manager }) => events.push(`committed ${await manager.count('authors')}`),
      afterTransactionRollback: () => events.push('rolled back'),
    });
    await orm.joined((on) => orm.nest(on, (inner) => orm.insert(inner, 'a')).then(() => orm.insert(on, 'b')));
    expect(events.splice(0)).toEqual(['before 1', 'before 2', 'committed 2', 'committed 2']);
    await orm.joined((on) => orm.nest(on, (inner) => orm.insert(inner, 'c')).then(fail)).catch(ignore);
    expect(events).toEqual(['before 3', 'rolled back', 'rolled back']);
  });
});

it('a batch of Prisma is one nested transaction, with its own settings', async () => {
  const orm = await setUp('Prisma', 'postgres');
  await orm.joined(async (client) => {
    const read = () => client.$queryRaw`SELECT current_setting('app.tenant', true) AS tenant`;
    const as = (tenant) =>
      client.$transaction([client.$executeRaw`SELECT set_config(${'app.tenant'}, ${tenant}, true)`, read()]);
    const results = await Promise.all(['ann', 'bob'].map(as));
    expect(results.map(([, [{ tenant }]]) => tenant)).toEqual(['ann', 'bob']);
    expect(await read()).toEqual([{ tenant: '' }]);
    await expect(client.$transaction([orm.insert(client, 'a'), orm.insert(client, 'a')])).rejects.toThrow('Unique');
  });
  expect(await orm.ids()).toEqual([]);
});

it('roles and temporary tables end with a nested transaction, and a setting that cannot is refused', async () => {
  const orm = await setUp('Kysely', 'postgres', { prepare: false });
  const after = (text) =>
    orm.joined(async (on) => {
      await orm.query(on, "SET LOCAL app.tenant = 'outer'");
      await orm.nest(on, (inner) => orm.query(inner, text));
      return orm.query(
        on,
        "SELECT current_user, to_regclass('scratch') AS scratch, current_setting('app.tenant') AS tenant",
      );
    });
  for (const text of [
    'SET /* a */ LOCAL ROLE pg_monitor',
    'CREATE TEMP TABLE scratch (n int) ON COMMIT DROP',
    'set local "app"."tenant" to x',
    "DO $$ BEGIN PERFORM set_config('app.tenant', now()::text, true); END $$",
    "SELECT 'set_config(a)'",
  ])
    expect(await after(text)).toEqual([{ current_user: 'postgres', scratch: null, tenant: 'outer' }]);
  await expect(after("SELECT set_config('app.' || 'tenant', 'x', true)")).rejects.toThrow('computed name');
});

it('a constraint stays deferred across a nested transaction', async () => {
  const orm = await setUp('Kysely', 'postgres');
  await orm.joined(async (on) => {
    await orm.nest(on, (inner) => orm.insert(inner, 'a'));
    await orm.query(on, "INSERT INTO prizes VALUES ('c')");
    await orm.nest(on, (inner) => orm.insert(inner, 'b'));
    await orm.insert(on, 'c');
  });
  await orm.elsewhere('DELETE FROM prizes');
  expect(await orm.ids()).toEqual(['a', 'b', 'c']);
});
