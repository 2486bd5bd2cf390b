/** One client's lists, counts, snapshots and watches, recorded in the chronicle as their results arrive. */
import type { DtpError, ErrorCode, KeyPart, Selector, Snapshot, TransactionOptions } from '../../../client/index.ts';
import { decodeKey, encodeKey } from '../../../client/keys/keys.ts';
import { wallMsOf } from '../../../client/wire/instants.ts';
import { limits } from '../../../client/wire/limits.ts';
import { endOfKeys, keyBehind, type KeyRange } from '../../../client/wire/placement/key-range.ts';
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import type { Row } from '../checker/instants.ts';
import type { Chronicle } from '../chronicle.ts';
import type { Client } from '../../../node/testing/client.ts';
import { mayLosePast } from '../plan/past.ts';
import { hasFirstRelease } from '../../../node/testing/plan/releases.ts';
import * as words from '../story/parts.ts';
import { ended } from './attempt.ts';

/** A selector to give to the client, and the key range that it must select. */
export interface Selection {
  readonly selector: Selector;
  readonly range: KeyRange;
}

/** The position of a watch. It outlives its consumers. */
export interface Feed extends Selection {
  at: Version;
  cursor?: string;
}

type Terms = Pick<TransactionOptions, 'timeoutMs' | 'signal'>;

export function withPrefix({ commits }: Chronicle, prefix: readonly KeyPart[]): Selection {
  const from = prefix.length === 0 ? '' : encodeKey(prefix);
  return { selector: prefix, range: { from, to: from + endOfKeys, first: 0, end: commits.partitions } };
}

export class RangeReader {
  readonly #client: Client;
  readonly #chronicle: Chronicle;

  constructor(client: Client, chronicle: Chronicle) {
    this.#client = client;
    this.#chronicle = chronicle;
  }

  /**
   * Lists a few pages in either direction, sometimes as two calls joined by a cursor. Returns the read timestamp, if it
   * got one.
   */
  async list(
    { selector, range }: Selection,
    when?: Version | Snapshot,
    staleMs?: number,
  ): Promise<Version | undefined> {
    const { random, db, name } = this.#client;
    const { readings, commits, nowMs: begunMs } = this.#chronicle;
    const size = commits.keysIn(range).length + 1;
    const reverse = random.chance(0.5);
    const keysOnly = random.chance(0.2);
    const pageSize = Math.min(limits.pageRowsMax, Math.ceil(size / random.pick([1, 1, 2, 5])));
    const rows: Row[] = [];
    let omitsExpired = when === undefined;
    let at = typeof when === 'object' ? when.at : when;
    const isWhole =
      (await this.#call(
        () => at,
        async (terms) => {
          let cursor: string | undefined;
          for (const limit of [random.chance(0.3) ? 1 + random.below(size) : undefined, undefined]) {
            const options = { ...terms, reverse, keysOnly, pageSize, limit, cursor };
            omitsExpired ||= cursor !== undefined && typeof when !== 'object';
            const listing =
              typeof when === 'object'
                ? when.list(selector, options)
                : db.list(selector, { ...options, staleMs, ...(!cursor && { at }) });
            try {
              for await (const { key, version, value, expiresAt } of listing) {
                rows.push({
                  key: encodeKey(key),
                  version,
                  dueMs: expiresAt?.getTime() ?? null,
                  ...(!keysOnly && { value }),
                });
              }
            } finally {
              at ??= listing.at;
            }
            ({ cursor } = listing);
            if (cursor === undefined) break;
          }
          return true;
        },
      )) ?? false;
    if (at === undefined) return undefined;
    readings.push({ kind: 'list', who: name, range, at, reverse, rows, isWhole, omitsExpired });
    if (when === undefined) readings.push({ kind: 'present', who: name, range, at, begunMs: begunMs - (staleMs ?? 0) });
    return at;
  }

  async count({ selector, range }: Selection, at: Version): Promise<void> {
    const count = await this.#call(
      () => at,
      (terms) => this.#client.db.count(selector, { ...terms, at }),
    );
    if (count !== undefined) this.#chronicle.readings.push({ kind: 'count', who: this.#client.name, range, at, count });
  }

  /** A node that answered this would have no timestamps left to vote with. */
  async askForFuture({ selector }: Selection): Promise<void> {
    const counted = this.#client.db.count(selector, { at: Number.MAX_SAFE_INTEGER, timeoutMs: 1_000 });
    const { outcome } = await ended(counted, [...this.#expected, 'invalid-argument']);
    if (outcome === 'ok') throw new Error('a node answers a read at the maximum timestamp');
  }

  async snapshot(at?: Version): Promise<Snapshot | undefined> {
    const { readings, nowMs: begunMs } = this.#chronicle;
    const snapshot = await this.#call(
      () => at,
      (terms) => this.#client.db.snapshot({ ...terms, at }),
    );
    if (snapshot === undefined || at !== undefined) return snapshot;
    readings.push({
      kind: 'present',
      who: this.#client.name,
      range: withPrefix(this.#chronicle, []).range,
      at: snapshot.at,
      begunMs,
    });
    return snapshot;
  }

  async get(snapshot: Snapshot, keys: readonly Key[]): Promise<void> {
    const { at } = snapshot;
    const { readings, commits } = this.#chronicle;
    const names = keys.map(decodeKey);
    const values = await this.#call(
      () => at,
      (terms) =>
        keys.length > 1 ? snapshot.getMany(names, terms) : Promise.all(names.map((key) => snapshot.get(key, terms))),
    );
    values?.forEach((value, i) => {
      const key = keys[i] as Key;
      const range = { from: key, to: keyBehind(key), first: 0, end: commits.partitions };
      const rows = value === undefined ? [] : [{ key, value }];
      readings.push({ kind: 'list', who: this.#client.name, range, at, reverse: false, rows, isWhole: true });
    });
  }

  /**
   * Advances the feed for `forMs` or until it reaches `upTo`. Returns false if it cannot continue because its history
   * is gone.
   */
  async watch(feed: Feed, forMs: number, upTo = Infinity): Promise<boolean> {
    const { db, name, sleep, random } = this.#client;
    const { selector, range, at, cursor: from = at } = feed;
    const batches: Row[][] = [];
    this.#chronicle.readings.push({ kind: 'watch', who: name, range, at, batches });
    const controller = new AbortController();
    const keysOnly = random.chance(0.2);
    void sleep(forMs).then(() => controller.abort());
    const isShare = range.end - range.first < this.#chronicle.commits.partitions;
    const share = { partitions: [range.first, range.end] as const };
    const options = { from, keysOnly, signal: controller.signal, heartbeatMs: Infinity, ...(isShare && share) };
    const consume = async (): Promise<void> => {
      for await (const { version, changes, cursor } of db.watch(selector, options)) {
        batches.push(
          changes.map(({ key, value, deleted, expired }) => ({
            key: encodeKey(key),
            version,
            deleted,
            expired,
            ...(!keysOnly && { value }),
          })),
        );
        if (version > feed.at) Object.assign(feed, { at: version, cursor });
        if (version >= upTo) return;
      }
    };
    const { error } = await ended(consume(), this.#expected);
    if (error?.code !== 'history-gone') return true;
    demandCause(this.#chronicle, error, wallMsOf(batches.at(-1)?.[0]?.version ?? at));
    return false;
  }

  get #expected(): ErrorCode[] {
    return hasFirstRelease(this.#chronicle.plan.shape.releases) ? ['history-gone', 'not-supported'] : ['history-gone'];
  }

  /**
   * Returns undefined after a permitted failure. `instant` returns the call's read timestamp, if it is known by then.
   */
  async #call<R>(instant: () => Version | undefined, call: (terms: Terms) => Promise<R>): Promise<R | undefined> {
    const {
      options: { timeoutMs, signal },
      done,
    } = this.#client.terms();
    const begunMs = this.#chronicle.clocksMs.least;
    const { outcome, result, error } = await ended(call({ timeoutMs, signal }), this.#expected);
    done();
    const at = instant();
    this.#client.tell(
      outcome,
      `reads ${at === undefined ? 'the present' : `at ${words.version(at)}`} ${error?.message ?? ''}`,
    );
    if (error?.code === 'history-gone')
      demandCause(this.#chronicle, error, at === undefined ? begunMs - presentLagMs : wallMsOf(at));
    else if (error !== undefined && error.code !== 'not-supported' && !this.#client.hasty) throw error;
    return result;
  }
}

/** Throws unless the history of that time may be gone. */
export function demandCause({ plan, clocksMs, leadMs }: Chronicle, { message }: DtpError, instantMs: number): void {
  const ageMs = Math.ceil(clocksMs.most + leadMs - instantMs);
  if (mayLosePast(plan) || ageMs >= (plan.shape.history?.windowMs ?? Infinity)) return;
  throw new Error(`history is gone without cause, ${ageMs} ms back by the fastest clock: ${message}`);
}

/** The read timestamp chosen for the present may lag by this much. */
const presentLagMs = 50;
