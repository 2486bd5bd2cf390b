/** Follows a queue's settings, leases and schedules, and the cluster's time. */
import type { Row } from '../../../ranges/rows.ts';
import { wallMsOf } from '../../../wire/instants.ts';
import type { Consumer } from './consumer.ts';
import { Limiter, type Usage } from './limits.ts';
import { OverdueLeases } from './overdue-leases.ts';
import type { Place, QueueLimit, Settings } from '../rows/rows.ts';
import { Scheduler } from './scheduler.ts';
import type { StoredSchedule } from '../producer/schedules.ts';

/** The cluster's time is read at most this often. */
const readIntervalMs = 1_000;
/** A smaller difference between two readings of the time is not a step of the clocks. */
const stepMs = 500;
const noticesPerTransaction = 500;

export class Control {
  isPaused = false;
  limit: QueueLimit | undefined;
  readonly limiter: Limiter;
  /** The positions of claimed messages that were cancelled, with their leases. */
  readonly cancelled = new Map<string, string>();
  /** The version of the last cancellation that moved a message of an ordering key. */
  reorderedAt = 0;
  /** Counts the steps of the cluster's time. Each makes the timers for due times wrong. */
  clockSteps = 0;
  readonly #consumer: Consumer;
  readonly #onChange: (leaseEnded: boolean) => void;
  readonly #scheduler: Scheduler;
  readonly #leases: OverdueLeases;
  readonly liveLeases = new Set<string>();
  /** Both times of the clock at its last step, relative to the local timers. */
  #offsets = [0, 0];
  #readAtMs = -Infinity;

  /** `leaseEnded` is also true when changes may have been missed. */
  constructor(consumer: Consumer, onChange: (leaseEnded: boolean) => void) {
    this.#consumer = consumer;
    this.#onChange = onChange;
    this.limiter = new Limiter(consumer);
    this.#scheduler = new Scheduler(consumer, () => this.isPaused);
    this.#leases = new OverdueLeases(consumer);
    void consumer.loop(() => this.#follow());
  }

  /** The positions of the cancelled jobs that this lease no longer holds, or whose lease has ended. */
  spentNotices(lease: string | undefined, held: () => Iterable<Place>): string[] {
    if (this.cancelled.size === 0) return [];
    const ended = new Set<string>();
    for (const [position, holder] of this.cancelled)
      if (holder === lease || !this.liveLeases.has(holder)) ended.add(position);
    if (ended.size > 0) for (const { position } of held()) ended.delete(position);
    return [...ended].slice(0, noticesPerTransaction);
  }

  async deleteNotices(positions: readonly string[]): Promise<void> {
    const { db, keys } = this.#consumer;
    await db.transaction((tx) => positions.forEach((position) => tx.delete(keys.control('cancelled', position))));
    for (const position of positions) this.cancelled.delete(position);
  }

  async #follow(): Promise<void> {
    const { db, keys, clock } = this.#consumer;
    const list = db.list(keys.control());
    const rows = await list.toArray();
    clock.observe(list.at);
    this.isPaused = false;
    this.cancelled.clear();
    this.liveLeases.clear();
    this.#scheduler.reset();
    for (const row of rows) this.#apply(row);
    // Even without a usage row, this was the limiter's first look.
    this.limiter.observe();
    this.#noticeStep();
    this.#onChange(true);
    const watch = db.watch(keys.control(), { from: list.at, heartbeatMs: 1 });
    watch.hasLazyHeartbeats = true;
    for await (const { changes, version } of watch) {
      for (const change of changes) this.#apply(change);
      if (changes.length > 0) this.#onChange(changes.some(({ key, deleted }) => deleted && key[1] === 'lease'));
      watch.hasLazyHeartbeats = await this.#checkTime(version);
      if (this.#noticeStep()) this.#onChange(false);
    }
  }

  #apply({ key: [, kind, name], value, version }: Row): void {
    if (kind === 'lease') this.#leases.observe(name as string, version, value as number | undefined);
    if (kind === 'lease') this.liveLeases[value === undefined ? 'delete' : 'add'](name as string);
    if (kind === 'settings') {
      const { paused, limit } = (value ?? {}) as Settings;
      [this.isPaused, this.limit] = [paused === true, limit];
      this.limiter.limitChanged();
      this.#scheduler.wake();
    }
    if (kind === 'usage') this.limiter.observe(value as Usage | undefined, version);
    if (kind === 'cancelled' && value === undefined) this.cancelled.delete(name as string);
    else if (kind === 'cancelled') this.cancelled.set(name as string, value as string);
    if (kind === 'reordered') this.reorderedAt = version;
    if (kind === 'schedule') this.#scheduler.observe(name as string, value as StoredSchedule | undefined);
  }

  /** A watch can lag, so its timestamp is only a reason to ask for the time. Resolves to whether it was as expected. */
  async #checkTime(version: number): Promise<boolean> {
    const { db, keys, clock, router } = this.#consumer;
    const differences = [wallMsOf(version) - clock.nowMs, router.wallMsAt(version) - clock.reportedMs];
    if (differences.every((ms) => Math.abs(ms) <= stepMs)) return true;
    if (router.nowMs() - this.#readAtMs >= readIntervalMs) {
      this.#readAtMs = router.nowMs();
      const list = db.list(keys.control('settings'), { keysOnly: true });
      await list.toArray();
      clock.observe(list.at);
    }
    return false;
  }

  #noticeStep(): boolean {
    const { clock, router } = this.#consumer;
    const offsets = [clock.nowMs, clock.calendarMs].map((ms) => ms - router.nowMs());
    if (offsets.every((offset, i) => Math.abs(offset - (this.#offsets[i] as number)) <= stepMs)) return false;
    this.#offsets = offsets;
    this.clockSteps++;
    this.#scheduler.wake();
    return true;
  }
}
