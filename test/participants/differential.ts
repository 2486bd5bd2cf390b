/**
 * Generates ORM programs from a seed, and compares a joined connection with a reference.
 *
 * Drizzle and Kysely get what poses as a pool, so their reference is a pool. The other ORMs get a transaction, so their reference is
 * the ORM's own transaction, with the exceptions that `interpret` makes. A refusal is a failure if a release got the right result.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { fifthRelease, fourthRelease } from '../compat/released.ts';
import { orms, poolUsers } from './orms.ts';

class Declined extends Error {}

export const gate = () => {
  let pass;
  return Object.assign(new Promise((resolve) => (pass = resolve)), { pass });
};
const countOf = async (orm, on, from) => Number((await orm.query(on, `SELECT count(*) AS n FROM ${from}`))[0].n);
const settings =
  "concat(current_setting('app.tenant', true), '/', current_setting('app.user', true), '/', current_setting('timezone') = 'Asia/Tokyo')";
let newsCount = 0;

/** Another connection commits, and a new transaction must see that. */
const readNewsFrom = (source) => async (orm, on) => {
  const id = ++newsCount;
  await orm.elsewhere(`INSERT INTO news VALUES ('${id}', 0)`);
  return orm.nest(on, (inner) => countOf(orm, inner, `${source} WHERE id = '${id}'`));
};

/** A query beside a transaction must not see its row. The transaction stays open long enough for an independent query to run. */
const readBeside = (table, query) => async (orm, on, id) => {
  let reading;
  const work = async (inner) => {
    await orm.query(inner, `INSERT INTO ${table} (id) VALUES ('${id}')`);
    reading = orm.query(on, query).then(([{ n }]) => Number(n));
    await Promise.race([reading, sleep(150)]);
    throw new Declined();
  };
  await orm.nest(on, work).catch(() => {});
  return reading;
};

/** Another connection commits a row that the query of a new transaction does not select. */
const readDespiteNews = (query) => async (orm, on) => {
  await orm.elsewhere(`INSERT INTO news VALUES ('${++newsCount}', 0)`);
  return orm.nest(on, (inner) => orm.query(inner, query));
};

/** The same for a write. Another connection also changes a row of its table that it does not select. */
const writeDespiteNews = (write) => async (orm, on) => {
  await orm.elsewhere('UPDATE accounts SET n = n + 1 WHERE id = 90');
  return orm.nest(on, async (inner) => {
    await orm.query(inner, write);
    return orm.query(inner, 'SELECT id, n FROM accounts WHERE id < 30 ORDER BY id');
  });
};

/** Another connection changes a row that the write of a new transaction must find, or must leave alone. */
const writeAfter = (change) => async (orm, on) => {
  const id = ++newsCount;
  await orm.elsewhere(`INSERT INTO news VALUES ('${id}', 0); ${change} WHERE id = '${id}'`);
  return orm.nest(on, async (inner) => {
    await orm.query(inner, `UPDATE counter SET n = n + (SELECT count(*) FROM bulletin WHERE id = '${id}' AND n = 0)`);
  });
};

/** Each gets the ORM, the object to use, a unique ID, and the outermost object. What it returns is compared. */
export const steps = {
  insert: (orm, on, id) => orm.insert(on, id).then(() => {}),
  count: (orm, on) => countOf(orm, on, 'authors'),
  /** Loses an update unless the lock excludes the other transactions. */
  async increment(orm, on) {
    const [{ n }] = await orm.query(on, 'SELECT n FROM counter FOR UPDATE');
    await new Promise(setImmediate);
    await orm.query(on, `UPDATE counter SET n = ${n + 1}`);
  },
  duplicate: (orm, on, id) => orm.query(on, `INSERT INTO authors (id) VALUES ('${id}'), ('${id}')`),
  caughtDuplicate: (orm, on, id) => steps.duplicate(orm, on, id).catch(() => 'caught'),
  insertOutside: (orm, _, id, root) => orm.query(root, `INSERT INTO authors (id) VALUES ('${id}')`).then(() => {}),
  countOutside: (orm, _, id, root) => countOf(orm, root, 'authors'),
  readUnion: (orm, on) => orm.query(on, 'SELECT id FROM authors UNION SELECT id FROM books ORDER BY id LIMIT 9'),
  readFunction: (orm, on) => orm.query(on, 'SELECT census() AS n FROM counter'),
  readNews: readNewsFrom('news'),
  readNewsInView: readNewsFrom('bulletin'),
  readNewsInGroups: readNewsFrom('digest'),
  readNewsInSubquery: readNewsFrom('(SELECT DISTINCT id FROM news) AS latest'),
  readNewsInUnion: readNewsFrom('(SELECT id FROM news UNION SELECT id FROM books) AS latest'),
  busyTable: readDespiteNews('SELECT n FROM counter'),
  busyFunction: readDespiteNews('SELECT census() AS n FROM counter'),
  busyGroups: readDespiteNews("SELECT n FROM digest WHERE id = 'none'"),
  busyCount: readDespiteNews('SELECT count(*) AS n FROM writers'),
  busyUpdate: writeDespiteNews('UPDATE accounts SET n = n + 1 WHERE id = 10'),
  busyDelete: writeDespiteNews('DELETE FROM accounts WHERE id = 20 AND abs(n) >= 0'),
  busyLock: writeDespiteNews('SELECT n FROM accounts WHERE id = 10 FOR UPDATE'),
  writeAfterNews: writeAfter('UPDATE news SET n = 0'),
  writeAfterOtherNews: writeAfter('UPDATE news SET n = 1'),
  deposit: (orm, on) => orm.query(on, 'UPDATE accounts SET n = n + 5 WHERE id = 10').then(() => {}),
  withdraw: (orm, on) => orm.query(on, 'UPDATE accounts SET n = n - 5 WHERE id = 40').then(() => {}),
  lockAccount: (orm, on) => orm.query(on, 'SELECT n FROM accounts WHERE id = 20 FOR UPDATE'),
  readAccount: (orm, on) => orm.query(on, 'SELECT n FROM accounts WHERE id = 20'),
  readAccounts: (orm, on) => orm.query(on, 'SELECT id, n FROM accounts ORDER BY id'),
  creditOutside: (orm, _, id, root) => orm.query(root, 'UPDATE accounts SET n = n + 3 WHERE id = 30').then(() => {}),
  balanceOutside: (orm, _, id, root) => orm.query(root, 'SELECT n FROM accounts WHERE id = 90'),
  settingsOutside: (orm, _, id, root) => steps.readSettings(orm, root),
  insertBook: (orm, on, id) => orm.query(on, `INSERT INTO books (id) VALUES ('${id}')`).then(() => {}),
  otherAccountBeside: (orm, on) =>
    orm.nest(on, (inner) =>
      steps.deposit(orm, inner).then(() => orm.query(on, 'SELECT n FROM accounts WHERE id = 30')),
    ),
  /** A transaction awaits queries on the outer object, for other rows of the table that it has written. */
  otherRowsBeside: (orm, on, id) =>
    orm.nest(on, async (inner) => {
      await orm.query(inner, `INSERT INTO books (id) VALUES ('${id}')`);
      return [await countOf(orm, on, "books WHERE id = 'none'"), await countOf(orm, on, "books WHERE id = 'other'")];
    }),
  viewBeside: readBeside('authors', 'SELECT count(*) AS n FROM writers'),
  functionBeside: readBeside('authors', 'SELECT census() AS n FROM counter'),
  triggerBeside: readBeside('applications', 'SELECT count(*) AS n FROM authors'),
  /** Whoever gets the lock next must see the row. */
  async insertUnderLock(orm, on, id) {
    const [lock, unlock, isFree] =
      orm.dialect === 'mysql'
        ? ["GET_LOCK('a', 0)", "RELEASE_LOCK('a')", "IS_FREE_LOCK('a')"]
        : ['pg_try_advisory_lock(1)', 'pg_advisory_unlock(1)', 'pg_try_advisory_xact_lock(1)'];
    await orm.query(on, `SELECT ${lock}`);
    await orm.nest(on, (inner) => orm.insert(inner, id));
    await orm.query(on, `SELECT ${unlock}`);
    if (!poolUsers.includes(orm.name)) return 'unlocked';
    const [{ n }] = await orm.elsewhere(`SELECT ${isFree} AS n`);
    return Number(n) === 0 || (await orm.ids()).includes(id);
  },
  setLocal: (orm, on, id) => orm.query(on, `SET LOCAL app.tenant = '${id}'`).then(() => {}),
  setConfig: (orm, on) => orm.query(on, "SELECT set_config('TimeZone', 'Asia/Tokyo', true)"),
  setComputed: (orm, on, id) => orm.query(on, `SELECT set_config('app.' || 'tenant', '${id}', true)`),
  setInFunction: (orm, on, id) => orm.query(on, `SELECT become('${id}')`),
  readSettings: (orm, on) => orm.query(on, `SELECT ${settings} AS settings`),
  /** The foreign key is violated when the nested transaction commits, but not at the end. */
  async mendDeferred(orm, on, id) {
    await orm.nest(on, (inner) => orm.query(inner, `INSERT INTO prizes VALUES ('${id}')`)).catch(() => {});
    await orm.insert(on, id);
  },
  breakDeferred: (orm, on) => orm.query(on, "INSERT INTO prizes VALUES ('nobody')").then(() => {}),
};

/** An array of parts runs concurrently. The result of a program does not depend on their order. */
function programs(name, dialect) {
  const isPool = poolUsers.includes(name);
  const ifPostgres = (...names) => (dialect === 'postgres' ? names : []);
  const list = (item, maxLength) => fc.array(item, { minLength: 1, maxLength, size: 'max' });
  const rarely = (usual, rare, weight) => fc.oneof({ arbitrary: usual, weight }, { arbitrary: rare, weight: 1 });
  const anyLevel = rarely(
    fc.constant(undefined),
    fc.constantFrom('read committed', 'repeatable read', 'serializable'),
    12,
  );
  const transaction = (item, level = fc.constant(undefined), isOnRoot = fc.constant(false)) =>
    fc.record({ body: list(item, 4), level, isOnRoot, isDeclined: fc.constantFrom(false, false, true) });
  const plain = fc.constantFrom(
    'insert',
    'increment',
    ...(isPool ? [] : ['insertOutside', 'countOutside']),
    ...ifPostgres('setLocal', 'setConfig', 'setComputed', 'setInFunction', 'readSettings'),
  );
  // Most of these end an ORM's own transaction, and the rest of the program with it.
  const failing = fc.constantFrom('duplicate', 'duplicate', 'caughtDuplicate', ...ifPostgres('breakDeferred'));
  const commuting = rarely(plain, failing, isPool ? 7 : 20);
  const reading = fc.constantFrom('count', 'readUnion', 'readFunction');
  // Knex waits for ever if a nested transaction starts another on the outer object, and Prisma refuses that.
  const deeper = transaction(plain, undefined, ['TypeORM', 'Sequelize'].includes(name) ? fc.boolean() : undefined);
  // Kysely cannot nest.
  const inner = rarely(commuting, name === 'Kysely' ? reading : fc.oneof(reading, deeper), 2);
  // A plain statement beside an ORM's savepoint may run before it or inside it.
  const beside = fc.constantFrom('insert', ...ifPostgres('readSettings'));
  const part = fc.oneof(
    fc.constantFrom('insert', 'count', 'readNews', 'readNews', ...ifPostgres('readSettings', 'mendDeferred')),
    rarely(transaction(inner, anyLevel), transaction(fc.constantFrom('insert', 'insertOutside')), 6),
    list(isPool ? rarely(transaction(commuting), beside, 2) : transaction(inner), 3),
  );
  return list(part, 5).map((parts) => [...parts, ...ifPostgres('readSettings')]);
}

/** Programs with views, functions, triggers and session locks. Some are refused, which would hide the rest of a longer program. */
const indirectPrograms = fc.tuple(
  fc.constantFrom([], 'insert', 'count', 'readNews'),
  fc.constantFrom(...Object.keys(steps).filter((step) => /^readNewsIn|^writeAfter|Beside$|Lock$/.test(step))),
);

/** Statements that neither the commits of others nor an open transaction affect, mixed with writes to their tables. */
export const unaffectedSteps = [
  'count',
  'insert',
  'deposit',
  'insertBook',
  ...Object.keys(steps).filter((step) => /^busy|^other/.test(step)),
];
const unaffectedPrograms = fc.array(fc.constantFrom(...unaffectedSteps), { minLength: 3, maxLength: 8, size: 'max' });

/** What a nested transaction does before and after it awaits statements on the outer object, and those statements. */
const awaiting = {
  before: ['deposit', 'lockAccount', 'readAccount', 'insert'],
  settings: ['setLocal', 'setConfig', 'setComputed', 'setInFunction'],
  outside: ['creditOutside', 'creditOutside', 'balanceOutside', 'insertOutside'],
};

function awaitingPrograms(dialect) {
  const some = (...names) => fc.array(fc.constantFrom(...names), { minLength: 1, maxLength: 2 });
  const { before, settings, outside } = awaiting;
  const bodies = [
    fc.tuple(some(...before), some(...outside), some('insertBook', 'withdraw', 'deposit', 'readAccount')),
  ];
  if (dialect === 'postgres')
    bodies.push(
      fc.tuple(some(...settings), some(...before), some(...outside, 'settingsOutside'), some('readSettings')),
    );
  const transaction = fc.record({
    body: fc.oneof(...bodies).map((parts) => parts.flat()),
    isDeclined: fc.constantFrom(false, false, true),
  });
  return fc.tuple(fc.constantFrom([], 'count', 'creditOutside'), transaction, fc.constant('readAccounts'));
}

const settingOf = {
  setLocal: 'app.tenant',
  setComputed: 'app.tenant',
  setConfig: 'timezone',
  setInFunction: 'app.user',
};
let savepoints = 0;

/** Sequelize 6 confuses the savepoints of a transaction and its children, so a rollback can keep rows. */
function keepSavepoint(transaction) {
  const { name } = transaction;
  Object.defineProperty(transaction, 'name', { get: () => name, set() {} });
  transaction.savepoints.length = 100 * ++savepoints;
}

/**
 * Resolves to all that the program has seen. `isOwn`: it runs in the ORM's own transaction, and makes the two exceptions by hand.
 * Overlapping nested transactions take turns, and a nested SET LOCAL ends with its transaction.
 */
async function interpret(orm, root, program, isOwn = false) {
  const seen = {};
  const inOrder = async (parts, on, id, settings, separator = '.') => {
    for (const [i, part] of parts.entries()) await perform(part, on, `${id}${separator}${i}`, settings);
  };
  /** `settings` has the local settings of the enclosing transaction. */
  async function perform(part, on, id, settings) {
    if (Array.isArray(part) && isOwn) return inOrder(part, on, id, settings, '-');
    if (Array.isArray(part)) return Promise.all(part.map((each, i) => perform(each, on, `${id}-${i}`, settings)));
    if (typeof part === 'string' && part in settingOf)
      settings[settingOf[part]] = part === 'setConfig' ? "'Asia/Tokyo'" : `'${id}'`;
    if (typeof part === 'string') return (seen[id] = await steps[part](orm, on, id, root));
    const inside = { ...settings };
    const work = async (inner) => {
      if (isOwn && orm.name === 'Sequelize') keepSavepoint(inner);
      if (part.level && orm.dialect === 'postgres' && orm.isolation === undefined)
        seen[`${id} level`] = await orm.query(inner, "SELECT current_setting('transaction_isolation')");
      await inOrder(part.body, inner, id, inside);
      if (part.isDeclined) throw new Declined();
    };
    seen[id] = await orm.nest(part.isOnRoot ? root : on, work, part.level).then(
      () => 'committed',
      (error) => (error instanceof Declined ? 'declined' : 'failed'),
    );
    for (const name of isOwn && seen[id] === 'committed' ? Object.keys(inside) : [])
      await orm.query(on, `SET LOCAL "${name}" TO ${settings[name] ?? 'DEFAULT'}`);
  }
  await inOrder(program, root, 'step', {});
  return seen;
}

export const textOf = (error) => (error ? `${error.message} ${textOf(error.cause ?? error.original)}` : '');
const refusal = /isolation level|overlaps with|older snapshot|session lock/;

function failureOf(error) {
  if (refusal.test(textOf(error))) return 'refused';
  return /duplicate|foreign ?key|aborted|already closed/i.test(textOf(error)) ? 'failed' : textOf(error);
}

/** Resolves to whether the program has run to its end on the joined connection. */
export async function expectReference(orm, program) {
  const resultOf = async (run) => {
    await orm.reset();
    const outcome = await run().then(
      (seen) => ({ seen }),
      (error) => ({ failure: failureOf(error) }),
    );
    return { ...outcome, ids: await orm.ids(), counter: await orm.elsewhere('SELECT n FROM counter') };
  };
  const reference = await resultOf(() =>
    poolUsers.includes(orm.name)
      ? interpret(orm, orm.outside, program)
      : orm.nest(orm.outside, (own) => interpret(orm, own, program, true), orm.isolation),
  );
  expect(reference.failure ?? 'failed').toBe('failed');
  const work = (handle) => interpret(orm, handle, program);
  const joined = await resultOf(() => orm.joined(work));
  const text = JSON.stringify(program);
  if (joined.failure !== 'refused' || !poolUsers.includes(orm.name)) {
    expect(joined, `${text}`).toEqual(reference);
    return joined.failure === undefined;
  }
  expect(joined, `${text}`).toEqual({ failure: 'refused', ids: [], counter: [{ n: 0 }] });
  for (const commit of [fourthRelease, fifthRelease])
    expect(await resultOf(() => orm.joinedIn(commit, work)), `${commit} runs ${text}`).not.toEqual(reference);
  return false;
}

export const cases = (modes) =>
  Object.keys(orms)
    .flatMap((name) => modes.map((mode) => [name, ...mode]))
    .filter(([name, dialect]) => name !== 'Prisma' || dialect === 'postgres');

export function compareWithReferences(setUp, seeds: readonly number[], modes) {
  it.each(cases(modes))('%s on %s %j gives the result of its reference', async (name, dialect, options) => {
    const orm = await setUp(name, dialect, options);
    const run = async (arbitrary, seed) =>
      expectReference(orm, (await fc.sample(arbitrary, { seed, numRuns: 1, plugins: [fc.unbiased()] }))[0]);
    let finished = 0;
    for (const seed of seeds) {
      if (await run(programs(name, dialect), options.prepare === false ? -seed : seed)) finished++;
      if (seed % 3 === 0) await run(indirectPrograms, 1_000 * seed + name.charCodeAt(1));
      if (seed % 3 === 1 && poolUsers.includes(name)) await run(unaffectedPrograms, 1_000 * seed + name.charCodeAt(1));
    }
    const sampling = { seed: seeds[0] + name.charCodeAt(1), numRuns: seeds.length, plugins: [fc.unbiased()] };
    for (const program of poolUsers.includes(name) ? await fc.sample(awaitingPrograms(dialect), sampling) : [])
      await expectReference(await setUp(name, dialect, { ...options, isHurried: true }), program);
    // Programs that fail in both places compare little.
    expect(finished).toBeGreaterThanOrEqual(seeds.length / 4);
  });
}
