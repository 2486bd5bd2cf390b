/**
 * Notifies waiting nodes when this replica applies a commit in a range. This only lowers the latency of watches;
 * correctness does not depend on it.
 */
import { contains, type KeyRange } from '../../client/wire/placement/key-range.ts';
import { gapOfSpace } from '../../client/wire/placement/space-range.ts';
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Heard, Listen } from '../../client/wire/messages/range-messages.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { Outbox } from '../membership/outbox.ts';
import { newestIn } from '../store/history/pages.ts';
import type { Note } from '../store/history/note.ts';
import type { Store } from '../store/store.ts';
import { firstWhere } from '../../client/wire/first-where.ts';
import type { TurnBudget } from './turn-budget.ts';
import { waiting } from '../store/reading/cold-reads.ts';

export interface ListenersOptions {
  readonly store: Pick<Store, 'past' | 'versions'>;
  readonly turnBudget: Pick<TurnBudget, 'run'>;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly during: (work: () => void) => void;
  readonly defer: (action: () => void) => void;
}

interface Listener extends KeyRange {
  readonly node: string;
  readonly request: number;
  readonly since: Version;
  readonly sinceMs: number;
  readonly untilMs: number;
  /** The replica's count of changes when it began. */
  readonly changesBefore: number;
  readonly wantsHints: boolean;
}

/** With more new values than this, the listener gets no hints. */
const hintsMax = 8;
const checkIntervalMs = 500;
/**
 * The next scan has to pass the changes of other ranges. A long wait ends before they are so many that they delay it, or
 * so large that they push its starting point out of the history.
 */
const backlog = { changesMax: 5_000, waitMsMin: 1_000 } as const;

export class Listeners {
  readonly #options: ListenersOptions;
  #listeners: Listener[] = [];
  /** The changes of this event-loop iteration. */
  readonly #changes: Note[] = [];
  #changeCount = 0;
  #checkedAtMs = 0;

  constructor(options: ListenersOptions) {
    const { store, defer, during } = options;
    this.#options = options;
    store.past.onChange = (change) => {
      this.#changeCount++;
      if (this.#listeners.length > 0 && this.#changes.push(change) === 1) defer(() => during(() => this.#wake()));
    };
  }

  onListen(node: string, message: Listen): void {
    const [, request, waitMs, from, to, first, end, since] = message;
    const wantsHints = namesOf(message)['wantsHints'] === true;
    const { store, turnBudget, nowMs } = this.#options;
    const sinceMs = nowMs();
    const changesBefore = this.#changeCount;
    const untilMs = sinceMs + waitMs;
    const gap = namesOf(message)['wholeSpace'] === true ? gapOfSpace({ from, to }) : undefined;
    const listener = { node, request, from, to, first, end, gap, since, sinceMs, untilMs, changesBefore, wantsHints };
    const look = (): void => {
      const newest = store.versions.cold.read(
        () => newestIn(store, listener, since),
        () => turnBudget.run(look),
      );
      if (newest !== waiting && !this.#notifies(listener, newest)) this.#listeners.push(listener);
    };
    turnBudget.run(look);
  }

  tick(): void {
    const now = this.#options.nowMs();
    if (now - this.#checkedAtMs < checkIntervalMs) return;
    this.#checkedAtMs = now;
    if (this.#listeners.length === 0) return;
    const { latest, endangeredUpTo } = this.#options.store.past.history;
    this.#listeners = this.#listeners.filter((listener) => {
      const { since, sinceMs, untilMs, changesBefore } = listener;
      // The other node ends its wait at one of its own checks.
      if (now >= untilMs + checkIntervalMs) return false;
      if (now - sinceMs < backlog.waitMsMin || now >= untilMs) return true;
      const isBehind = this.#changeCount - changesBefore > backlog.changesMax || since < endangeredUpTo;
      return !isBehind || !this.#notifies(listener, latest);
    });
  }

  /** A new incarnation of the peer may reuse the request numbers. */
  peerDown(peer: string): void {
    this.#listeners = this.#listeners.filter(({ node }) => node !== peer);
  }

  #wake(): void {
    const changes = this.#changes.splice(0).sort((a, b) => (a.key < b.key ? -1 : 1));
    const placeOf = (bound: string): number => firstWhere(changes.length, (at) => (changes[at] as Note).key >= bound);
    this.#listeners = this.#listeners.filter((listener) => {
      let newest = 0;
      const hints: Key[] = [];
      for (let at = placeOf(listener.from); at < changes.length; at++) {
        const { key, partition, version, value } = changes[at] as Note;
        if (key >= listener.to) break;
        if (!contains(listener, key, partition)) continue;
        newest = Math.max(newest, version);
        if (listener.wantsHints && value && version > listener.since) hints.push(key);
      }
      return !this.#notifies(listener, newest, hints.length > hintsMax ? [] : hints);
    });
  }

  #notifies({ node, request, since }: Listener, newest: Version, hints: readonly Key[] = []): boolean {
    const heard: Heard = [Tag.heard, request, newest];
    if (newest > since) this.#options.outbox.send(node, hints.length > 0 ? addNames(heard, { hints }) : heard);
    return newest > since;
  }
}
