/** Follows a queue's settings, leases and schedules, and the cluster's time. */
import type { Row } from '../../ranges/rows.ts';
import { wallMsOf } from '../../wire/instants.ts';
import type { Consumer } from './consumer.ts';
import { OverdueLeases } from './overdue-leases.ts';
import type { Settings } from './rows.ts';
import { Scheduler } from './scheduler.ts';
import type { StoredSchedule } from './schedules.ts';

/** Nodes answer an idle watch this often anyway. */
const heartbeatMs = 1_000;
/** A smaller difference between two readings of the time is not a step of the clocks. */
const stepMs = 500;

export class Control {
  isPaused = false;
  /** Counts the steps of the cluster's time. Each makes the timers for due times wrong. */
  clockSteps = 0;
  readonly #consumer: Consumer;
  readonly #onChange: (leaseEnded: boolean) => void;
  readonly #scheduler: Scheduler;
  readonly #leases: OverdueLeases;
  /** Both times of the clock at its last step, relative to the local timers. */
  #offsets = [0, 0];
  #readAtMs = -Infinity;

  /** `leaseEnded` is also true when changes may have been missed. */
  constructor(consumer: Consumer, onChange: (leaseEnded: boolean) => void) {
    this.#consumer = consumer;
    this.#onChange = onChange;
    this.#scheduler = new Scheduler(consumer);
    this.#leases = new OverdueLeases(consumer);
    void consumer.loop(() => this.#follow());
  }

  async #follow(): Promise<void> {
    const { db, keys, clock } = this.#consumer;
    const list = db.list(keys.control());
    const rows = await list.toArray();
    clock.observe(list.at);
    this.isPaused = false;
    this.#scheduler.reset();
    for (const row of rows) this.#apply(row);
    this.#noticeStep();
    this.#onChange(true);
    for await (const { changes, version } of db.watch(keys.control(), { from: list.at, heartbeatMs })) {
      for (const change of changes) this.#apply(change);
      if (changes.length > 0) this.#onChange(changes.some(({ key, deleted }) => deleted && key[1] === 'lease'));
      await this.#checkTime(version);
      if (this.#noticeStep()) this.#onChange(false);
    }
  }

  #apply({ key: [, kind, name], value, version }: Row): void {
    if (kind === 'lease') this.#leases.observe(name as string, version, value as number | undefined);
    if (kind === 'settings') this.isPaused = (value as Settings | undefined)?.paused === true;
    if (kind === 'schedule') this.#scheduler.observe(name as string, value as StoredSchedule | undefined);
  }

  /** A watch can lag, so its timestamp is only a reason to ask for the time. */
  async #checkTime(version: number): Promise<void> {
    const { db, keys, clock, router } = this.#consumer;
    const differences = [wallMsOf(version) - clock.nowMs, router.wallMsAt(version) - clock.reportedMs];
    if (differences.some((ms) => Math.abs(ms) > stepMs) && router.nowMs() - this.#readAtMs >= heartbeatMs) {
      this.#readAtMs = router.nowMs();
      const list = db.list(keys.control('settings'), { keysOnly: true });
      await list.toArray();
      clock.observe(list.at);
    }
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
