/**
 * Forwards a queue to a broker in commit order. It lists the backlog, sorts it by version, and continues with a watch. A batch is deleted
 * after the broker has accepted it. One relay of a queue is active; the others wait for its lease to end.
 */
import type { Key } from '../../../keys/keys.ts';
import { checkRange, invalid, refuseUnknown, type OperationOptions } from '../../../options.ts';
import type { Row } from '../../../ranges/rows.ts';
import { DtpError } from '../../../wire/errors.ts';
import type { Handle } from '../../../data/handle.ts';
import type { Transaction } from '../../../transaction-api.ts';
import type { ClusterClock } from '../clock.ts';
import { Consumer, Wakeup, type ErrorListener } from '../worker/consumer.ts';
import { Control } from '../worker/control.ts';
import { errorText } from '../error-text.ts';
import { Holds } from '../worker/holds.ts';
import { untilIdle } from '../worker/idle.ts';
import { Lease, leaseMsOf } from '../worker/lease.ts';
import { checkName, decodeMessage, limitOf, type Queue } from '../queue.ts';
import { advanceChain, retireId } from '../rows/remove.ts';
import { idOf, type Envelope, type Settings } from '../rows/rows.ts';
import { withHistory } from '../rows/scan.ts';
import { cleanUpMs, graceMsOf, type StopOptions, type Worker } from '../worker/work-options.ts';

export interface RelayedMessage<Message = unknown> {
  /** The id that `enqueue` returned. If the caller chose it, other messages may have it too. */
  readonly id: string;
  /** Unique to this message, and the same in every delivery. Drop repetitions by it. A relay always sets it. */
  readonly deduplicationId?: string;
  /** Present if the producer was traced. Pass the fields to the broker as headers. */
  readonly traceContext?: Readonly<Record<string, string>> | undefined;
  /** The content to publish. */
  readonly message: Message;
  /** The ordering key as text. */
  readonly orderBy: string | undefined;
  /** The ordering key as it was given, if that was a number or bigint. */
  readonly orderByValue?: number | bigint;
}

/** Must store the messages in the given order, and resolve only when the broker has accepted all of them. */
export type Publish<Message = unknown> = (
  messages: readonly RelayedMessage<Message>[],
  context: { readonly signal: AbortSignal },
) => unknown;

export interface RelayOptions {
  /** Messages per call of `publish`, at most. By default 100. */
  batchSize?: number | undefined;
  /** Another relay takes over if this one shows no sign of life for this long. By default 30,000. */
  leaseMs?: number | undefined;
  /** A call of `publish` is repeated if it takes longer. By default 30,000. */
  timeoutMs?: number | undefined;
  /** Receives the failures of `publish` and of the relay's own calls. By default they become warnings. */
  onError?: ErrorListener | undefined;
}

/** The backlog is held without bodies. */
interface Entry {
  readonly key: Key;
  readonly serial: string;
  readonly committed: number;
  readonly restored: Envelope['restored'];
  readonly dueAt: number | undefined;
  readonly runAt: number | undefined;
  readonly orderBy: string | undefined;
  readonly bytes: number;
}

const optionNames: Record<keyof RelayOptions, true> = {
  batchSize: true,
  leaseMs: true,
  timeoutMs: true,
  onError: true,
};
/** Deleting a message can take six keys of a transaction. */
const batchSizeMax = 150;
const batchBytesMax = 1_024 * 1_024;
/** A long wait is split, because the cluster's time can jump. */
const recheckMs = 60_000;

/** After this many failures of a batch, its messages are published one at a time, which shows the one at fault. */
const batchFailuresMax = 3;

/** The status shows a message that blocks the relay for this long after its last failure. */
const blockageMs = 60_000;

const blamed = new WeakMap<object, string>();

/** Records which message caused the error, for `onError`. Returns the error unchanged. */
export function blame(error: unknown, id: string): unknown {
  if (typeof error === 'object' && error !== null) blamed.set(error, id);
  return error;
}

const isPausedIn = async (tx: Transaction, { keys }: Consumer): Promise<boolean> =>
  (await tx.get<Settings | undefined>(keys.control('settings')))?.paused === true;

const withoutGaps = (envelopes: Envelope[]): Envelope[] => envelopes.filter(({ isGap }) => isGap !== true);

function entryOf({ key, value, version }: Row<Envelope>): Entry {
  const { serial, committed = version, restored, dueAt, runAt, orderBy, body } = value;
  return { key, serial, committed, restored, dueAt, runAt, orderBy, bytes: body.length };
}

/** Messages of an earlier cluster come first, whatever its clocks said. */
function byCommit(a: Entry, b: Entry): number {
  return (
    (b.restored?.[0] ?? 0) - (a.restored?.[0] ?? 0) ||
    (a.restored?.[1] ?? a.committed) - (b.restored?.[1] ?? b.committed) ||
    (a.serial < b.serial ? -1 : 1)
  );
}

function msUntilDue({ dueAt, runAt, committed }: Entry, clock: ClusterClock): number {
  if (dueAt !== undefined) return clock.msUntil(dueAt, committed);
  return runAt === undefined ? 0 : runAt - clock.calendarMs;
}

class Backlog {
  /** The new keys of messages that became the first of their ordering key. */
  readonly moved = new Map<string, Key>();
  /** The ordering keys of dead letters that workers have left. Whoever releases one makes the relay list again. */
  readonly heldKeys = new Set<unknown>();
  /** When the first postponed message may be due, by the local timers. */
  wakeAtMs = Infinity;
  hasDates = false;
  #entries: Entry[] = [];
  #next = 0;
  #postponed: Entry[] = [];
  readonly #blockedKeys = new Set<string | undefined>();

  get size(): number {
    return this.#entries.length - this.#next;
  }

  add(entries: Entry[]): void {
    this.hasDates ||= entries.some(({ runAt }) => runAt !== undefined);
    this.#entries = this.#entries.slice(this.#next).concat(entries.sort(byCommit));
    this.#next = 0;
  }

  take(count: number, clock: ClusterClock, nowMs: number): Entry[] {
    if (this.wakeAtMs <= nowMs) {
      this.#entries = this.#postponed.concat(this.#entries.slice(this.#next));
      [this.#next, this.#postponed, this.wakeAtMs] = [0, [], Infinity];
      this.#blockedKeys.clear();
    }
    const batch: Entry[] = [];
    for (let bytes = 0; this.size > 0 && batch.length < count && bytes < batchBytesMax;) {
      const entry = this.#entries[this.#next++] as Entry;
      if (this.heldKeys.has(entry.orderBy)) continue;
      const waitMs = msUntilDue(entry, clock);
      if (waitMs > 0 || this.#blockedKeys.has(entry.orderBy)) {
        this.#postponed.push(entry);
        if (waitMs > 0) this.wakeAtMs = Math.min(this.wakeAtMs, nowMs + Math.min(waitMs, recheckMs));
        if (entry.orderBy !== undefined) this.#blockedKeys.add(entry.orderBy);
      } else {
        batch.push(entry);
        bytes += entry.bytes;
      }
    }
    return batch;
  }
}

export class Relay<Message> implements Worker {
  readonly #consumer: Consumer;
  readonly #queue: Queue<Message, unknown>;
  readonly #publish: Publish<Message>;
  #batchSize: number;
  readonly #timeoutMs: number;
  readonly #wakeup: Wakeup;
  readonly #lease: Lease;
  readonly #control: Control;
  readonly #holds: Holds;
  readonly #relaying: Promise<void>;
  #stopped: Promise<void> | undefined;
  #endGrace: (() => void) | undefined;

  constructor(
    db: Handle<Transaction>,
    queue: Queue<Message, unknown>,
    publish: Publish<Message>,
    options: RelayOptions = {},
  ) {
    refuseUnknown(options, optionNames, 'the options of relay');
    if (typeof publish !== 'function') throw invalid('publish', 'a function', publish);
    this.#consumer = new Consumer(db, queue, options.onError);
    this.#queue = queue;
    this.#publish = publish;
    this.#batchSize = checkRange('batchSize', options.batchSize ?? 100, 1, batchSizeMax);
    this.#timeoutMs = limitOf('timeoutMs', options.timeoutMs ?? 30_000);
    this.#wakeup = new Wakeup(this.#consumer);
    this.#lease = new Lease(this.#consumer, leaseMsOf(options.leaseMs), () => this.#wakeup.notify());
    this.#control = new Control(this.#consumer, () => this.#wakeup.notify());
    this.#holds = new Holds(this.#consumer, () => this.#wakeup.notify());
    this.#relaying = this.#consumer.loop(
      () => this.#lead(),
      () => this.#stopped === undefined,
    );
  }

  async stop(options: StopOptions = {}): Promise<void> {
    const graceMs = graceMsOf(options);
    this.#wakeup.notify();
    const grace = new Promise<void>((resolve) => (this.#endGrace ??= resolve));
    this.#stopped ??= Promise.race([this.#relaying, grace]).then(async () => {
      await this.#consumer.waitFor(this.#lease.surrender(), cleanUpMs);
      this.#consumer.end();
    });
    void this.#consumer.sleep(graceMs).then(this.#endGrace);
    return this.#stopped;
  }

  idle(options?: OperationOptions): Promise<void> {
    return untilIdle(this.#consumer, () => false, options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #lead(): Promise<void> {
    const { db, keys } = this.#consumer;
    const lease = this.#lease.id;
    if (lease === undefined || this.#control.isPaused) return this.#wakeup.wait();
    const isLeader = await db.transaction(async (tx) => {
      if (await isPausedIn(tx, this.#consumer)) return false;
      const leader = await tx.get<string | undefined>(keys.control('relay'));
      if (leader !== undefined && (await tx.get(keys.control('lease', leader))) !== undefined) return leader === lease;
      tx.set(keys.control('relay'), lease);
      return true;
    });
    if (!isLeader) return this.#wakeup.wait();
    await this.#forward(() => this.#lease.id === lease && this.#stopped === undefined && !this.#control.isPaused);
  }

  /** Any error of the cluster ends this, and the relay starts again from a fresh list. */
  async #forward(isActive: () => boolean): Promise<void> {
    const { db, keys, router, clock } = this.#consumer;
    const backlog = new Backlog();
    const listedAt = await withHistory(db, async (at) => {
      const list = db.list<Envelope>(keys.messages(), { at });
      const listed: Entry[] = [];
      for await (const row of list) listed.push(entryOf(row));
      if ((await db.get<Settings | undefined>(keys.control('settings')))?.hasHolds === true)
        for await (const { key } of db.list(keys.held(), { at: list.at, keysOnly: true })) backlog.heldKeys.add(key[1]);
      backlog.add(listed);
      return list.at as number;
    });
    clock.observe(listedAt);
    const watch = db.watch<Envelope>(keys.messages(), { from: listedAt });
    const fetch = { isWaiting: false, failure: undefined as { error: unknown } | undefined };
    const fetchMore = async (): Promise<void> => {
      fetch.isWaiting = true;
      try {
        while (backlog.size < this.#batchSize) {
          const { done, value } = await watch.next();
          if (done === true) return;
          const added = value.changes.flatMap((row) =>
            row.deleted || row.value.committed !== undefined ? [] : [entryOf(row)],
          );
          if (added.length === 0) continue;
          clock.observeCommit(value.version);
          backlog.add(added);
          this.#wakeup.notify();
        }
      } catch (error) {
        fetch.failure = { error };
      }
      fetch.isWaiting = false;
      this.#wakeup.notify();
    };
    let { clockSteps } = this.#control;
    try {
      while (isActive()) {
        if (fetch.failure !== undefined) throw fetch.failure.error;
        if (backlog.hasDates) await clock.confirm(db, keys);
        if (clockSteps !== this.#control.clockSteps) [clockSteps, backlog.wakeAtMs] = [this.#control.clockSteps, 0];
        const batch = backlog.take(this.#batchSize, clock, router.nowMs());
        if (!fetch.isWaiting && backlog.size < this.#batchSize) void fetchMore();
        // A message may be waiting behind one that was cancelled.
        if (backlog.size + batch.length === 0 && this.#control.reorderedAt > listedAt) return;
        if (batch.length === 0) await this.#wakeup.wait(backlog.wakeAtMs - router.nowMs());
        else if (!(await this.#forwardBatch(batch, backlog, isActive))) return;
      }
    } finally {
      await watch.close();
    }
  }

  /** Resolves to false if the relay must stop, or start again from a fresh list. */
  async #forwardBatch(batch: readonly Entry[], backlog: Backlog, isActive: () => boolean): Promise<boolean> {
    const { moved } = backlog;
    const { db, keys, router } = this.#consumer;
    const messageKeys = batch.map(({ serial, key }) => moved.get(serial) ?? key);
    // A cancelled message is left out. If it had an ordering key, others may have moved, and the result is undefined.
    const read = async (tx: Transaction): Promise<Map<Key, Envelope> | undefined> => {
      const present = new Map<Key, Envelope>();
      for (const [i, envelope] of (await tx.getMany<Envelope | undefined>(messageKeys)).entries()) {
        const { serial, orderBy } = batch[i] as Entry;
        if (envelope?.serial === serial) present.set(messageKeys[i] as Key, envelope);
        else if (orderBy !== undefined) return undefined;
      }
      return present;
    };
    // The watch of the settings can lag behind a pause.
    const [found, isPaused] = await db.transaction((tx) => Promise.all([read(tx), isPausedIn(tx, this.#consumer)]));
    if (isPaused || found === undefined) return false;
    if (found.size < batch.length) {
      const left = batch.filter((_entry, i) => found.has(messageKeys[i] as Key));
      return left.length === 0 || this.#forwardBatch(left, backlog, isActive);
    }
    const envelopes = [...found.values()];
    const isUnchanged = async (): Promise<boolean> =>
      withoutGaps([...((await db.transaction(read))?.values() ?? [])]).length === withoutGaps(envelopes).length;
    await this.#holds.check(envelopes);
    // Later messages wait behind a held one, to keep the commit order.
    const free = envelopes.findIndex((envelope) => this.#holds.isHeld(envelope));
    if (free > 0) {
      const goesOn = await this.#forwardBatch(batch.slice(0, free), backlog, isActive);
      return goesOn && this.#forwardBatch(batch.slice(free), backlog, isActive);
    }
    while (envelopes.some((envelope) => this.#holds.isHeld(envelope))) {
      if (!isActive() || this.#consumer.hasEnded) return false;
      await this.#wakeup.wait();
      if (!(await isUnchanged())) return false;
    }
    if (!(await this.#publishAll(withoutGaps(envelopes), isActive, isUnchanged))) return false;
    const promoted = await db
      .transaction(async (tx) => {
        const present = await read(tx);
        if (present === undefined) return undefined;
        const counts = new Map<string, number>();
        for (const [key, envelope] of present) {
          tx.delete(key);
          retireId(tx, keys, envelope);
          if (envelope.orderBy !== undefined) counts.set(envelope.orderBy, (counts.get(envelope.orderBy) ?? 0) + 1);
        }
        return Promise.all([...counts].map(([orderBy, count]) => advanceChain(tx, router, keys, orderBy, count, 0)));
      })
      .catch((error: unknown) => {
        // Each deletion can move a large message, so the batch's own size does not bound the transaction's.
        if (error instanceof DtpError && error.code === 'transaction-too-large')
          this.#batchSize = Math.ceil(batch.length / 2);
        throw error;
      });
    if (promoted === undefined) return false;
    for (const { serial } of batch) moved.delete(serial);
    for (const next of promoted) if (next !== undefined) moved.set(next.serial, next.key);
    return true;
  }

  /** Resolves to false if the relay became inactive first, or a message was skipped or cancelled meanwhile. */
  async #publishAll(
    envelopes: readonly Envelope[],
    isActive: () => boolean,
    isUnchanged: () => Promise<boolean>,
  ): Promise<boolean> {
    const consumer = this.#consumer;
    const { db, keys } = consumer;
    let accepted = 0;
    let isBlocked = false;
    for (let failures = 0; accepted < envelopes.length && isActive() && !consumer.hasEnded;) {
      const some = failures < batchFailuresMax ? envelopes : envelopes.slice(accepted, accepted + 1);
      try {
        await this.#publishInTime(some.map((envelope) => this.#messageOf(envelope)));
        accepted += some.length;
      } catch (error) {
        const id = some.length === 1 ? idOf(some[0] as Envelope) : blamed.get(error as object);
        if (!consumer.hasEnded) consumer.report(error, id);
        if (id !== undefined && failures >= batchFailuresMax) {
          isBlocked = true;
          await db.set(keys.control('blocked'), { id, error: errorText(error) }, { expireInMs: blockageMs });
        }
        await consumer.backOff(failures++);
        if (!(await isUnchanged())) break;
      }
    }
    if (isBlocked) await db.delete(keys.control('blocked'));
    return accepted === envelopes.length;
  }

  #messageOf(envelope: Envelope): RelayedMessage<Message> {
    const { serial, trace, body, orderBy, orderByValue } = envelope;
    const id = idOf(envelope);
    try {
      return {
        // A producer can write any row of its queue, and a broker's client may take a list for several arguments.
        id: checkName('id', id, 512),
        deduplicationId: id === serial ? serial : (envelope.origin ?? serial),
        ...(trace && { traceContext: trace }),
        message: decodeMessage(this.#queue, id, body),
        orderBy,
        ...(orderByValue !== undefined && { orderByValue }),
      };
    } catch (error) {
      throw blame(error, id);
    }
  }

  async #publishInTime(messages: readonly RelayedMessage<Message>[]): Promise<void> {
    const controller = new AbortController();
    const timer = this.#consumer.timer(this.#timeoutMs);
    try {
      const publish = (): unknown => this.#publish(messages, { signal: controller.signal });
      const published = Promise.resolve(this.#consumer.inOwnContext(publish)).then(() => true);
      if ((await Promise.race([published, timer.elapsed])) === true) return;
      controller.abort(
        this.#consumer.hasEnded
          ? new DtpError('cancelled', 'The relay was stopped.')
          : new DtpError('deadline-exceeded', `The broker did not accept a batch within ${this.#timeoutMs} ms.`),
      );
      throw controller.signal.reason;
    } finally {
      timer.wake();
    }
  }
}
