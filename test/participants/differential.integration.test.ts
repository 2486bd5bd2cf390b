/** Nested transactions on a joined connection behave as in the ORM's own transaction, or as on a pool. */
import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { open } from '../../client/index.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { eventually } from '../cluster/harness.ts';
import { requireLibrary } from '../libraries.ts';
import { cases, compareWithReferences, expectReference, steps } from './differential.ts';
import { leaveUndecided } from './lost-client.ts';
import { useOrms } from './orm-servers.ts';
import { poolUsers } from './orms.ts';

const setUp = useOrms();
const fail = () => Promise.reject(new Error('on purpose'));
const ignore = () => {};

const gate = () => {
  let pass;
  return Object.assign(new Promise((resolve) => (pass = resolve)), { pass });
};
const modes = [
  ['postgres', {}],
  ['postgres', { isolation: 'repeatable read', prepare: false }],
  ['mysql', {}],
];
const transactionUsers = ['Knex', 'Sequelize', 'TypeORM', 'Prisma'];

compareWithReferences(setUp, [1, 2, 3, 4, 5], modes);

it.each(cases(modes))('%s on %s %j runs ordinary nested transactions', async (name, dialect, options) => {
  const orm = await setUp(name, dialect, options);
  const programs = [['count', { body: ['increment', 'readUnion', 'readFunction'] }, 'insertUnderLock']];
  if (dialect === 'postgres') programs.push(['mendDeferred']);
  if (!poolUsers.includes(name))
    programs.push([
      { body: ['insertOutside', { body: ['insert'] }, 'countOutside'], isDeclined: true },
      { body: ['insert', 'countOutside'], level: 'serializable' },
      [false, true, false].map((isDeclined) => ({ body: ['insert', { body: ['count'] }, 'increment'], isDeclined })),
    ]);
  for (const program of programs) expect(await expectReference(orm, program), `${JSON.stringify(program)}`).toBe(true);
});

describe.each(transactionUsers)('the transaction of %s', (name) => {
  it('ends local settings at every depth', async () => {
    const orm = await setUp(name, 'postgres');
    const deeper = { body: ['setInFunction', 'setLocal', 'readSettings'] };
    const program = [{ body: ['setLocal', deeper, 'readSettings', 'setConfig'] }, 'readSettings'];
    expect(await expectReference(orm, program)).toBe(true);
  });

  it('takes turns with the transactions of other ORMs', async () => {
    const [orm, ...others] = await Promise.all([name, 'TypeORM', 'Drizzle'].map((each) => setUp(each, 'postgres')));
    const wrapped = name === 'Prisma' ? [] : others;
    await orm.joined(async (on, sql) => {
      const handles = [[orm, on], ...(await Promise.all(wrapped.map(async (other) => [other, await other.on(sql)])))];
      const place = ([by, handle], id, then) =>
        by.nest(handle, (inner) =>
          by
            .insert(inner, id)
            .then(() => by.query(inner, 'SELECT 1'))
            .then(then),
        );
      await Promise.allSettled(handles.flatMap((each, i) => [place(each, `no ${i}`, fail), place(each, `yes ${i}`)]));
    });
    expect(await orm.ids()).toEqual([orm, ...wrapped].map((_, i) => `yes ${i}`));
  });
});

it('a transaction that another one awaits runs inside it, and a rollback of both is refused', async () => {
  const orm = await setUp('TypeORM', 'postgres', { isHurried: true });
  const run = (id, then) =>
    orm.joined(async (on) => {
      const first = orm.nest(on, () => second.then(then));
      const second = orm.nest(on, (inner) => orm.insert(inner, id));
      await Promise.allSettled([first, second]);
    });
  await run('a');
  await expect(run('b', fail)).rejects.toThrow('would undo their work');
  expect(await orm.ids()).toEqual(['a']);
});

it.each(['TypeORM', 'Sequelize', 'Prisma'])(
  'a slow transaction of %s can end before the one that has overtaken it',
  async (name) => {
    const orm = await setUp(name, 'postgres', { isHurried: true });
    const [overtaken, returned] = [gate(), gate()];
    await orm.joined((on) =>
      Promise.all([
        orm.nest(on, (inner) => overtaken.then(() => orm.insert(inner, 'a')).then(returned.pass)),
        orm.nest(on, (inner) => (overtaken.pass(), returned.then(() => orm.insert(inner, 'b')))),
      ]),
    );
    expect(await orm.ids()).toEqual(['a', 'b']);
  },
);

it('a nested transaction of Knex can be ended by hand, or left open', async () => {
  const orm = await setUp('Knex', 'postgres');
  const tenant = await orm.joined(async (trx) => {
    for (const ending of ['commit', 'rollback', 'isCompleted']) {
      const inner = await trx.transaction();
      await inner.transaction((last) => orm.insert(last, ending));
      if (ending !== 'isCompleted') await inner.raw("SET LOCAL app.tenant = 'inner'");
      await inner[ending]();
    }
    return steps.readSettings(orm, trx);
  });
  expect([tenant, await orm.ids()]).toEqual([[{ settings: '//f' }], ['commit', 'isCompleted']]);
});

it('searches the functions for local settings again only after one has changed', async () => {
  const orm = await setUp('Knex', 'postgres', { lockTimeoutMs: 1_999 });
  const define = (setting) =>
    orm.elsewhere(
      `CREATE OR REPLACE FUNCTION tag() RETURNS text LANGUAGE sql AS $$ SELECT set_config('${setting}', 'x', true) $$`,
    );
  const query = vi.spyOn(requireLibrary('pg').Client.prototype, 'query');
  onTestFinished(() => query.mockRestore());
  for (const setting of ['tag.one', 'tag.two']) {
    await define(setting);
    for (let i = 0; i < 3; i++) {
      const after = await orm.joined(async (trx) => {
        await trx.transaction((inner) => inner.raw('SELECT tag()'));
        return orm.query(trx, `SELECT current_setting('${setting}') AS value`);
      });
      expect(after).toEqual([{ value: '' }]);
    }
  }
  expect(query.mock.calls.filter(([text]) => /prosrc/.test(text))).toHaveLength(2);
  await orm.elsewhere('DROP FUNCTION tag');
});

it('a nested read of an ORM takes no lock on MariaDB', async () => {
  const orm = await setUp('Knex', 'mysql');
  const read = (on) => orm.query(on, 'SELECT n FROM counter');
  const locked = await orm.joined(async (trx) => {
    await read(trx).then(() => orm.nest(trx, read));
    return orm.elsewhere('SELECT n FROM counter FOR UPDATE NOWAIT');
  });
  expect(locked).toEqual([{ n: 0 }]);
});

it('on MariaDB, a nested query that an update has followed locks exclusively from then on', async () => {
  const orm = await setUp('Kysely', 'mysql', { lockTimeoutMs: 1_999 });
  const isShared = () => orm.elsewhere('SELECT n FROM counter LOCK IN SHARE MODE NOWAIT').then(Boolean, () => false);
  const readAndUpdate = async (inner) => {
    const shared = await orm.query(inner, 'SELECT n FROM counter').then(isShared);
    await orm.query(inner, 'UPDATE counter SET n = n + 1');
    return shared;
  };
  const run = () => orm.joined((on) => steps.count(orm, on).then(() => orm.nest(on, readAndUpdate)));
  expect([await run(), await run()]).toEqual([true, false]);
});

describe('what must precede the first query in PostgreSQL', () => {
  const lock = 'LOCK TABLE authors IN SHARE ROW EXCLUSIVE MODE';
  const inOrder = async (orm, on, texts) => {
    for (const text of texts) await orm.query(on, text);
  };
  const repeatable = { isolation: 'repeatable read', lockTimeoutMs: 30_000 };

  it.each([
    ['Knex', repeatable, false, [lock]],
    [
      'Knex',
      { prepare: false },
      false,
      ["SET LOCAL app.a = 'b'", 'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ', lock],
    ],
    [
      'TypeORM',
      { ...repeatable, prepare: false },
      true,
      ['SET LOCAL search_path = public', "SET LOCAL app.b = 'c'", lock],
    ],
    ['Sequelize', repeatable, true, [`SET LOCAL app.c = 'd'; ${lock}; SELECT 1`]],
    ['Prisma', repeatable, false, [lock]],
    ['Kysely', repeatable, true, ["SET LOCAL app.d = 'e'", lock]],
  ])('%s %j sees what committed before its table lock; nested: %s', async (name, options, isNested, texts) => {
    const orm = await setUp(name, 'postgres', options);
    const begun = [gate(), gate()];
    const book = async (on, i) => {
      await inOrder(orm, on, texts);
      if ((await steps.count(orm, on)) === 0) await orm.insert(on, `booking ${i}`);
    };
    const run = (own, i) =>
      orm.joined(async (on) => {
        await (own.pass(), Promise.all(begun));
        await (isNested ? orm.nest(on, (inner) => book(inner, i)) : book(on, i));
      });
    await Promise.all(begun.map(run));
    expect(await orm.ids()).toHaveLength(1);
  });

  it.each([{}, { prepare: false }])(
    'SET TRANSACTION works with %j, and the branch keeps its limits and marker',
    async (options) => {
      const orm = await setUp('Knex', 'postgres', options);
      const names = ['transaction_isolation', 'transaction_read_only', 'lock_timeout', 'statement_timeout', 'role'];
      const after = (...texts) =>
        orm.joined(async (on) => {
          await inOrder(orm, on, texts);
          const [{ shown }] = await orm.query(
            on,
            `SELECT ARRAY[${names.map((name) => `current_setting('${name}')`)}] AS shown`,
          );
          return shown.map((value) => (/^[1-9]/.test(value) ? 'limit' : value)).join();
        });
      expect(await after('SET LOCAL ROLE pg_monitor', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')).toBe(
        'serializable,off,limit,limit,pg_monitor',
      );
      expect(await after('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, DEFERRABLE')).toBe(
        'serializable,on,limit,limit,none',
      );
      const readOnly = ['SET TRANSACTION READ ONLY', 'SET LOCAL transaction_read_only = on'];
      expect(await after("SET LOCAL transaction_isolation = 'repeatable read'", ...readOnly)).toBe(
        'repeatable read,on,limit,limit,none',
      );
      expect(await after(readOnly[0], 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')).toBe(
        'serializable,on,limit,limit,none',
      );
      await expect(after('SELECT 1', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')).rejects.toThrow('after a query');
    },
  );

  it('a late marker still decides the branch of a lost client', async () => {
    const { pool } = await setUp('Knex', 'postgres');
    const [db, billing] = [
      await open(':memory:'),
      postgres(pool, { name: 'billing', isolation: 'serializable', prepare: false }),
    ];
    onTestFinished(() => db.close());
    for (const ending of ['commit', 'rollback'])
      await leaveUndecided(db, billing, ending, ending, (sql) => sql.query(lock));
    await db.participants.recover(billing);
    expect(await db.getMany(['commit', 'rollback'])).toEqual([true, undefined]);
  });

  it('the snapshot is that of the first query, or an imported one', async () => {
    const orm = await setUp('Knex', 'postgres', repeatable);
    const exporter = await orm.outside.transaction({ isolationLevel: 'repeatable read' });
    const [{ id }] = await orm.query(exporter, 'SELECT pg_export_snapshot() AS id');
    const count = (first) => orm.joined((on) => first(on).then(() => steps.count(orm, on)));
    expect(await count(() => orm.elsewhere("INSERT INTO authors (id) VALUES ('a')"))).toBe(1);
    expect(await count((on) => orm.query(on, `SET TRANSACTION SNAPSHOT '${id}'`))).toBe(0);
    await exporter.commit();
  });
});

describe.each(['postgres', 'mysql'])('on %s', (dialect) => {
  it.each(['Sequelize', 'TypeORM'])('the isolation level of %s applies, or is refused after a query', async (name) => {
    const orm = await setUp(name, dialect, {}, { isolationLevel: 'SERIALIZABLE' });
    await orm.joined(async (on) => {
      await orm.nest(on, (inner) => orm.insert(inner, 'a'));
      await orm.query(on, 'SELECT n FROM counter');
      const isSerializable =
        dialect === 'mysql'
          ? orm.elsewhere('SELECT n FROM counter FOR UPDATE NOWAIT').then(() => false, Boolean)
          : orm.query(on, 'SHOW transaction_isolation').then((rows) => JSON.stringify(rows).includes('serializable'));
      expect(await isSerializable).toBe(true);
    });
    expect(await orm.ids()).toEqual(['a']);
    const plain = await setUp('Drizzle', dialect);
    const late = plain.joined((on, sql) => steps.count(plain, on).then(() => orm.on(sql)));
    await expect(late).rejects.toThrow("isolation: 'serializable'");
  });

  it('a read beside a nested transaction never sees its uncommitted rows', async () => {
    const orm = await setUp('Drizzle', dialect, { isHurried: true });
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
    const lockAndRead = async (inner) => {
      await orm.query(inner, 'SELECT n FROM counter FOR UPDATE');
      await orm.elsewhere(`INSERT INTO authors (id) VALUES ('${randomUUID()}')`);
      return read(inner);
    };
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
    for (const step of ['readNews', 'readNewsInView', 'readNewsInSubquery', 'readNewsInUnion'])
      expect(await second(orm, step), `${step}`).toBe(dialect === 'mysql' ? 1 : 'refused');
    expect(await second(orm, 'readNewsInGroups')).toBe('refused');
    expect(await second(sharing, 'readNews')).toBe(0);
  });

  it('a session lock that guards a write ends with the branch, or its release is refused', async () => {
    const orm = await setUp('Kysely', dialect);
    const [lock, unlockAll, locks] =
      dialect === 'mysql'
        ? ["GET_LOCK('a', 0)", 'RELEASE_ALL_LOCKS()', "SELECT 1 FROM counter WHERE NOT IS_FREE_LOCK('a')"]
        : ['pg_advisory_lock(1)', 'pg_advisory_unlock_all()', "SELECT FROM pg_locks WHERE locktype = 'advisory'"];
    expect(await orm.joined((on) => steps.insertUnderLock(orm, on, 'a'))).toBe(true);
    await eventually('the lock is free', async () => (await orm.elsewhere(locks)).length === 0);
    const releaseAll = async (on) => {
      await orm.query(on, `SELECT ${lock}`).then(() => orm.insert(on, 'b'));
      await orm.query(on, `SELECT ${unlockAll}`).catch(ignore);
    };
    await expect(orm.joined(releaseAll)).rejects.toThrow('session lock');
    expect(await orm.ids()).toEqual(['a']);
  });

  it('Knex cancels at its timeout, and settles executionPromise with the transaction', async () => {
    const orm = await setUp('Knex', dialect);
    const outcomes = [];
    const watch = (trx) => outcomes.push(trx.executionPromise.then(orm.ids, ({ code }) => code));
    await orm.joined(async (trx) => {
      watch(trx);
      const sleep = dialect === 'mysql' ? 'SELECT SLEEP(600)' : 'SELECT pg_sleep(600)';
      const slow = (inner) => inner.raw('SELECT 1').then(() => inner.raw(sleep).timeout(50, { cancel: true }));
      await expect(trx.transaction(slow)).rejects.toThrow('Defined query timeout');
      await orm.insert(trx, 'a');
    });
    const write = (trx) => (watch(trx), trx.transaction((inner) => orm.insert(inner, 'b')).then(fail));
    await expect(orm.joined(write)).rejects.toThrow('on purpose');
    expect(await Promise.all(outcomes)).toEqual([['a'], 'cancelled']);
  });

  it('the commit hooks of Sequelize run after the real commit, and only for work that is in it', async () => {
    const orm = await setUp('Sequelize', dialect, dialect === 'postgres' ? { prepare: false } : {});
    const seen = {};
    onTestFinished(() => void orm.Author.removeHook('afterCreate', 'watch'));
    orm.Author.afterCreate('watch', ({ id }, { transaction }) =>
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
    onTestFinished(() => void orm.source.subscribers.pop());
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

it('a nested transaction of Prisma that hides an error ends the whole transaction, as in Prisma', async () => {
  const orm = await setUp('Prisma', 'postgres');
  const hide = (client) => orm.nest(client, (inner) => steps.caughtDuplicate(orm, inner, 'b')).catch(ignore);
  await expect(orm.joined((client) => orm.insert(client, 'a').then(() => hide(client)))).rejects.toThrow(
    'Prisma has rolled',
  );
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
  expect(await orm.ids()).toEqual(['a', 'b', 'c']);
});
