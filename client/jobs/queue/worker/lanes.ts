/**
 * A worker's knowledge of where free messages are. It is only a hint: a claim checks it.
 *
 * A watch reports new messages. It also reports every deletion, which is costly for a worker that has a backlog anyway. Such a worker
 * closes the watch and probes the lanes instead, until they have no new work. One unavailable lane stalls the watch of all,
 * so the worker then probes as well.
 */
import { wallMsOf } from '../../../wire/instants.ts';
import { Wakeup, type Consumer } from './consumer.ts';
import { LaneSearch, readHead } from './lane-search.ts';
import { kindOf, lanesOf, lowest, placeOf, positionAt, timeOf } from '../rows/rows.ts';
import type { LaneHead, LaneName, Place, Settings } from '../rows/rows.ts';
import { withHistory } from '../rows/scan.ts';

export interface Lane extends LaneName {
  /** The first free message, as last seen. */
  next?: string | undefined;
  /** The search must start here if the lane's floor is higher: a slow commit or clock can put a message below the floor. */
  from?: string | undefined;
  /** All free messages, if there are few and the watch has reported each. A claim then needs no list. */
  reported?: readonly string[] | undefined;
  /** The first message that was left because it must run apart from another one. */
  skipped?: string | undefined;
  /** When a delay may have passed although the cluster's time stands still, by the local timers. */
  checkAtMs?: number | undefined;
  /** The worker's last unfinished claim or release in this lane. It never rejects. */
  task?: Promise<void> | undefined;
  /** Whether that task has run out of time although the cluster answers. */
  isBlocked?: boolean;
  /** The claims that have failed since the last success. */
  failures?: number;
  /** A claim has failed, and the lane has not answered a read since. */
  isSuspended?: boolean;
}

const watchedChangesPerSecondMax = 500;
const reportedMax = 8;
const probeIntervalMs = 250;
/** A probe looks back this far, below the floors, for messages whose commits overtook each other. */
const probeOverlapMs = 2_000;
/** Nodes answer a watch every second, unless it rests. One that has not advanced for this long has stalled. */
const stalledMs = 2_000;
const pollIntervalMs = 500;
const sweepIntervalMs = 500;
/** The pause after a sweep is at least this many times its duration, because nodes of 0.3.0 visit every tombstone. */
const sweepRestFactor = 10;

export class Lanes {
  readonly #consumer: Consumer;
  readonly #onFound: () => void;
  readonly #lanes = new Map<string, Lane>();
  readonly #ranDry: Wakeup;
  readonly #sweepWanted: Wakeup;
  readonly #maySweep: Wakeup;
  readonly #searches: Record<'floor' | 'start', LaneSearch>;
  /** Undefined while the worker has closed it because of a backlog. */
  #currentWatch: { readonly cursor: string | undefined; readonly isResting: boolean } | undefined;
  #isWatching = true;
  /** The cluster's time up to which the watch or a probe has seen new messages. */
  #coveredUntilMs = Infinity;
  #dryAtMs = 0;
  #probedAtMs = -Infinity;
  /** The highest position that a probe has found in a lane without delays. */
  #newestFound = '';

  constructor(consumer: Consumer, onFound: () => void) {
    this.#consumer = consumer;
    this.#onFound = onFound;
    this.#ranDry = new Wakeup(consumer);
    this.#sweepWanted = new Wakeup(consumer);
    this.#maySweep = new Wakeup(consumer);
    const noteAll = (places: readonly Place[]): void => {
      for (const place of places) {
        this.note(place);
        if (kindOf(place.lane) === 'immediate' && place.position > this.#newestFound)
          this.#newestFound = place.position;
      }
      if (places.length > 0) onFound();
    };
    this.#searches = { floor: new LaneSearch(consumer, noteAll), start: new LaneSearch(consumer, noteAll) };
    void consumer.loop(() => this.#watch());
    void consumer.loop(() => this.#pollIfStalled());
    void consumer.loop(() => this.#sweep());
  }

  note(place: Place, isReported = false): void {
    const lane = this.laneOf(place);
    const others = lane.next === undefined ? [] : lane.reported;
    const knowsAll =
      isReported && kindOf(lane.lane) === 'immediate' && others !== undefined && others.length < reportedMax;
    lane.reported = knowsAll ? [...new Set([...others, place.position])].sort() : undefined;
    lane.next = lowest(lane.next, place.position);
    lane.from = lowest(lane.from, place.position);
    const { router, clock } = this.#consumer;
    if (kindOf(lane.lane) === 'delayed')
      lane.checkAtMs = Math.min(lane.checkAtMs ?? Infinity, router.nowMs() + timeOf(place.position) - clock.nowMs);
  }

  /** Keeps claims out of the lane until it can be read. Its messages soon are the oldest, so it would be chosen every time. */
  async suspend(lane: Lane): Promise<void> {
    if (lane.isSuspended === true) return;
    const { db, keys } = this.#consumer;
    lane.isSuspended = true;
    await this.#consumer.persist(async () => {
      const { floor } = await readHead(this.#consumer, lane);
      const range = { prefix: keys.lane(lane), start: keys.message(lane, lowest(lane.from, floor)) };
      await withHistory(db, (at) => db.list(range, { at, keysOnly: true, limit: 1_000 }).toArray());
    });
    lane.isSuspended = false;
    this.#onFound();
  }

  revisitSkipped(): void {
    for (const lane of this.#lanes.values()) {
      if (lane.skipped !== undefined) this.note({ ...lane, position: lane.skipped });
      lane.skipped = undefined;
    }
  }

  get busy(): Lane[] {
    return [...this.#lanes.values()].filter(({ task }) => task !== undefined);
  }

  /** Whether `refresh` must precede `choose`. */
  get isStale(): boolean {
    return !this.#isWatching && this.#consumer.router.nowMs() - this.#probedAtMs > probeIntervalMs;
  }

  refresh(): Promise<void> {
    return this.#probe('floor');
  }

  /** The lane with the oldest due message of the highest priority. `spread` picks any lane of that priority instead. */
  choose(spread: boolean, priorityMin: number): Lane | undefined {
    const { router } = this.#consumer;
    const due = this.#available(priorityMin)
      .filter((lane) => this.#msUntilDue(lane) <= 0)
      .sort((a, b) => b.priority - a.priority || ((a.next as string) < (b.next as string) ? -1 : 1));
    // With a minimum, another claim is under way, and its lane may have more.
    if (due.length === 0 && priorityMin === -Infinity) {
      this.#dryAtMs = router.nowMs();
      this.#ranDry.notify();
      if (this.#probedAtMs > -Infinity) this.#maySweep.notify();
    }
    const equals = spread ? due.filter(({ priority }) => priority === due[0]?.priority).length : 0;
    return due[equals > 1 ? Math.floor(this.#consumer.random() * equals) : 0];
  }

  msUntilDue(priorityMin: number): number {
    return Math.min(...this.#available(priorityMin).map((lane) => this.#msUntilDue(lane)));
  }

  #available(priorityMin: number): Lane[] {
    return [...this.#lanes.values()].filter(
      ({ priority, task, isSuspended }) => priority >= priorityMin && task === undefined && isSuspended !== true,
    );
  }

  #msUntilDue({ lane, next, checkAtMs = Infinity }: Lane): number {
    const { router, clock } = this.#consumer;
    if (next === undefined) return Infinity;
    if (kindOf(lane) === 'immediate') return 0;
    if (kindOf(lane) === 'dated') return timeOf(next) - clock.calendarMs;
    return Math.min(timeOf(next) - clock.nowMs, checkAtMs - router.nowMs());
  }

  laneOf({ priority, lane }: LaneName): Lane {
    const name = `${priority} ${lane}`;
    if (!this.#lanes.has(name)) this.#lanes.set(name, { priority, lane });
    return this.#lanes.get(name) as Lane;
  }

  async #watch(): Promise<void> {
    const { db, keys, router, signal } = this.#consumer;
    const watch = db.watch(keys.messages('lanes'), { keysOnly: true, signal });
    watch.acceptsVoidDeletions = true;
    this.#currentWatch = watch;
    await watch.ready;
    this.#isWatching = true;
    await this.#probe('floor');
    this.#sweepWanted.notify();
    // The change that follows a hint must not cause a second claim.
    let hinted = new Set<string>();
    const nameOf = ({ priority, lane, position }: Place): string => `${priority} ${lane} ${position}`;
    watch.onHints = (written) => {
      const places = written.map(placeOf);
      hinted = new Set(places.map(nameOf));
      for (const place of places) this.note(place, true);
      this.#onFound();
    };
    let watchedUntil = 0;
    let busy = { sinceMs: router.nowMs(), changes: 0 };
    for await (const { changes, version } of watch) {
      watchedUntil = version;
      const added = changes.filter(({ deleted }) => !deleted);
      for (const place of added.map(({ key }) => placeOf(key)))
        if (!hinted.delete(nameOf(place))) this.note(place, true);
      if (added.length > 0) this.#onFound();
      if (router.nowMs() - busy.sinceMs > 1_000 || this.#dryAtMs > busy.sinceMs)
        busy = { sinceMs: router.nowMs(), changes: 0 };
      else busy.changes += changes.length;
      if (busy.changes > watchedChangesPerSecondMax) break;
    }
    this.#isWatching = false;
    this.#currentWatch = undefined;
    this.#coveredUntilMs = Math.min(this.#consumer.clock.nowMs, wallMsOf(watchedUntil));
    this.#sweepWanted.notify();
    this.#onFound();
    await this.#probeWhileBusy();
  }

  /**
   * The workers of a busy queue often run out of known messages, and a watch would send each of them every change. Only a
   * newer message continues the probing, because one that cannot be claimed is found again and again.
   */
  async #probeWhileBusy(): Promise<void> {
    const consumer = this.#consumer;
    let newestBefore: string;
    // A position from a clock that was far ahead must not count for ever.
    this.#newestFound = '';
    do {
      const sinceMs = consumer.router.nowMs();
      while (this.#dryAtMs < sinceMs && !consumer.hasEnded) await this.#ranDry.wait();
      if (consumer.hasEnded) return;
      newestBefore = this.#newestFound;
      await this.#probe('floor');
    } while (this.#newestFound > newestBefore);
  }

  async #pollIfStalled(): Promise<void> {
    const cursor = this.#currentWatch?.cursor;
    await this.#consumer.sleep(stalledMs);
    while (
      this.#currentWatch?.isResting === false &&
      this.#currentWatch.cursor === cursor &&
      !this.#consumer.hasEnded
    ) {
      await this.#probe('floor');
      this.#sweepWanted.notify();
      await this.#consumer.sleep(pollIntervalMs);
    }
  }

  /** Finds the messages below the floors that neither the watch nor a probe has seen. */
  async #sweep(): Promise<void> {
    const { router } = this.#consumer;
    if (this.#isWatching) await this.#sweepWanted.wait();
    await this.#maySweep.wait(sweepIntervalMs);
    const startMs = router.nowMs();
    await this.#consumer.persist(() => this.#probe('start'));
    await this.#consumer.sleep(Math.max(sweepIntervalMs, sweepRestFactor * (router.nowMs() - startMs)));
  }

  async #probe(from: 'floor' | 'start'): Promise<void> {
    const { db, keys, router, signal } = this.#consumer;
    const clusterMs = this.#consumer.clock.nowMs;
    const recent = positionAt(Math.min(this.#coveredUntilMs, clusterMs) - probeOverlapMs);
    const probeLane = async (name: LaneName, { floor, claims }: LaneHead): Promise<Place[]> => {
      // A claim in this lane is still to come, and will pass all recent messages.
      if (from === 'floor' && floor < recent && this.laneOf(name).next !== undefined) return [];
      if (from === 'start' && floor === '') return [];
      const claimed = new Set(Object.values(claims).flat());
      const start = from === 'floor' ? lowest(recent, floor) : '';
      const pageSize = Math.min(1_000, 1 + [...claimed].filter((position) => position >= start).length);
      const selector = { prefix: keys.lane(name), start: keys.message(name, start) };
      return withHistory(db, async (at) => {
        const list = db.list(selector, { at, keysOnly: true, pageSize, signal });
        for await (const { key } of list) if (!claimed.has(key[1] as string)) return [placeOf(key)];
        return [];
      });
    };
    await this.#searches[from].run(db.get<Settings | undefined>(keys.control('settings')).then(lanesOf), probeLane);
    this.#probedAtMs = router.nowMs();
    this.#coveredUntilMs = clusterMs;
    this.#onFound();
  }
}
