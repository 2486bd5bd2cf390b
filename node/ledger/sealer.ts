/**
 * Moves pending records into blocks. One transaction deletes the records, writes the blocks and replaces the head that
 * it has read. So any node may seal at any time: if two do, one commits and the other starts again from the new head.
 */
import { randomBytes } from '../../client/wire/auth/scram.ts';
import { DtpError } from '../../client/wire/errors.ts';
import { saltBytes, type Entry } from '../../client/formats/ledger/entry.ts';
import { pendingRange } from '../../client/formats/ledger/pending.ts';
import { headKey, segmentOf } from '../../client/formats/ledger/rows.ts';
import { decodeHead, encodeHead, type Head, type SealCursor } from '../../client/formats/ledger/state.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { invariant } from '../invariant.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Log } from '../runtime/runtime.ts';
import { Backlog, type PendingRecord } from './backlog.ts';
import { appending, summarizing } from './blocks.ts';
import type { ClusterRows } from './cluster-rows.ts';
import { wait, type Task, type Tasks } from './tasks.ts';

export interface SealerOptions {
  readonly topology: Pick<Topology, 'self' | 'partitionOf' | 'coordinatorsOf'>;
  readonly outbox: Pick<Outbox, 'isUp'>;
  readonly timeline: { readonly current: string | null };
  readonly rows: ClusterRows;
  readonly tasks: Pick<Tasks, 'run'>;
  readonly randomUint32: () => number;
  readonly nowMs: () => number;
  readonly log: Log;
  readonly isReadOnly?: boolean | undefined;
}

interface Waiter {
  readonly done: (head: Head) => void;
  readonly failed: (error: DtpError) => void;
}

interface StoredHead extends Head {
  readonly version: Version;
}

/** The head's first live replica seals. The others try now and then, in case it is connected but cannot commit. */
const intervalMs = { busy: 1_000, idle: 5_000, standby: 30_000 } as const;
/** Changes that were lost with corrupt history are found only by a list. */
const listingIntervalMs = 600_000;
const warningIntervalMs = 60_000;
/** One transaction takes records until it reaches one of these. A record has up to 2 MiB and 1,000 changes. */
const perCommit = { entries: 1_024, rows: 800, bytes: 1_024 * 1_024 } as const;

export class Sealer {
  readonly #options: SealerOptions;
  #waiters: Waiter[] = [];
  #isRunning = false;
  #isIdle = false;
  #endedAtMs: number;
  #listAtMs: number;
  /** When failures are next logged; null while passes succeed. */
  #warnAtMs: number | null = null;
  /** Progress that is not in the head of this version, because there was nothing to seal. */
  #advanced: { readonly version: Version; readonly cursor: SealCursor } | null = null;

  constructor(options: SealerOptions) {
    this.#options = options;
    this.#endedAtMs = options.nowMs();
    this.#listAtMs = options.nowMs() + listingIntervalMs;
  }

  /** Returns a head whose blocks have everything that was committed before the call. */
  seal(): Task<Head> {
    return wait((done, failed) => {
      this.#waiters.push({ done, failed });
      this.#start();
    });
  }

  tick(): void {
    const { topology, outbox, nowMs } = this.#options;
    if (this.#options.isReadOnly === true) return;
    const restedMs = nowMs() - this.#endedAtMs;
    if (restedMs < (this.#isIdle ? intervalMs.idle : intervalMs.busy)) return;
    const replicas = topology.coordinatorsOf(topology.partitionOf(headKey));
    if (replicas.find((id) => outbox.isUp(id)) === topology.self) this.#start();
    else if (restedMs >= intervalMs.standby && replicas.includes(topology.self)) this.#start();
  }

  #start(): void {
    if (this.#isRunning) return;
    const waiters = this.#waiters.splice(0);
    const end = (tell: (waiter: Waiter) => void): void => {
      invariant(this.#isRunning, 'a pass of the sealer ends twice');
      this.#isRunning = false;
      this.#endedAtMs = this.#options.nowMs();
      waiters.forEach(tell);
      if (this.#waiters.length > 0) this.#start();
    };
    this.#isRunning = true;
    this.#options.tasks.run(
      this.#pass(),
      (head) => {
        this.#warnAtMs = null;
        end(({ done }) => done(head));
      },
      (error) => {
        this.#isIdle = false;
        this.#warn(error);
        end(({ failed }) => failed(error));
      },
    );
  }

  #warn({ message }: DtpError): void {
    const { log, nowMs } = this.#options;
    this.#warnAtMs ??= nowMs() + warningIntervalMs;
    if (nowMs() < this.#warnAtMs) return;
    this.#warnAtMs = nowMs() + warningIntervalMs;
    log.warn({ why: message }, 'the ledger cannot be sealed; its changes stay pending');
  }

  *#pass(): Task<Head> {
    const {
      rows,
      timeline: { current: timeline },
      nowMs,
    } = this.#options;
    if (timeline === null) throw new DtpError('not-ready', 'history is still initializing; retry shortly');
    const { version, value } = yield* rows.get(headKey);
    const head = { ...decodeHead(value), version };
    // Not below the head, or a list would show records that are already sealed.
    const { upTo } = yield* rows.page(pendingRange, { at: version, limit: 0 });
    const known = this.#advanced?.version === version ? this.#advanced.cursor : head.cursor;
    const end = { timeline, since: upTo, resume: '' };
    const isListing = known.timeline !== timeline || nowMs() >= this.#listAtMs;
    let sealed: StoredHead;
    try {
      sealed = yield* this.#drain(head, new Backlog(rows, isListing ? null : known, upTo), end);
    } catch (error) {
      // A replica without the history fails in the same way as one that is down.
      if (isListing || !(error instanceof DtpError) || !['history-gone', 'unavailable'].includes(error.code))
        throw error;
      this.#listAtMs = 0;
      return yield* this.#pass();
    }
    if (isListing) this.#listAtMs = nowMs() + listingIntervalMs;
    this.#isIdle = sealed === head;
    this.#advanced = { version: sealed.version, cursor: upTo > known.since || isListing ? end : known };
    // A list omits the records that another node has sealed meanwhile, so only the current head is sure to have them.
    return isListing ? decodeHead((yield* rows.get(headKey)).value) : sealed;
  }

  *#drain(start: StoredHead, backlog: Backlog, end: SealCursor): Task<StoredHead> {
    let head = start;
    for (let record = yield* backlog.next(); record !== null;) {
      const records: PendingRecord[] = [];
      const used = { entries: 0, rows: 0, bytes: 0 };
      while (
        record !== null &&
        used.entries < perCommit.entries &&
        used.rows < perCommit.rows &&
        used.bytes < perCommit.bytes
      ) {
        records.push(record);
        used.entries += record.changes.length;
        used.rows += record.keys.length;
        used.bytes += record.bytes;
        record = yield* backlog.next();
      }
      head = yield* this.#append(head, records, record === null ? end : (records.at(-1) as PendingRecord).cursor);
      while (head.summarized < segmentOf(head.end.size)) {
        const writes = yield* summarizing(this.#options.rows, head.summarized);
        head = yield* this.#replace(head, { ...head, summarized: head.summarized + 1 }, writes);
      }
    }
    return head;
  }

  #append(head: StoredHead, records: readonly PendingRecord[], cursor: SealCursor): Task<StoredHead> {
    // Salts are random, so a later writer's blocks would contradict the root of these.
    if (this.#options.isReadOnly === true)
      throw new DtpError(
        'not-allowed',
        'The ledger has unsealed changes. Call db.ledger.seal() without readOnly first.',
      );
    const changes = records.flatMap((record) => record.changes);
    const salts = randomBytes(this.#options, saltBytes * changes.length);
    const entries = changes.map(({ kind, version, key, value }, i): Entry => ({
      kind,
      version,
      key,
      value,
      salt: salts.subarray(i * saltBytes, (i + 1) * saltBytes),
    }));
    const { writes, end } = appending(head.end, entries);
    for (const { keys } of records) for (const key of keys) writes.push(key, null);
    return this.#replace(head, { ...head, end, cursor }, writes);
  }

  *#replace(old: StoredHead, head: Head, writes: readonly (Key | Value)[]): Task<StoredHead> {
    invariant(head.end.size >= old.end.size, 'the ledger shrinks', old.end.size, head.end.size);
    const version = yield* this.#options.rows.commit([headKey, old.version], [headKey, encodeHead(head), ...writes]);
    return { ...head, version };
  }
}
