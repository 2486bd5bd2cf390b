/**
 * Interleaves the transactions `a` and `b` and the statements of `pool`, and compares the result with that of three connections.
 * `all` makes a setting for the whole program.
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mysqld } from '../../bench/participants/sql-servers.ts';
import { fourthRelease } from '../compat/released.ts';
import { textOf } from './differential.ts';

const user = "coalesce(current_setting('app.user', true), '')";
const deferred = (table, action) => `CREATE TABLE ${table} (n int);
  CREATE CONSTRAINT TRIGGER ${table} AFTER INSERT ON ${table} INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ${action}()`;
const schema = `
  CREATE TABLE audit (n int, who text);
  CREATE FUNCTION sign() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit VALUES (NEW.n, ${user}); RETURN NEW; END $$;
  CREATE FUNCTION positive() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ASSERT NEW.n > 0; RETURN NEW; END $$;
  ${deferred('payments', 'sign')}; ${deferred('refunds', 'sign')}; ${deferred('fees', 'positive')};
  CREATE TABLE tips (n int); CREATE CONSTRAINT TRIGGER tips AFTER INSERT ON tips DEFERRABLE FOR EACH ROW EXECUTE FUNCTION sign();
  CREATE ROLE clerk; CREATE TABLE notes (id int PRIMARY KEY, owner text, n int); CREATE VIEW all_notes AS TABLE notes;
  CREATE TABLE drafts (LIKE notes); GRANT ALL ON notes, all_notes, drafts, counter, accounts TO clerk;
  ALTER TABLE notes ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON notes USING (owner IN (${user}, 'all'));
  ALTER TABLE drafts ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON drafts USING (owner = ${user});
  CREATE POLICY editor ON drafts FOR UPDATE USING (true);
  CREATE SCHEMA archive; CREATE TABLE archive.accounts (LIKE accounts);
  CREATE TABLE archive.links (id int UNIQUE, next int REFERENCES archive.links (id) INITIALLY DEFERRED);
  CREATE TABLE folders (id int PRIMARY KEY); CREATE TABLE sheets (folder int REFERENCES folders ON DELETE CASCADE)`;
const dropSchema = `DROP TABLE audit, payments, refunds, fees, tips, notes, drafts, folders, sheets CASCADE; DROP FUNCTION sign(), positive;
  DROP SCHEMA archive CASCADE; DROP OWNED BY clerk; DROP ROLE clerk`;
const reset = `DELETE FROM audit; DELETE FROM fees; DELETE FROM notes; DELETE FROM drafts; DELETE FROM archive.accounts;
  INSERT INTO archive.accounts VALUES (10, 0); DELETE FROM archive.links;
  DELETE FROM folders; INSERT INTO folders VALUES (1); INSERT INTO sheets VALUES (1);
  INSERT INTO notes VALUES (1, 'ann', 0), (2, 'bob', 0), (3, 'all', 0), (4, 'all', 0)`;

function statementOf(dialect, step, args) {
  const [first] = args;
  const isMysql = dialect === 'mysql';
  const rows = args.map((_, i) => `(${isMysql ? '?' : `$${i + 1}`}, 1)`);
  const onConflict = `${isMysql ? 'ON DUPLICATE KEY UPDATE' : 'ON CONFLICT (id) DO UPDATE SET'} n = accounts.n + 7`;
  const statement = {
    look: `SELECT ${user} AS who FROM counter`,
    write: 'UPDATE counter SET n = n + 1',
    set: `SET LOCAL "app.user" = '${first ?? 'ann'}'`,
    clerk: 'SET LOCAL ROLE clerk',
    path: `SET LOCAL search_path = ${first}`,
    readOnly: 'SET LOCAL transaction_read_only = on',
    readOnlyMode: 'SET TRANSACTION READ ONLY',
    setFrom: "SELECT set_config('app.user', 'ann', true) FROM counter",
    uncounted: 'SET LOCAL track_counts = off',
    savepoint: 'SAVEPOINT own',
    undo: 'ROLLBACK TO own',
    release: 'RELEASE SAVEPOINT own',
    link: `INSERT INTO archive.links VALUES (${args})`,
    audit: 'SELECT n FROM audit',
    discard: 'DELETE FROM folders',
    sheets: 'SELECT folder FROM sheets',
    defer: `INSERT INTO payments VALUES (${first ?? 1})`,
    deferAll: 'SET CONSTRAINTS ALL DEFERRED',
    tip: `INSERT INTO tips VALUES (${first ?? 1})`,
    refund: 'INSERT INTO refunds VALUES (9)',
    fee: `INSERT INTO fees VALUES (${first ?? 1})`,
    add: `UPDATE accounts SET n = n + 1 WHERE id = ${first}`,
    remove: `DELETE FROM accounts WHERE id = ${first}`,
    get: `SELECT n FROM accounts WHERE id = ${first}`,
    move: `UPDATE accounts SET id = ${args[1]} WHERE id = ${first}`,
    moveByAlias: `UPDATE accounts SET id = ${args[1]} WHERE _rowid = ${first}`,
    overflow: `INSERT IGNORE INTO accounts VALUES (99999999999, 1) ${onConflict}`,
    expel: `DELETE FROM members WHERE id = ${first}`,
    pairs: `SELECT email FROM accounts,members WHERE accounts.id = ${first}`,
    draw: 'SELECT id FROM accounts WHERE id < 25 ORDER BY RAND() LIMIT 1',
    lock: `SELECT n FROM accounts WHERE id = ${first} FOR UPDATE`,
    open: `INSERT INTO accounts VALUES (${first}, 0)`,
    member: `UPDATE members SET n = n + 1 WHERE id = ${first}`,
    lockMember: `SELECT n FROM members WHERE id = ${first} FOR UPDATE`,
    rename: `UPDATE members SET email = 'other' WHERE id = ${first}`,
    enrol: `INSERT INTO members (n, email) VALUES (0, '${first}') ${onConflict.replace('(id)', '(email)').replace('accounts', 'members')}`,
    apply: ['INSERT INTO applications VALUES (?)', args],
    lockAuthors: 'SELECT id FROM authors FOR UPDATE',
    praise: 'UPDATE authors SET n = n + 1',
    publish: 'INSERT INTO books (id) SELECT id FROM authors',
    authors: 'SELECT id FROM authors',
    archived: 'SELECT n FROM archive.accounts',
    upsert: [`INSERT INTO accounts (id, n) VALUES ${rows} ${onConflict}`, args.map(Number)],
    upsertText: `INSERT INTO accounts VALUES (${first}, abs(1)) ${onConflict};`,
    ensure: `INSERT ${isMysql ? 'IGNORE' : ''} INTO accounts VALUES (${first}, 1) ${isMysql ? '' : 'ON CONFLICT DO NOTHING'}`,
    note: `SELECT n FROM notes WHERE id = ${first}`,
    notes: 'SELECT id, n FROM notes ORDER BY id',
    allNotes: 'SELECT id, n FROM all_notes ORDER BY id',
    edit: `UPDATE notes SET n = n + 1 WHERE id = ${first}`,
    claim: `UPDATE notes SET owner = 'ann', n = 1 WHERE id = ${first}`,
    erase: `DELETE FROM notes WHERE id = ${first}`,
    create: `INSERT INTO ${first} VALUES (5, 'ann', 0)`,
    editDrafts: 'UPDATE drafts SET n = 1',
  }[step];
  return [statement ?? step].flat();
}

async function run(dialect, clients, program, isJoined) {
  const seen = [];
  for (const [name, step, ...args] of program.split(' ').map((each) => each.split('.'))) {
    const [text, values] = statementOf(dialect, step, args);
    const rowsOf = (result) => result.rows ?? (Array.isArray(result[0]) ? result[0] : []);
    if (name !== 'all') seen.push(await clients[name].query(text, values).then(rowsOf, ({ code }) => code));
    else if (isJoined) await clients.pool.query(text);
    else for (const client of Object.values(clients)) await client.query(text.replace('LOCAL', ''));
  }
  return seen;
}

/** `place`: 'pool', 'joined', or the commit of a release. */
async function resultOf(orm, place, program) {
  const { dialect, isolation } = orm;
  const isPostgres = dialect === 'postgres';
  const borrow = (pool) => (isPostgres ? pool.connect() : pool.getConnection());
  const lend = async (sql) => (place === fourthRelease ? sql : borrow(sql));
  const work = async (_, sql) => run(dialect, { a: await lend(sql), b: await lend(sql), pool: sql }, program, true);
  async function onPool() {
    const [a, b, pool] = await Promise.all([orm.pool, orm.pool, orm.pool].map(borrow));
    for (const client of [a, b, pool])
      await client.query(
        `SET SESSION ${isPostgres ? 'CHARACTERISTICS AS' : ''} TRANSACTION ISOLATION LEVEL ${isolation}`,
      );
    const seen = await run(dialect, { a, b, pool }, program, false);
    for (const client of [a, b, pool]) {
      await client.query(
        isPostgres ? 'RESET ROLE; RESET ALL' : 'SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ',
      );
      client.release();
    }
    return seen;
  }
  await orm.reset().then(() => isPostgres && orm.elsewhere(reset));
  await orm.elsewhere("DELETE FROM members; INSERT INTO members VALUES (1001, 'ann', 0), (1002, 'bob', 0)");
  try {
    const results = [
      await (place === 'pool' ? onPool() : place === 'joined' ? orm.joined(work) : orm.joinedIn(place, work)),
    ];
    for (const table of [
      'accounts',
      'counter',
      '(SELECT email, n FROM members)',
      ...(isPostgres ? ['audit', 'fees', 'notes', 'drafts'] : []),
    ])
      results.push(await orm.elsewhere(`SELECT * FROM ${table} AS t ORDER BY ${isPostgres ? 't' : 1}`));
    return results;
  } catch (error) {
    return textOf(error);
  }
}

const onBoth = [
  'b.begin a.begin b.get.30 a.upsert.10 b.upsert.21 a.get.10 a.commit b.commit',
  'b.begin b.upsert.21 pool.remove.30 pool.get.30 b.commit',
  'pool.remove.30 b.begin b.open.21 b.remove.20 pool.get.30 b.rollback',
  'a.begin b.begin b.ensure.20 b.remove.20 a.remove.10 b.get.20 b.commit a.commit',
  'a.begin b.begin b.add.20 a.upsert.11 b.upsert.20 a.ensure.10 b.commit a.commit',
  'a.begin a.get.10 b.begin b.get.20 a.savepoint b.commit a.release a.commit',
  'a.begin a.get.10 pool.add.30 a.rollback',
  'a.begin a.get.10 b.begin b.add.20 a.rollback b.commit',
  'a.begin a.remove.10 pool.upsert.30 pool.upsert.30 a.add.20 a.commit',
  'a.begin a.open.15 pool.upsert.30 a.open.16 a.commit',
  'a.begin a.member.1001 pool.enrol.bob pool.enrol.eve a.member.1001 a.commit',
  'a.begin a.add.10 b.begin b.get.30 b.lock.20 b.add.20 b.commit a.add.10 a.commit',
  'a.begin a.add.10 pool.upsert.30 a.add.40 a.add.10 a.commit',
  'a.begin a.add.10 pool.upsert.30.50 pool.upsertText.60 a.add.10 a.commit',
  'a.begin a.lock.10 pool.ensure.30 pool.ensure.50 a.add.10 a.commit',
  'a.begin a.upsert.10 pool.upsert.30 a.upsert.50 a.commit',
  'a.begin a.upsert.10 pool.add.30 pool.get.20 a.add.10 a.commit',
];
const right = {
  mysql: onBoth,
  postgres: [
    ...onBoth,
    'a.begin a.clerk a.set a.edit.1 a.commit pool.notes',
    'a.begin a.link.1.2 a.link.2.1 a.commit b.begin b.link.3.4 b.commit',
    'all.uncounted a.begin a.set a.add.10 pool.look a.commit',
    'all.uncounted a.begin a.set a.defer b.begin b.set b.look b.commit a.commit',
    'a.begin a.look b.begin b.look a.readOnly b.commit a.write a.commit',
    'a.begin a.look b.begin b.look a.readOnlyMode b.rollback a.write a.commit pool.write',
    'a.begin a.look b.begin b.look a.setFrom b.rollback a.look a.commit',
    'a.begin a.defer b.begin b.savepoint b.look a.commit b.undo b.commit',
    'a.begin a.add.10 pool.upsert.30 pool.get.30 a.commit',
    'a.begin a.set a.defer a.rollback b.begin b.defer.2 b.commit',
    'a.begin a.look pool.defer a.set a.commit',
    'a.begin a.deferAll a.set a.tip a.commit pool.tip.2 pool.audit',
    'a.begin a.look b.begin b.set b.defer b.commit a.commit',
    'a.begin a.set pool.defer a.commit',
    'a.begin a.set a.defer b.begin b.look b.commit a.commit',
    'a.begin a.defer b.begin b.look b.commit a.set a.commit',
    'a.begin a.set a.defer b.begin b.look a.commit b.commit',
    'a.begin a.defer b.begin b.look a.commit b.rollback',
    'a.begin a.set a.defer pool.refund a.commit',
    'a.begin a.defer pool.defer.2 a.commit',
    'a.begin a.set a.defer b.begin b.set b.defer.2 b.commit a.commit',
    'a.begin a.defer b.begin b.look a.commit b.set b.commit',
    'a.begin a.set a.fee pool.fee a.commit',
    'a.begin a.look b.begin b.fee.0 b.commit a.commit',
    'a.begin a.readOnly a.look pool.look a.commit pool.write',
    'pool.write a.begin a.readOnly a.look pool.look a.commit pool.write',
    'pool.write a.begin a.readOnlyMode a.look pool.look a.commit pool.write',
    'a.begin a.readOnlyMode a.look b.begin b.look a.commit b.commit pool.write',
    'a.begin a.add.10 a.readOnly pool.get.30 a.commit pool.write',
    'a.begin a.set a.readOnly a.look b.begin b.get.10 b.commit a.commit pool.write',
    'a.begin a.add.10 b.begin b.readOnly b.look b.commit a.add.10 a.commit',
    'a.begin a.add.10 b.begin b.readOnlyMode b.look b.commit a.add.10 a.commit',
    'all.clerk a.begin a.set a.edit.1 pool.note.3 pool.edit.4 a.edit.1 a.commit',
    'all.clerk all.set a.begin a.edit.1 pool.edit.3 a.edit.4 a.commit',
    'a.begin a.clerk a.set a.edit.1 pool.edit.3 a.edit.1 a.commit',
    'a.begin a.clerk a.set a.edit.1 b.begin b.clerk b.set.bob b.edit.2 b.note.2 b.commit a.commit',
    'all.clerk a.begin a.set a.create.notes pool.notes a.commit',
  ],
};
/** 0.4.0 runs every statement at once, and gives these a wrong result. */
const wrongOnBoth = [
  'a.begin a.upsert.10 pool.get.10 a.commit',
  'a.begin a.add.10 pool.add.30 a.rollback',
  'a.begin a.add.10 b.begin b.remove.20 a.rollback b.commit',
  'a.begin a.add.10 b.begin b.add.20 a.get.20 b.commit a.commit',
  'a.begin a.move.30.31 pool.get.30 a.commit',
  'pool.remove.30 a.begin a.move.20.30 pool.get.30 a.commit',
  'pool.remove.30 a.begin a.open.30 pool.get.30 a.commit',
];
const wrong = {
  mysql: [
    ...wrongOnBoth,
    'a.begin a.moveByAlias.10.11 pool.get.11 a.commit',
    'a.begin a.overflow pool.get.2147483647 a.commit',
    'a.begin a.expel.1001 pool.pairs.20 a.commit',
  ],
  postgres: [
    ...wrongOnBoth,
    'a.begin a.savepoint a.get.10 b.begin b.open.21 a.release a.savepoint a.write pool.add.21 b.commit a.commit',
    'a.begin a.remove.10 b.begin b.get.10 b.commit a.commit',
    'a.begin a.add.10 b.begin b.add.30 a.get.30 b.commit a.commit',
    'a.begin a.set a.defer pool.defer.2 a.commit',
    'a.begin a.defer b.begin b.set b.defer.2 b.commit a.commit',
    'a.begin a.set a.defer b.begin b.look a.commit b.rollback',
    'all.clerk a.begin a.set a.claim.3 pool.note.3 a.commit',
    'a.begin a.readOnly a.look pool.write a.commit',
    'a.begin a.readOnly a.look b.begin b.look a.commit b.add.20 b.commit',
    'a.begin a.savepoint a.look b.begin b.readOnly a.release b.write b.commit a.commit',
    'a.begin a.look b.begin b.add.20 a.setFrom b.rollback a.look a.commit',
    'a.begin a.discard pool.sheets a.rollback',
    'a.begin a.look b.begin b.deferAll b.commit a.tip a.set a.commit',
    'a.begin a.deferAll a.look pool.tip a.set a.commit',
    'a.begin a.defer b.begin b.defer.2 b.commit pool.audit a.commit',
    'a.begin a.set a.defer b.begin b.savepoint b.look a.commit b.undo b.commit',
    'all.clerk a.begin a.set a.erase.3 pool.notes a.commit',
    'all.clerk a.begin a.set a.create.notes pool.allNotes a.commit',
    'all.clerk a.begin a.set a.create.drafts pool.editDrafts a.commit',
    'a.begin a.path.archive a.remove.10 a.path.public pool.archived a.commit',
  ],
};
/** On a pool, the outer statement waits for the commit. */
const blocked = [
  'a.begin a.lockMember.1001 pool.enrol.ann a.member.1001 a.commit',
  'a.begin a.rename.1001 pool.enrol.ann a.enrol.ann a.commit',
  'a.begin a.open.15 pool.upsert.15 a.add.15 a.commit',
  'a.begin a.add.10 pool.upsert.30.10 a.add.10 a.commit',
  'a.begin a.lock.10 pool.upsertText.5+5 a.add.10 a.commit',
  'a.begin a.lock.10 pool.upsertText.101e-1 a.add.10 a.commit',
  'a.begin a.upsert.50 pool.ensure.50 a.remove.50 a.commit',
  'a.begin a.remove.10 pool.upsert.10 a.add.10 a.commit',
  'a.begin a.lock.10 b.begin b.lock.10 a.add.10 a.commit b.add.10 b.commit',
];

/** Each client writes only its own rows, so that none waits for another on a pool. */
function interleavings(dialect) {
  const themes = [
    (id) => [
      `add.${id}`,
      `upsert.${id}`,
      `upsert.${id + 1}`,
      `ensure.${id}`,
      `remove.${id}`,
      `get.${id}`,
      'get.10',
      'get.20',
    ],
  ];
  if (dialect === 'postgres')
    themes.push((id) => [`defer.${id}`, 'refund', 'fee', 'look', ...(id === 30 ? [] : ['set', `set.user${id}`])]);
  return fc.constantFrom(...themes).chain((stepsOf) => {
    const some = (id, maxLength) => fc.array(fc.constantFrom(...stepsOf(id)), { minLength: 1, maxLength });
    const ending = fc.constantFrom('commit', 'commit', 'commit', 'rollback');
    const transaction = (id) => fc.tuple(some(id, 3), ending).map(([body, end]) => ['begin', ...body, end]);
    return fc.record({ a: transaction(10), b: transaction(20), pool: some(30, 2) }).chain((steps) => {
      const turns = Object.keys(steps).flatMap((name) => steps[name].map(() => name));
      const stepAt = (name, i, order) =>
        `${name}.${steps[name][order.slice(0, i).filter((each) => each === name).length]}`;
      return fc.shuffledSubarray(turns, { minLength: turns.length }).map((order) => order.map(stepAt).join(' '));
    });
  });
}

export function testOverlaps(setUp, isolation, numRuns = 0) {
  describe.each(['postgres', 'mysql'])(`overlaps on %s at ${isolation}`, (dialect) => {
    let orm;
    beforeAll(async () => {
      orm = await setUp('Kysely', dialect, { isolation, isHurried: true });
      await orm.elsewhere('CREATE TABLE members (id serial, email varchar(64) UNIQUE, n int)');
      if (dialect === 'postgres') await orm.elsewhere(schema);
    });
    afterAll(() => orm.elsewhere(`DROP TABLE members; ${dialect === 'postgres' ? dropSchema : ''}`));

    it.each(right[dialect])('%s has the result of a pool', async (program) => {
      const expected = await resultOf(orm, 'pool', program);
      expect(expected).toBeInstanceOf(Array);
      expect(await resultOf(orm, 'joined', program)).toEqual(expected);
    });

    it.each(wrong[dialect])('%s is refused', async (program) => {
      expect(await resultOf(orm, 'joined', program)).toContain('overlaps with');
      expect(await resultOf(orm, fourthRelease, program)).not.toEqual(await resultOf(orm, 'pool', program));
    });

    if (numRuns > 0)
      it('a generated program has the result of a pool, or is refused and wrong in 0.4.0', async () => {
        let answered = 0;
        for (const program of await fc.sample(interleavings(dialect), { seed: 1, numRuns, plugins: [fc.unbiased()] })) {
          const result = await resultOf(orm, 'joined', program);
          const expected = await resultOf(orm, 'pool', program);
          if (!result.includes('overlaps with')) expect.soft(result, `${program}`).toEqual(expected);
          // After such a rollback, 0.4.0 is right only if the others happen to roll back too, or have changed no row.
          else if (!result.includes('would undo their work'))
            expect.soft(await resultOf(orm, fourthRelease, program), `refused: ${program}`).not.toEqual(expected);
          if (Array.isArray(result)) answered++;
        }
        expect(answered).toBeGreaterThan(numRuns / 4);
      });

    if (dialect === 'postgres' && isolation === 'repeatable read')
      it.each([
        [2, 1],
        [1, 2],
      ])('under row-level security, a later change of note %i leads to %i runs', async (id, expected) => {
        await orm.elsewhere(reset);
        let runs = 0;
        const seen = await orm.joined(async (_, sql) => {
          await sql.query('TABLE counter');
          if (++runs === 1) await orm.elsewhere(`UPDATE notes SET n = 1 WHERE id = ${id}`);
          return run(dialect, { a: sql }, 'a.begin a.clerk a.set a.notes a.commit', true);
        });
        expect([seen[3][0], runs]).toEqual([{ id: 1, n: expected - 1 }, expected]);
      });

    it.each(blocked)('%s does not mix the work on one row', async (program) => {
      expect(await resultOf(orm, 'joined', program)).toContain('overlaps with');
    });
  });
}

export function testHiddenTriggers(setUp) {
  it('a MySQL user without the TRIGGER privilege reads no uncommitted row of a trigger', async () => {
    const admin = await setUp('Kysely', 'mysql');
    const user = "teller@'127.0.0.1'";
    await admin.participant.identity();
    await admin.elsewhere(`CREATE USER ${user}; GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO ${user}`);
    await admin.elsewhere(`GRANT ${mysqld ? 'XA_RECOVER_ADMIN' : 'PROCESS'} ON *.* TO ${user}`);
    const orm = await setUp('Kysely', 'mysql', { user: 'teller', isHurried: true, strict: false });
    const joined = (program, on = orm) =>
      on.joined(async (_, pool) => run('mysql', { a: await pool.getConnection(), pool }, program, true)).catch(textOf);
    expect(await joined('a.begin a.apply.ann pool.authors a.rollback')).toContain('overlaps with');
    expect(await joined('pool.add.10 a.begin a.apply.ann pool.authors a.commit')).toContain('overlaps with');
    expect(await joined('a.begin a.apply.ann pool.get.10 a.rollback')).toContainEqual([{ n: 0 }]);
    expect(await joined('a.begin a.apply.ann pool.lockAuthors a.rollback')).toContain('overlaps with');
    const strict = await setUp('Kysely', 'mysql', { user: 'teller', isHurried: true });
    for (const step of ['authors', 'lockAuthors', 'praise', 'publish'])
      expect(await joined(`pool.apply.bob a.begin a.apply.ann pool.${step} a.commit`, strict)).toContain(
        'overlaps with',
      );
    expect(await joined('a.begin a.apply.ann a.rollback pool.authors', strict)).toEqual([[], [], [], []]);
    // MariaDB shows that there is a trigger, which then counts as using all tables.
    if (!mysqld) return;
    for (const program of ['pool.lock.10 a.commit', 'pool.add.10 a.commit', 'pool.praise pool.praise a.commit']) {
      expect(await joined(`a.begin a.apply.ann ${program}`)).toBeInstanceOf(Array);
      await orm.reset();
    }
    expect(await joined(`a.begin a.apply.ann ${'pool.draw '.repeat(30)}a.rollback`)).toBeInstanceOf(Array);
    expect(await joined('pool.add.10 a.begin a.apply.ann pool.get.10 a.rollback')).toContainEqual([{ n: 1 }]);
    expect(await joined('pool.apply.bob a.begin a.add.10 pool.authors a.rollback')).toContainEqual([{ id: 'bob' }]);
  });
}
