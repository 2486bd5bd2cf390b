/**
 * A read-only transaction is a snapshot at the newest timestamp that it has seen, so that timestamp is closed wherever
 * it has read. Otherwise a slow clock could commit a write below it, and a later snapshot at that timestamp would
 * contradict the transaction.
 */
import { keyBehind, keyRange } from '../../client/wire/placement/key-range.ts';
import { unpackRows } from '../../client/wire/messages/packed-rows.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { ListedRange, ReadSet } from '../commit/body.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { ReadFailure, Reads } from '../commit/reads/quorum-reads.ts';
import type { Topology } from '../membership/topology.ts';
import type { Scans } from './scans.ts';

export interface ConfirmationsOptions {
  readonly topology: Pick<Topology, 'view'>;
  readonly store: { readonly past: { readonly isKept: boolean } };
  readonly clock: Pick<HybridClock, 'last' | 'isPlausible' | 'observe'>;
  readonly reads: Pick<Reads, 'confirm' | 'get'>;
  readonly scans: Pick<Scans, 'read' | 'verify'>;
}

/** Null if everything read is unchanged. The key is null if the history of a range is gone. */
type Done = (stale: { readonly key: Key | null } | null) => void;
type Failed = (why: ReadFailure) => void;

export class Confirmations {
  readonly #options: ConfirmationsOptions;

  constructor(options: ConfirmationsOptions) {
    this.#options = options;
  }

  confirm(body: ReadSet, deadlineAtMs: number, done: Done, failed: Failed): void {
    const { topology, store, clock, reads, scans } = this.#options;
    const { readKeys, readVersions, ranges } = body;
    if (ranges.length === 0 && (readKeys.length === 1 || !store.past.isKept))
      return this.#confirmAt(0, body, deadlineAtMs, done, failed);
    const at = Math.max(...readVersions, ...ranges.map((range) => range.at));
    const key = readKeys[readVersions.indexOf(at)] ?? '';
    const newest = ranges.find((range) => range.at === at) ?? keyRange(key, keyBehind(key), topology.view.partitions);
    const goOn = (): void => this.#confirmAt(clock.isPlausible(at) ? at : clock.last, body, deadlineAtMs, done, failed);
    // A replica may decline scans and still confirm reads, as when its disk is full. Then the key's version proves the timestamp.
    const learnFromKey = (): void =>
      reads.get(
        readVersions.includes(at) ? [key] : [],
        deadlineAtMs,
        (entries) => {
          for (const { version } of entries) clock.observe(version);
          goOn();
        },
        failed,
      );
    scans.verify(at, newest, deadlineAtMs, goOn, learnFromKey);
  }

  #confirmAt(
    at: Version,
    { readKeys, readVersions, ranges }: ReadSet,
    deadlineAtMs: number,
    done: Done,
    failed: Failed,
  ): void {
    let open = ranges.length + Math.min(1, readKeys.length);
    const end = (report: () => void): void => {
      const isFirst = open > 0;
      open = 0;
      if (isFirst) report();
    };
    const oneDone: Done = (stale) => (stale === null && open > 1 ? void open-- : end(() => done(stale)));
    const oneFailed: Failed = (why) => end(() => failed(why));
    if (readKeys.length > 0) {
      this.#options.reads.confirm(
        readKeys,
        readVersions,
        deadlineAtMs,
        (key) => oneDone(key === null ? null : { key }),
        oneFailed,
        at,
      );
    }
    for (const range of ranges) this.#confirmRange(range, at, deadlineAtMs, oneDone, oneFailed);
  }

  #confirmRange(range: ListedRange, atLeast: Version, deadlineAtMs: number, done: Done, failed: Failed): void {
    const read = (since: Version, timestamp: Version, isNewest: boolean): void =>
      this.#options.scans.read({
        range,
        at: timestamp,
        since,
        resume: null,
        limit: 1,
        isReverse: false,
        withValues: false,
        isNewest,
        deadlineAtMs,
        done: ({ rows, upTo }, at) =>
          rows[0].length > 0
            ? done({ key: unpackRows(rows)[0] as Key })
            : upTo >= at
              ? done(null)
              : read(upTo, at, false),
        failed: (code) =>
          code === 'history-gone' ? done({ key: null }) : failed(code === 'unavailable' ? code : 'timeout'),
      });
    read(Math.min(range.at, atLeast), atLeast, true);
  }
}
