/** The items of caches and session stores: any string as a name, a time to live, and calls that keep their order. */
import { createHash } from 'node:crypto';
import type { Database, Expiry, KeyPart, Selector } from '../index.ts';
import { emitWarning } from '../wire/warnings.ts';
import { deleting } from './deleting.ts';

/** Adapters never close it. */
export type DatabaseSource = Database | PromiseLike<Database>;

export interface AdapterOptions {
  /** The first part of all keys of the adapter. */
  prefix?: string | undefined;
}

export interface Item {
  readonly value: unknown;
  readonly expiresAt: Date | undefined;
}

/** The name is stored only if the key does not contain it whole. Strings with unpaired surrogates are stored as UTF-16. */
interface StoredItem {
  readonly name?: Uint8Array;
  readonly value?: unknown;
  readonly utf16?: Uint8Array;
}

/** At three bytes per character, this leaves room for the prefix in a key of 1 KiB. */
const nameLengthMax = 256;
/** A hundred years, the longest expiry. */
const lifeMsMax = 36_525 * 86_400_000;
const unpairedSurrogate = /\p{Surrogate}/u;

/** A connection that fails before the first call is reported by that call, not as an unhandled rejection. */
export function databaseOf(source: DatabaseSource): Promise<Database> {
  if (typeof source !== 'object' || source === null || !('then' in source || 'transaction' in source))
    throw new TypeError('The adapter needs a Database from connect() or open(), or a promise of one.');
  const db = Promise.resolve(source);
  db.catch(() => {});
  return db;
}

/** The start of the name that a key can hold. */
function headOf(name: string): string {
  if (typeof name !== 'string') throw new TypeError(`The key of an item must be a string, not of type ${typeof name}.`);
  const head = name.slice(0, nameLengthMax);
  return head.slice(0, unpairedSurrogate.exec(head)?.index);
}

/** A name that does not fit keeps its start, so that it is still found by prefix. */
export function keyOf(prefix: readonly string[], name: string): KeyPart[] {
  const head = headOf(name);
  if (head === name) return [...prefix, name];
  return [...prefix, head, createHash('sha256').update(name, 'utf16le').digest('base64url')];
}

/** Undefined means for ever. Zero or less means that the item has expired already. */
export function expiryAfter(lifeMs: number | undefined): Expiry {
  if (lifeMs === undefined || lifeMs > lifeMsMax) return {};
  return lifeMs <= 0 ? { expireAt: new Date(0) } : { expireInMs: Math.ceil(lifeMs) };
}

/** Opens the database when it is first awaited, and again after a failure. */
export class LazyDatabase implements PromiseLike<Database> {
  readonly #open: () => Promise<Database>;
  #db: Promise<Database> | undefined;

  constructor(open: () => Promise<Database>) {
    this.#open = open;
  }

  readonly then: PromiseLike<Database>['then'] = (opened, failed) => {
    if (this.#db === undefined) (this.#db = this.#open()).catch(() => (this.#db = undefined));
    return this.#db.then(opened, failed);
  };

  async close(): Promise<void> {
    await (await this.#db?.catch(() => undefined))?.close();
  }
}

export class Items {
  readonly #db: PromiseLike<Database>;
  readonly #prefix: readonly string[];
  /** By name: settles when all writes issued so far have. */
  readonly #writes = new Map<string, Promise<unknown>>();
  #clearing: Promise<unknown> = Promise.resolve();

  constructor(source: DatabaseSource, prefix: readonly string[]) {
    this.#db = source instanceof LazyDatabase ? source : databaseOf(source);
    this.#prefix = prefix;
  }

  async get(name: string): Promise<Item | undefined> {
    const db = await this.#afterWritesOf(name);
    const entry = await db.entry<StoredItem>(keyOf(this.#prefix, name));
    return entry && { value: valueOf(entry.value), expiresAt: entry.expiresAt };
  }

  async has(name: string): Promise<boolean> {
    return (await this.#afterWritesOf(name)).has(keyOf(this.#prefix, name));
  }

  async set(name: string, value: unknown, lifeMs?: number): Promise<void> {
    const isIllFormed = typeof value === 'string' && unpairedSurrogate.test(value);
    const stored: StoredItem = {
      ...(headOf(name) !== name && { name: Buffer.from(name, 'utf16le') }),
      ...(isIllFormed ? { utf16: Buffer.from(value, 'utf16le') } : { value }),
    };
    await this.#write(name, (db, key) => db.set(key, stored, expiryAfter(lifeMs)));
  }

  renew(name: string, lifeMs: number): Promise<boolean> {
    const expiry = lifeMs > lifeMsMax ? null : expiryAfter(lifeMs);
    return this.#write(name, (db, key) => db.expire(key, expiry));
  }

  delete(name: string): Promise<boolean> {
    return this.#write(name, (db, key) => db.deleteIfPresent(key));
  }

  /** Deletes the items whose names start with `start`. */
  clear(start = ''): Promise<void> {
    const cleared = this.#afterAllWrites().then(async (db) => {
      if (headOf(start) === start) return void (await db.deleteAll(this.#selector(start)));
      await deleting('clear', async (counts) => {
        for await (const { key, value } of db.list<StoredItem>(this.#selector(start))) {
          if (!this.#nameOf(key, value).startsWith(start)) continue;
          await db.delete(key);
          counts.deleted++;
        }
      });
    });
    this.#clearing = cleared.catch(() => {});
    return cleared;
  }

  async *entries(): AsyncGenerator<[name: string, value: unknown]> {
    const db = await this.#afterAllWrites();
    // Each page is of the present, so that a slow consumer needs no history.
    let cursor: string | undefined;
    do {
      const page = db.list<StoredItem>(this.#selector(''), { limit: 100, cursor, at: 'now' });
      for (const { key, value } of await page.toArray()) yield [this.#nameOf(key, value), valueOf(value)];
      cursor = page.cursor;
    } while (cursor !== undefined);
  }

  async names(start = ''): Promise<string[]> {
    const db = await this.#afterAllWrites();
    const rows = await db.list(this.#selector(start), { keysOnly: true }).toArray();
    const names = await Promise.all(rows.map(({ key, version }) => this.#nameAt(db, key, version, 'now')));
    return names.filter((name): name is string => name?.startsWith(start) === true);
  }

  /** Reports the changes of all clients, until the returned function is called. */
  async watch(listener: (name: string, isDeleted: boolean) => void): Promise<() => Promise<void>> {
    const db = await this.#db;
    const open = (): ReturnType<Database['watch']> => db.watch(this.#selector(''), { keysOnly: true });
    let watch = open();
    let isStopped = false;
    await watch.ready;
    const run = async (): Promise<void> => {
      while (!isStopped) {
        try {
          for await (const { changes } of watch) {
            for (const { key, version, deleted } of changes) {
              const name = await this.#nameAt(db, key, version, deleted ? 'before' : 'at');
              if (name !== undefined) listener(name, deleted);
            }
          }
        } catch (error) {
          const { code, message } = error as { code?: string; message: string };
          if (code === 'closed') return;
          emitWarning(`The watch of ${this.#prefix.join(' ')} has missed changes: ${message}`, 'DTP_UNHANDLED_ERROR');
          if (code !== 'history-gone') return;
          watch = open();
        }
      }
    };
    void run();
    return () => {
      isStopped = true;
      return watch.close();
    };
  }

  #selector(start: string): Selector {
    return { startsWith: [...this.#prefix, headOf(start)] };
  }

  #nameOf(key: readonly KeyPart[], { name }: StoredItem): string {
    return name === undefined ? (key.at(-1) as string) : Buffer.from(name).toString('utf16le');
  }

  async #nameAt(
    db: Database,
    key: readonly KeyPart[],
    version: number,
    when: 'now' | 'at' | 'before',
  ): Promise<string | undefined> {
    if (key.length === this.#prefix.length + 1) return key.at(-1) as string;
    const at = when === 'now' ? when : when === 'at' ? version : version - 1;
    const [row] = await db.list<StoredItem>(key, { at, limit: 1 }).toArray();
    return row && this.#nameOf(key, row.value);
  }

  /** Libraries do not always await a write, and expect it to take effect before their next call, as on one connection. */
  #write<R>(name: string, write: (db: Database, key: KeyPart[]) => Promise<R>): Promise<R> {
    const result = this.#afterWritesOf(name).then((db) => write(db, keyOf(this.#prefix, name)));
    const forget = (): void => {
      if (this.#writes.get(name) === settled) this.#writes.delete(name);
    };
    const settled: Promise<void> = result.then(forget, forget);
    this.#writes.set(name, settled);
    return result;
  }

  async #afterWritesOf(name: string): Promise<Database> {
    await Promise.all([this.#clearing, this.#writes.get(name)]);
    return this.#db;
  }

  async #afterAllWrites(): Promise<Database> {
    await Promise.all([this.#clearing, ...this.#writes.values()]);
    return this.#db;
  }
}

function valueOf({ value, utf16 }: StoredItem): unknown {
  return utf16 === undefined ? value : Buffer.from(utf16).toString('utf16le');
}
