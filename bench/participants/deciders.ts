/** Real databases whose commit decides, behind one interface. Each has a table or collection of IDs. */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClientSession } from 'mongodb';
import type { RowDataPacket } from 'mysql2/promise';
import { mariadbPool, postgresPool, type SqlPorts } from './sql-servers.ts';
import type { Branch, Database, Participant } from '../../client/index.ts';
import { mongodb } from '../../client/participants/mongodb.ts';
import { mysql, type JoinedMysql } from '../../client/participants/mysql.ts';
import { postgres, type JoinedPostgres } from '../../client/participants/postgres.ts';
import { sqlite } from '../../client/participants/sqlite.ts';

export type Place =
  | { readonly kind: 'postgres' | 'mariadb'; readonly ports: SqlPorts }
  | { readonly kind: 'sqlite'; readonly driver: string; readonly file: string }
  | { readonly kind: 'mongodb'; readonly url: string };

export interface Books {
  readonly participant: Participant;
  insert(handle: never, id: string): Promise<unknown>;
  ids(): Promise<string[]>;
  close(): unknown;
}

interface Sqlite {
  exec(sql: string): unknown;
  prepare(sql: string): { get(): unknown; run(id: string): unknown; all(): { id: string }[] };
  close(): unknown;
}

const create = 'CREATE TABLE IF NOT EXISTS ids (id varchar(64) PRIMARY KEY)';
const select = 'SELECT id FROM ids';

/** `driver`: `node:sqlite`, or the path of `better-sqlite3`. */
export function openSqlite(driver: string, file: string): Sqlite {
  const loaded = createRequire(import.meta.url)(driver);
  return new (loaded.DatabaseSync ?? loaded)(file) as Sqlite;
}

/** MariaDB prepares, and follows one of the others. */
export async function openBooks(place: Place): Promise<Books> {
  if ('file' in place) {
    const database = openSqlite(place.driver, place.file);
    database.exec(`PRAGMA busy_timeout = 5000; ${create}`);
    return {
      participant: sqlite(database, { name: 'sqlite' }),
      insert: async (sql: Sqlite, id) => sql.prepare('INSERT INTO ids VALUES (?)').run(id),
      ids: async () =>
        database
          .prepare(select)
          .all()
          .map(({ id }) => id),
      close: () => database.close(),
    };
  }
  if ('url' in place) {
    const client = new (await import('mongodb')).MongoClient(place.url, { w: 1 });
    const ids = await client.db().createCollection<{ _id: string }>('ids');
    return {
      participant: mongodb(client, { name: 'mongodb' }),
      insert: (session: ClientSession, _id) => ids.insertOne({ _id }, { session }),
      ids: () => ids.distinct('_id'),
      close: () => client.close(),
    };
  }
  if (place.kind === 'mariadb') {
    const pool = mariadbPool(place.ports);
    await pool.query(create);
    return {
      participant: mysql(pool, { name: 'mariadb' }),
      insert: (sql: JoinedMysql, id) => sql.query('INSERT INTO ids VALUES (?)', [id]),
      ids: async () => (await pool.query<RowDataPacket[]>(select))[0].map(({ id }) => id as string),
      close: () => pool.end(),
    };
  }
  // A crash would lose the latest commits if the participant kept this setting.
  const pool = postgresPool(place.ports, { options: '-c synchronous_commit=off' });
  await pool.query(create);
  return {
    participant: postgres(pool, { name: 'postgres', prepare: false }),
    insert: (sql: JoinedPostgres, id) => sql.query('INSERT INTO ids VALUES ($1)', [id]),
    ids: async () => (await pool.query(select)).rows.map(({ id }) => id as string),
    close: () => pool.end(),
  };
}

export function transfer(db: Database, books: readonly Books[], id: string): Promise<void> {
  const name = books[0]?.participant.name as string;
  return db.transaction(
    async (tx) => {
      for (const each of books) await each.insert((await tx.join(each.participant)) as never, id);
      tx.set([name, id], true);
      tx.add(['count', name], 1);
    },
    { timeoutMs: 60_000 },
  );
}

export const steps = [
  'begun',
  'others prepared',
  'hold sent',
  'held',
  'commit sent',
  'committed',
  'release sent',
  'released',
  'forgotten',
] as const;
export type Step = (typeof steps)[number];

/** The same books, which run the action the first time that a transaction reaches the step. */
export function atStep(books: Books, wanted: Step, action: () => unknown): Books {
  const real = books.participant;
  let isArmed = false;
  let hasActed = false;
  const reach = async (step: Step): Promise<void> => {
    if (step !== wanted || !isArmed || hasActed) return;
    hasActed = true;
    await action();
  };
  const soon = (step: Step): void => void sleep(1).then(() => reach(step));
  const changes: Partial<Participant> = {
    async forget(branches) {
      await reach('released');
      await real.forget?.(branches);
      await reach('forgotten');
    },
    async begin(name, context) {
      const branch = await real.begin(name, context);
      isArmed = true;
      await reach('begun');
      return changed<Branch>(branch, {
        async prepare() {
          await branch.prepare();
          await reach('others prepared');
          soon('hold sent');
        },
        async finish(decision) {
          if (decision === 'rollback') return branch.finish?.(decision);
          await reach('held');
          await Promise.all([branch.finish?.(decision), sleep(0).then(() => reach('commit sent'))]);
          await reach('committed');
          return soon('release sent');
        },
      });
    },
  };
  return { ...books, participant: changed(real, changes) };
}

function changed<T extends object>(real: T, changes: Partial<T>): T {
  return new Proxy(real, {
    get(_real, name) {
      const value: unknown = Reflect.get(name in changes ? changes : real, name);
      return typeof value === 'function' ? value.bind(real) : value;
    },
  });
}
