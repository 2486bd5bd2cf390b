/** A session store for express-session. */
import session, { type SessionData } from 'express-session';
import { warnOfError } from '../wire/warnings.ts';
import { Items, type AdapterOptions, type DatabaseSource } from './items.ts';
import { checkAdapterOptions } from './options.ts';

export interface SessionStoreOptions extends AdapterOptions {
  /** How long an unused session is kept if its cookie has no expiry. The default is one day. */
  ttlMs?: number | undefined;
  /** `ttlMs` in seconds. A function decides for each session, whatever its cookie says. */
  ttl?: number | ((data: SessionData) => number) | undefined;
  /** A request that does not change its session does not extend it. */
  disableTouch?: boolean | undefined;
  /** Sessions never expire. */
  disableTTL?: boolean | undefined;
  /** The default is `JSON`. */
  serializer?: Serializer | undefined;
}

interface Serializer {
  /** Turns a session into the text to store. */
  stringify(data: SessionData): string;
  /** Reverses `stringify`. */
  parse(text: string): SessionData | Promise<SessionData>;
}

const optionTypes: Record<keyof SessionStoreOptions, string> = {
  prefix: 'string',
  ttlMs: 'number',
  ttl: 'number or function',
  disableTouch: 'boolean',
  disableTTL: 'boolean',
  serializer: 'object',
};

type Callback<T = void> = (error: unknown, result?: T) => void;

export class SessionStore extends session.Store {
  readonly #items: Items;
  readonly #ttlMs: number;
  readonly #options: SessionStoreOptions;
  readonly #serializer: Serializer;

  constructor(db: DatabaseSource, options: SessionStoreOptions = {}) {
    super();
    const { prefix = 'express-session', ttl, serializer } = options;
    // As in other stores, a `ttl` of 0 means the default.
    const { ttlMs = typeof ttl === 'number' && ttl !== 0 ? ttl * 1_000 : 86_400_000 } = options;
    if (typeof ttlMs !== 'number' || !(ttlMs > 0))
      throw new TypeError(`ttlMs must be a positive number of milliseconds, not ${String(ttlMs)}.`);
    checkAdapterOptions('SessionStore', options, optionTypes);
    this.#options = { ...options };
    this.#serializer = serializer ?? JSON;
    this.#items = new Items(db, [prefix]);
    this.#ttlMs = ttlMs;
  }

  /** Reads a session, unless it has expired. */
  override get(id: string, callback: Callback<SessionData | null>): void {
    reply(callback, async () => {
      const item = await this.#items.get(id);
      return item === undefined ? null : this.#serializer.parse(item.value as string);
    });
  }

  /** A session is stored as text, because it and its cookie are class instances. */
  override set(id: string, data: SessionData, callback?: Callback): void {
    reply(callback, () => this.#items.set(id, this.#serializer.stringify(data), this.#lifeMs(data)));
  }

  /** Never recreates a session that was destroyed meanwhile, nor undoes a change by another request. */
  override touch(id: string, data: SessionData, callback?: Callback): void {
    const { disableTouch, disableTTL } = this.#options;
    reply(callback, async () => {
      if (disableTouch !== true && disableTTL !== true) await this.#items.renew(id, this.#lifeMs(data));
    });
  }

  /** Deletes a session. */
  override destroy(id: string, callback?: Callback): void {
    reply(callback, async () => void (await this.#items.delete(id)));
  }

  /** Reads all sessions, by ID. */
  override all(callback: Callback<Record<string, SessionData>>): void {
    reply(callback, async () => {
      const sessions: [string, SessionData][] = [];
      for await (const [id, text] of this.#items.entries())
        sessions.push([id, await this.#serializer.parse(text as string)]);
      return Object.fromEntries(sessions);
    });
  }

  /** Counts the sessions. */
  override length(callback: Callback<number>): void {
    reply(callback, async () => (await this.#items.names()).length);
  }

  /** Deletes all sessions of this store. */
  override clear(callback?: Callback): void {
    reply(callback, () => this.#items.clear());
  }

  #lifeMs(data: SessionData): number {
    const { ttl, disableTTL } = this.#options;
    if (disableTTL === true) return Infinity;
    if (typeof ttl === 'function') return ttl(data) * 1_000;
    const { cookie } = data;
    return cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : this.#ttlMs;
  }
}

function reply<T>(callback: Callback<T> | undefined, work: () => Promise<T>): void {
  new Promise<T>((resolve) => resolve(work())).then(
    (result) => callback?.(null, result),
    (error: unknown) => (callback === undefined ? warnOfError(error) : callback(error)),
  );
}
