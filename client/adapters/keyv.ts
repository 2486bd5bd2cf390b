/** A storage adapter for Keyv 5, and so for cache-manager and cacheable. */
import { EventEmitter } from 'node:events';
import type { Database } from '../index.ts';
import { deleting } from './deleting.ts';
import { databaseOf, Items, type AdapterOptions, type DatabaseSource } from './items.ts';
import { checkAdapterOptions } from './options.ts';

export interface KeyvStoreOptions extends AdapterOptions {
  /** For a store that is used directly. Keyv replaces it with its own. */
  namespace?: string | undefined;
  /** The default time to live, in milliseconds. Without it, items do not expire. */
  ttl?: number | undefined;
}

/** Keyv writes its namespace into the store, so each Keyv needs its own. */
export class KeyvStore extends EventEmitter {
  /** Keyv offers `iterator()` only for a fixed list of dialects. It uses the name for nothing else. */
  readonly opts = { dialect: 'etcd', url: '' };
  /** Separates the items of several Keyv instances. Keyv sets it. */
  namespace: string | undefined;
  readonly #db: Promise<Database>;
  readonly #prefix: string;
  readonly #ttl: number | undefined;
  readonly #namespaces = new Map<string, Items>();

  constructor(db: DatabaseSource, options: KeyvStoreOptions = {}) {
    super();
    checkAdapterOptions('KeyvStore', options, { prefix: 'string', namespace: 'string', ttl: 'number' });
    const { prefix = 'keyv', namespace, ttl } = options;
    this.namespace = namespace;
    this.#ttl = ttl;
    this.#db = databaseOf(db);
    this.#prefix = prefix;
  }

  /** Resolves to undefined if the item is absent or has expired. */
  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.#items().get(key))?.value as Value | undefined;
  }

  /** Reads several items, in the order of the keys. */
  getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return Promise.all(keys.map((key) => this.get<Value>(key)));
  }

  /** Tests whether the item exists. */
  has(key: string): Promise<boolean> {
    return this.#items().has(key);
  }

  /** Stores an item. Its time to live is in milliseconds. */
  set(key: string, value: unknown, ttl?: number | null): Promise<void> {
    return this.#items().set(key, value, (ttl ?? this.#ttl) || undefined);
  }

  /** Resolves to whether the item existed. */
  delete(key: string): Promise<boolean> {
    return this.#items().delete(key);
  }

  /** Resolves to whether any of the keys existed. */
  async deleteMany(keys: string[]): Promise<boolean> {
    return deleting('deleteMany', async (counts) => {
      const deletions = keys.map(async (key) => (await this.delete(key)) && counts.deleted++);
      // The count is final only when all have ended.
      await Promise.allSettled(deletions);
      await Promise.all(deletions);
      return counts.deleted > 0;
    });
  }

  /** Deletes all items of the namespace. */
  clear(): Promise<void> {
    return this.#items().clear();
  }

  /** Yields the keys and values of a namespace. */
  iterator<Value>(namespace?: string): AsyncGenerator<[string, Awaited<Value>], void> {
    return this.#items(namespace).entries() as AsyncGenerator<[string, Awaited<Value>], void>;
  }

  #items(namespace = this.namespace ?? ''): Items {
    const items = this.#namespaces.get(namespace) ?? new Items(this.#db, [this.#prefix, namespace]);
    this.#namespaces.set(namespace, items);
    return items;
  }
}
