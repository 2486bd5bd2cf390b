/** A replica's side of a local read: rows of its own copy, and the timestamps at which they are correct. It never waits for a lock. */
import { isIndexKey } from '../../../client/formats/space-record.ts';
import { limits } from '../../../client/wire/limits.ts';
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { packRows, RowReader, type PackedRows, type Rows } from '../../../client/wire/messages/packed-rows.ts';
import { NEWEST, RangeFlag, type LocalRows, type ReadLocal } from '../../../client/wire/messages/range-messages.ts';
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import { rangeOf } from '../../../client/wire/placement/space-range.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Page } from '../../store/history/page.ts';
import { bytesOfRow, readPage } from '../../store/history/pages.ts';
import type { Store } from '../../store/store.ts';
import type { MalformedKeys } from '../malformed-keys.ts';
import type { TurnBudget } from '../turn-budget.ts';
import type { Freshness } from './freshness.ts';
import { waiting } from '../../store/reading/cold-reads.ts';

export interface LocalAnswersOptions {
  readonly topology: Pick<Topology, 'epoch'>;
  readonly store: Store;
  readonly freshness: Pick<Freshness, 'want' | 'spanOf'>;
  readonly turnBudget: Pick<TurnBudget, 'run'>;
  readonly malformedKeys: Pick<MalformedKeys, 'omitFrom'>;
  readonly outbox: Outbox;
  readonly pageRowsMax: number;
}

export class LocalAnswers {
  readonly #options: LocalAnswersOptions;
  readonly #sessionsEnded = new Map<string, number>();

  constructor(options: LocalAnswersOptions) {
    this.#options = options;
  }

  onReadLocal(requester: string, message: ReadLocal): void {
    const {
      freshness,
      turnBudget,
      outbox,
      store: { cold },
    } = this.#options;
    const { request, staleMs, keys, from } = fieldsOf(message);
    freshness.want(staleMs, isIndexKey(from));
    const session = this.#sessionsEnded.get(requester);
    const inTurn = (): void => turnBudget.run(respond, keys.length);
    const respond = (): void => {
      if (this.#sessionsEnded.get(requester) !== session) return;
      const answer = cold.isFull ? null : cold.read(() => this.#answer(message), inTurn, { byKey: keys.length > 0 });
      if (answer !== waiting) outbox.send(requester, answer ?? [Tag.noLocalRows, request]);
    };
    inTurn();
  }

  /** A new incarnation of the peer may reuse the request numbers. */
  peerDown(peer: string): void {
    this.#sessionsEnded.set(peer, (this.#sessionsEnded.get(peer) ?? 0) + 1);
  }

  #answer(message: ReadLocal): LocalRows | null {
    const { topology, freshness } = this.#options;
    const { request, epoch, partitions, staleMs, at: wantedAt, keys, from } = fieldsOf(message);
    const bound = wantedAt === NEWEST ? staleMs : null;
    const span = epoch === topology.epoch ? freshness.spanOf(partitions, bound, isIndexKey(from)) : null;
    if (span === null) return null;
    const at = wantedAt === NEWEST ? span.preferred : wantedAt;
    if (at < span.least || at > span.most) return null;
    const page = keys.length > 0 ? this.#readKeys(keys, at) : this.#readRange(message, at);
    const least = Math.max(span.least, freshness.spanOf(partitions, null)?.least ?? Infinity);
    if (page === null || least > at) return null;
    let changedAt = page.omittedUpTo ?? 0;
    for (const row = new RowReader(page.rows); row.hasRow; row.advance()) changedAt = Math.max(changedAt, row.version);
    return [Tag.localRows, request, at, least, Math.min(at, changedAt), page.rows, page.next];
  }

  /** Null if the values do not fit in one answer. */
  #readKeys(keys: readonly Key[], at: Version): Page<PackedRows> | null {
    const { cold, past } = this.#options.store;
    const rows: Rows = [];
    let bytes = 0;
    for (const key of keys) {
      const entry = cold.orSkip(() => past.history.entryAt(key, at));
      if (entry === undefined) continue;
      if ((bytes += bytesOfRow(key, entry.value)) > limits.answerBytesTarget) return null;
      rows.push(key, entry.version, entry.value);
    }
    return { rows: packRows(rows), upTo: at, next: null };
  }

  #readRange(message: ReadLocal, at: Version): Page<PackedRows> {
    const { store, malformedKeys, pageRowsMax } = this.#options;
    const { from, to, first, end, partitions, limit, flags } = fieldsOf(message);
    const asked = new Set(partitions);
    const isAsked = (partition: number): boolean => asked.has(partition);
    const wanted = {
      range: rangeOf({ from, to, first, end }, (flags & RangeFlag.wholeSpace) !== 0),
      at,
      since: null,
      resume: null,
      limit,
      skippedMax: pageRowsMax,
      tombstonesOf: [],
      isReverse: (flags & RangeFlag.reverse) !== 0,
      withValues: (flags & RangeFlag.keysOnly) === 0,
    };
    return store.past.families.page(wanted, isAsked, (each) => malformedKeys.omitFrom(readPage(store, each, isAsked)));
  }
}
