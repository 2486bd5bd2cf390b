/** Follows a queue's settings, leases and schedules, and the cluster's time. */
import type { Row } from '../../../ranges/rows.ts';
import { wallMsOf } from '../../../wire/instants.ts';
import { Wakeup, type Consumer } from './consumer.ts';
import { Limiter, type Usage } from './limits.ts';
import { OverdueLeases } from './overdue-leases.ts';
import { isInGeneralPause } from '../rows/general-pause.ts';
import type { Place, QueueLimit, Settings } from '../rows/rows.ts';
import { Scheduler } from './scheduler.ts';
import type { StoredSchedule } from '../producer/schedules.ts';

/** The cluster's time is read at most this often. */
const readIntervalMs = 1_000;
/** A smaller difference between two readings of the time is not a step of the clocks. */
const stepMs = 500;
const noticesPerTransaction = 500;
/**
 * Every worker sees every renewal of a lease, so the requests would grow with the square of the workers. Among many, an idle
 * worker therefore pauses between requests, and fetches the renewals in bulk. Among few, that would cost more, because the node
 * shares one scan between the requests that wait.
 */
const crowd = { leasesMin: 40, pauseMsMax: 800, shareOfLease: 1 / 10 } as const;

export class Control {
  isPaused = false;
  hasRounds = false;
  hasHolds = false;
  #isInGeneralPause = false;
  limit: QueueLimit | undefined;
  /** The highest priority that the queue has ever had. */
  priorityMax = 0;
  readonly limiter: Limiter;
  /** The positions of claimed messages that were cancelled, with their leases. */
  readonly cancelled = new Map<string, string>();
  /** The version of the last cancellation that moved a message of an ordering key. */
  reorderedAt = 0;
  /** Counts the steps of the cluster's time. Each makes the timers for due times wrong. */
  clockSteps = 0;
  readonly #consumer: Consumer;
  readonly #onChange: (leaseEnded: boolean) => void;
  readonly #isIdle: () => boolean;
  readonly #pause: Wakeup;
  readonly #scheduler: Scheduler;
  readonly #leases: OverdueLeases;
  readonly liveLeases = new Set<string>();
  /** Both times of the clock at its last step, relative to the local timers. */
  #offsets = [0, 0];
  #readAtMs = -Infinity;
  /** The timeline in which `liveLeases` were seen. */
  #line: string | null = null;

  /** `leaseEnded` is also true when changes may have been missed. */
  constructor(consumer: Consumer, onChange: (leaseEnded: boolean) => void, isIdle = (): boolean => false) {
    this.#consumer = consumer;
    this.#isIdle = isIdle;
    this.#pause = new Wakeup(consumer);
    this.#onChange = onChange;
    this.limiter = new Limiter(consumer);
    this.#scheduler = new Scheduler(consumer, () => (this.#isInGeneralPause ? 'general' : this.isPaused));
    this.#leases = new OverdueLeases(consumer);
    void consumer.loop(() => this.#follow());
  }

  /** A worker that takes jobs has to see cancellations and settings at once. */
  endPause(): void {
    this.#pause.notify();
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
    // A restore of another node can leave these leases with claims that their workers cannot finish, or no longer know.
    if (list.line !== this.#line) for (const id of this.liveLeases) await db.delete(keys.control('lease', id));
    this.#line = list.line;
    this.isPaused = this.#isInGeneralPause = false;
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
    let pauseMs = 0;
    for await (const { changes, version } of watch) {
      for (const change of changes) this.#apply(change);
      if (changes.length > 0) this.#onChange(changes.some(({ key, deleted }) => deleted && key[1] === 'lease'));
      // Older batches, and a heartbeat that was fetched before the pause, would look like a step of the clocks.
      const isOld = !watch.isDrained || (pauseMs > 0 && changes.length === 0);
      pauseMs = 0;
      if (isOld) continue;
      watch.hasLazyHeartbeats = await this.#checkTime(version);
      if (this.#noticeStep()) this.#onChange(false);
      pauseMs = this.#pauseMsAfter(changes.at(-1));
      if (pauseMs > 0) await this.#pause.wait(pauseMs);
    }
  }

  #pauseMsAfter(change: Row | undefined): number {
    const leaseMs = change?.key[1] === 'lease' ? (change.value as number | undefined) : undefined;
    if (leaseMs === undefined || this.liveLeases.size < crowd.leasesMin || !this.#isIdle()) return 0;
    return Math.min(crowd.pauseMsMax, crowd.shareOfLease * leaseMs);
  }

  #apply({ key: [, kind, name], value, version }: Row): void {
    if (kind === 'lease') this.#leases.observe(name as string, version, value as number | undefined);
    if (kind === 'lease') this.liveLeases[value === undefined ? 'delete' : 'add'](name as string);
    if (kind === 'settings') {
      const { paused, limit, hasRounds = false, hasHolds = false, priorities = [] } = (value ?? {}) as Settings;
      this.hasRounds = hasRounds;
      this.hasHolds = hasHolds;
      this.priorityMax = Math.max(0, ...priorities);
      [this.isPaused, this.limit] = [paused === true, limit];
      this.#isInGeneralPause = isInGeneralPause(value as Settings | undefined);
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
