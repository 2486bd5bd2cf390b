/** Follows a queue's settings, leases and schedules, and enqueues the jobs of schedules when they are due. */
import type { Row } from '../../ranges/rows.ts';
import { Wakeup, type Consumer } from './consumer.ts';
import { OverdueLeases } from './overdue-leases.ts';
import type { Settings } from './rows.ts';
import { calendarTime, fireSchedule, type StoredSchedule } from './schedules.ts';

export class Control {
  isPaused = false;
  readonly #consumer: Consumer;
  readonly #onChange: (leaseEnded: boolean) => void;
  /** The next occurrence of each schedule. */
  readonly #schedules = new Map<string, number>();
  readonly #scheduleChanged: Wakeup;
  readonly #leases: OverdueLeases;

  /** `leaseEnded` is also true when changes may have been missed. */
  constructor(consumer: Consumer, onChange: (leaseEnded: boolean) => void) {
    this.#consumer = consumer;
    this.#onChange = onChange;
    this.#scheduleChanged = new Wakeup(consumer);
    this.#leases = new OverdueLeases(consumer);
    void consumer.loop(() => this.#follow());
    void consumer.loop(() => this.#fireSchedules());
  }

  async #follow(): Promise<void> {
    const { db, keys, clock, signal } = this.#consumer;
    const list = db.list(keys.control());
    const rows = await list.toArray();
    clock.observe(list.at);
    this.isPaused = false;
    this.#schedules.clear();
    for (const row of rows) this.#apply(row);
    this.#onChange(true);
    for await (const { changes, version } of db.watch(keys.control(), { from: list.at, signal })) {
      if (changes.length === 0) clock.observe(version);
      for (const change of changes) this.#apply(change);
      this.#onChange(changes.some(({ key, deleted }) => deleted && key[1] === 'lease'));
    }
  }

  #apply({ key: [, kind, name], value, version }: Row): void {
    if (kind === 'lease') this.#leases.observe(name as string, version, value as number | undefined);
    if (kind === 'settings') this.isPaused = (value as Settings | undefined)?.paused === true;
    if (kind !== 'schedule') return;
    if (value === undefined) this.#schedules.delete(name as string);
    else this.#schedules.set(name as string, (value as StoredSchedule).nextAt);
    this.#scheduleChanged.notify();
  }

  async #fireSchedules(): Promise<void> {
    const { db, keys, clock } = this.#consumer;
    const due = [...this.#schedules].filter(([, nextAt]) => nextAt <= clock.calendarMs);
    const nowMs = due.length > 0 ? await calendarTime(db, keys) : 0;
    for (const [name, nextAt] of due) {
      const next = nextAt <= nowMs ? await fireSchedule(this.#consumer, name, nowMs) : nextAt;
      if (this.#schedules.get(name) === nextAt) this.#schedules.set(name, next);
    }
    const earliest = [...this.#schedules.values()].reduce((a, b) => Math.min(a, b), Infinity);
    await this.#scheduleChanged.wait(earliest - clock.calendarMs);
  }
}
