/** The embedded stores that are compared. Each flushes a write to disk before it acknowledges it. */
import { createRequire } from 'node:module';
import path from 'node:path';
import { presentCheckout } from '../runner/builds.ts';
import { DtpSession } from '../targets/dtp.ts';
import type { Entries, Session } from '../targets/session.ts';
import { open } from '../../client/index.ts';

export type StoreName = 'dtp' | 'sqlite' | 'lmdb';

/** The part of better-sqlite3 that is used. It is no dependency, because it may need a compiler. */
interface Sqlite {
  exec(sql: string): void;
  prepare(sql: string): { run(...values: unknown[]): void; pluck(): { get(key: string): Buffer | undefined } };
  transaction<A extends unknown[]>(work: (...args: A) => void): { immediate(...args: A): void };
  close(): void;
}

const require = createRequire(import.meta.url);
/** Looks among the libraries of the integration tests first, and then in the checkout's own packages. */
const requireLibrary = createRequire(path.join(presentCheckout, '.ci', 'libraries', 'package.json'));

/** Null if better-sqlite3 is not installed. */
export function sqliteVersion(): string | null {
  try {
    return (requireLibrary('better-sqlite3/package.json') as { version: string }).version;
  } catch {
    return null;
  }
}

export const stores: Readonly<Record<StoreName, (directory: string) => Promise<Session>>> = {
  dtp: async (directory) => new DtpSession(await open(directory)),
  sqlite: async (directory) => openSqlite(directory),
  lmdb: async (directory) => openLmdb(directory),
};

/** Its calls are synchronous, so concurrent callers take turns, and each write is its own transaction. */
function openSqlite(directory: string): Session {
  const db = new (requireLibrary('better-sqlite3') as new (file: string) => Sqlite)(
    path.join(directory, 'data.sqlite'),
  );
  db.exec('pragma journal_mode = wal; pragma synchronous = full');
  db.exec('create table if not exists rows (key text primary key, value blob) without rowid');
  const select = db.prepare('select value from rows where key = ?').pluck();
  const upsert = db.prepare('insert into rows values (?, ?) on conflict do update set value = excluded.value');
  const fill = db.transaction((entries: Entries) => entries.forEach((entry) => upsert.run(...entry)));
  const update = db.transaction((...[keys, change]: Parameters<Session['update']>) => {
    change(keys.map((key) => select.get(key) ?? null)).forEach((value, i) => upsert.run(keys[i], value));
  });
  return {
    counters: null,
    get: async (key) => select.get(key) ?? null,
    put: async (key, value) => void upsert.run(key, value),
    async update(keys, change) {
      update.immediate(keys, change);
      return 1;
    },
    fill: async (entries) => fill.immediate(entries),
    close: async () => db.close(),
  };
}

/** With `overlappingSync`, a write would resolve before its flush. */
function openLmdb(directory: string): Session {
  const lmdb = require('lmdb') as typeof import('lmdb');
  const db = lmdb.open<Buffer, string>({ path: directory, encoding: 'binary', overlappingSync: false });
  return {
    counters: null,
    get: async (key) => db.get(key) ?? null,
    put: async (key, value) => void (await db.put(key, value)),
    update: (keys, change) =>
      db.transaction(() => {
        change(keys.map((key) => db.get(key) ?? null)).forEach((value, i) => db.putSync(keys[i] as string, value));
        return 1;
      }),
    fill: async (entries) => void (await Promise.all(entries.map(([key, value]) => db.put(key, value)))),
    close: () => db.close(),
  };
}
