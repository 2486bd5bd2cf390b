/** Generates ORM programs from a seed, and runs each on a pool and on a joined connection. */
import { setTimeout as sleep } from 'node:timers/promises';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { mariadbPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { requireLibrary } from '../libraries.ts';
import { orms } from './orms.ts';

const tables = `
  CREATE TABLE authors (id varchar(64) PRIMARY KEY, n int NOT NULL DEFAULT 0);
  CREATE TABLE books (id varchar(64) PRIMARY KEY, "authorId" varchar(64));
  CREATE TABLE counter (n int); CREATE TABLE news (id varchar(64) PRIMARY KEY, n int);
  CREATE VIEW writers AS SELECT * FROM authors; CREATE VIEW bulletin AS SELECT * FROM news;
  CREATE VIEW digest AS SELECT id, count(*) AS n FROM bulletin GROUP BY id; CREATE TABLE applications (id varchar(64))`;
const mysqlOnly = `
  CREATE FUNCTION census() RETURNS int READS SQL DATA RETURN (SELECT count(*) FROM writers);
  CREATE TRIGGER admit AFTER INSERT ON applications FOR EACH ROW INSERT INTO authors (id) VALUES (NEW.id)`;
const postgresOnly = `
  CREATE TABLE prizes (author varchar(64) REFERENCES authors INITIALLY DEFERRED);
  CREATE FUNCTION census() RETURNS bigint LANGUAGE sql AS $$ SELECT count(*) FROM writers $$;
  CREATE FUNCTION admit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO authors (id) VALUES (NEW.id); RETURN NEW; END $$;
  CREATE TRIGGER admit AFTER INSERT ON applications FOR EACH ROW EXECUTE FUNCTION admit();
  CREATE FUNCTION become(tenant text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.user', tenant, true) $$`;

/** Starts the servers for a test file. Returns a function that sets an ORM up for one test, on empty tables. */
export function useOrms() {
  const admins = {};
  let servers;
  const loginOf = (dialect) =>
    dialect === 'mysql'
      ? { host: '127.0.0.1', port: servers.ports.mariadb, user: 'root', database: 'shop' }
      : { host: '127.0.0.1', port: servers.ports.postgres, user: 'postgres', database: 'postgres' };
  const poolOf = (dialect, options) =>
    dialect === 'mysql'
      ? mariadbPool(servers.ports, options)
      : new (requireLibrary('pg').Pool)(loginOf(dialect)).on('error', () => {});
  beforeAll(async () => {
    servers = await SqlServers.start();
    await servers.allowPreparedTransactions();
    Object.assign(admins, { postgres: poolOf('postgres'), mysql: poolOf('mysql', { multipleStatements: true }) });
    await admins.postgres.query(`${tables}; ${postgresOnly}`);
    await admins.mysql.query(tables.replaceAll('"', '`'));
    await admins.mysql.query(mysqlOnly);
  });
  afterAll(async () => {
    await Promise.all(Object.values(admins).map((pool) => pool.end()));
    await servers?.stop();
  });
  return async (name, dialect, options = {}, ormOptions = {}) => {
    const [db, pool] = [await open(':memory:', { timeoutMs: 60_000 }), poolOf(dialect)];
    const participant = (dialect === 'mysql' ? mysql : postgres)(pool, { name: dialect, ...options });
    const own = { dialect, login: loginOf(dialect), pool, participant };
    const orm = { ...own, ...(await orms[name](own, ormOptions)) };
    onTestFinished(() =>
      db
        .close()
        .then(orm.close)
        .then(() => pool.end()),
    );
    const elsewhere = (text) => admins[dialect].query(text).then((result) => result.rows ?? result[0]);
    const reset = () =>
      elsewhere('DELETE FROM books; DELETE FROM authors; DELETE FROM counter; INSERT INTO counter VALUES (0)');
    const ids = async () => (await elsewhere('SELECT id FROM authors')).map(({ id }) => id).sort();
    const joined = (work) => db.transaction(async (tx) => work(await orm.on(await tx.join(orm.participant)), tx));
    await reset();
    return { ...orm, isolation: options.isolation, elsewhere, reset, ids, joined };
  };
}

class Declined extends Error {}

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
  readNews: readNewsFrom('news'),
  readNewsInView: readNewsFrom('bulletin'),
  readNewsInGroups: readNewsFrom('digest'),
  readNewsInSubquery: readNewsFrom('(SELECT DISTINCT id FROM news) AS latest'),
  readNewsInUnion: readNewsFrom('(SELECT id FROM news UNION SELECT id FROM books) AS latest'),
  viewBeside: readBeside('authors', 'SELECT count(*) AS n FROM writers'),
  functionBeside: readBeside('authors', 'SELECT census() AS n FROM counter'),
  triggerBeside: readBeside('applications', 'SELECT count(*) AS n FROM authors'),
  /** Whoever gets the lock next must see the row. */
  async insertUnderLock(orm, on, id) {
    const [lock, unlock] =
      orm.dialect === 'mysql'
        ? ["GET_LOCK('a', 0)", "RELEASE_LOCK('a')"]
        : ['pg_try_advisory_lock(1)', 'pg_advisory_unlock(1)'];
    await orm.query(on, `SELECT ${lock}`);
    await orm.nest(on, (inner) => orm.insert(inner, id));
    await orm.query(on, `SELECT ${unlock}`);
    return (await orm.ids()).includes(id);
  },
  setLocal: (orm, on, id) => orm.query(on, `SET LOCAL app.tenant = '${id}'`).then(() => {}),
  setConfig: (orm, on) => orm.query(on, "SELECT set_config('TimeZone', 'Asia/Tokyo', true)"),
  setInFunction: (orm, on, id) => orm.query(on, `SELECT become('${id}')`),
  readSettings: (orm, on) => orm.query(on, `SELECT ${settings} AS settings`),
  breakDeferred: (orm, on) => orm.query(on, "INSERT INTO prizes VALUES ('nobody')").then(() => {}),
};

/** The result of a program does not depend on the order of its concurrent parts. */
function programs(name, dialect) {
  const ifPostgres = (...names) => (dialect === 'postgres' ? names : []);
  const list = (item, maxLength) => fc.array(item, { minLength: 1, maxLength, size: 'max' });
  const rarely = (usual, rare, weight) => fc.oneof({ arbitrary: usual, weight }, { arbitrary: rare, weight: 1 });
  const anyLevel = rarely(
    fc.constant(undefined),
    fc.constantFrom('read committed', 'repeatable read', 'serializable'),
    12,
  );
  const transaction = (item, level = fc.constant(undefined)) =>
    fc.record({ body: list(item, 4), level, isDeclined: fc.constantFrom(false, false, true) });
  const plain = fc.constantFrom(
    'insert',
    'increment',
    ...ifPostgres('setLocal', 'setConfig', 'setInFunction', 'readSettings'),
  );
  const failing = fc.constantFrom('duplicate', 'caughtDuplicate', ...ifPostgres('breakDeferred'));
  const commuting = rarely(plain, failing, 7);
  // Kysely cannot nest.
  const inner = rarely(
    commuting,
    name === 'Kysely' ? fc.constant('count') : fc.oneof(fc.constant('count'), transaction(plain)),
    3,
  );
  const part = fc.oneof(
    fc.constantFrom('insert', 'count', 'readNews', 'readNews', ...ifPostgres('readSettings')),
    rarely(transaction(inner, anyLevel), transaction(fc.constantFrom('insert', 'insertOutside')), 6),
    list(rarely(transaction(commuting), fc.constantFrom('insert', ...ifPostgres('readSettings')), 2), 3),
  );
  return list(part, 5).map((parts) => [...parts, ...ifPostgres('readSettings')]);
}

/** Programs with views, functions, triggers and session locks. Many are refused, which would hide the rest of a longer program. */
const indirectPrograms = fc.tuple(
  fc.constantFrom([], 'insert', 'count', 'readNews'),
  fc.constantFrom(...Object.keys(steps).filter((step) => /^readNewsIn|Beside$|Lock$/.test(step))),
);

/** Resolves to all that the program has seen. An array of parts runs concurrently. */
async function interpret(orm, root, program) {
  const seen = {};
  const inOrder = async (parts, on, id) => {
    for (const [i, part] of parts.entries()) await perform(part, on, `${id}.${i}`);
  };
  async function perform(part, on, id) {
    if (Array.isArray(part)) return Promise.all(part.map((each, i) => perform(each, on, `${id}-${i}`)));
    if (typeof part === 'string') return (seen[id] = await steps[part](orm, on, id, root));
    const work = async (inner) => {
      if (part.level && orm.dialect === 'postgres' && orm.isolation === undefined)
        seen[`${id} level`] = await orm.query(inner, "SELECT current_setting('transaction_isolation')");
      await inOrder(part.body, inner, id);
      if (part.isDeclined) throw new Declined();
    };
    return (seen[id] = await orm.nest(on, work, part.level).then(
      () => 'committed',
      (error) => (error instanceof Declined ? 'declined' : 'failed'),
    ));
  }
  await inOrder(program, root, 'step');
  return seen;
}

const textOf = (error) => (error ? `${error.message} ${textOf(error.cause ?? error.original)}` : '');

export function compareWithPools(setUp, seeds: readonly number[], moreModes = []) {
  const modes = [['postgres', {}], ['postgres', { prepare: false }], ['mysql', {}], ...moreModes];
  const cases = Object.keys(orms)
    .flatMap((name) => modes.map((mode) => [name, ...mode]))
    .filter(([name, dialect]) => name !== 'Prisma' || dialect === 'postgres');
  it.each(cases)('%s on %s %j gives the rows of a pool, or refuses with the cause', async (name, dialect, options) => {
    const orm = await setUp(name, dialect, options);
    const resultOf = async (run) => {
      await orm.reset();
      const outcome = await run().then(
        (seen) => ({ seen }),
        (error) => ({ refusal: textOf(error) }),
      );
      return { ...outcome, ids: await orm.ids(), counter: await orm.elsewhere('SELECT n FROM counter') };
    };
    const refused = {
      refusal: expect.stringMatching(/isolation level|overlaps with|older snapshot|session lock/),
      ids: [],
      counter: [{ n: 0 }],
    };
    const isEqual = async (arbitrary, seed) => {
      const [program] = fc.sample(arbitrary, { seed, numRuns: 1, unbiased: true });
      const pooled = await resultOf(() => interpret(orm, orm.outside, program));
      const joined = await resultOf(() => orm.joined((handle) => interpret(orm, handle, program)));
      expect(pooled.refusal).toBeUndefined();
      expect(joined, `seed ${seed}: ${JSON.stringify(program)}`).toEqual(
        joined.refusal === undefined ? pooled : refused,
      );
      return joined.refusal === undefined;
    };
    let equal = 0;
    for (const seed of seeds) {
      if (await isEqual(programs(name, dialect), options.prepare === false ? -seed : seed)) equal++;
      if (seed % 2 === 0) await isEqual(indirectPrograms, 1_000 * seed + name.charCodeAt(1));
    }
    // Refusing everything would be no solution.
    expect(equal).toBeGreaterThanOrEqual(options.isolation === undefined ? seeds.length / 2 : 1);
  });
}
