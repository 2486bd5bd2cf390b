/**
 * Some limits apply to all workers of a queue together. So each claim reads and writes one usage row, which serializes the claims.
 *
 * `running` is compared with the claims in the lanes' head rows. For the rate, a claim reserves its starts, and the worker records them
 * once they have happened. Each worker counts a record for `perMs` on its own timers, from when it first saw it. Neither a slow start
 * nor a difference between clocks can therefore shorten the window.
 */
import { checkRange, invalid, refuseUnknown } from '../../../options.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import type { Consumer } from './consumer.ts';
import { yearMs } from '../queue.ts';
import { nextSerial, type LaneHead, type LaneName, type QueueLimit } from '../rows/rows.ts';
import { readHeads } from '../rows/scan.ts';

interface Starts {
  readonly id: string;
  readonly jobs: number;
  /** The cluster's time, for workers that start later. */
  readonly atMs: number;
}

export interface Usage {
  /** By lease: the jobs that are claimed, and may start at any moment. */
  readonly reserved: Readonly<Record<string, number>>;
  readonly starts: readonly Starts[];
}

export interface Allowance {
  readonly jobs: number;
  /** Adds the claim of this many jobs to the transaction. */
  readonly take: (jobs: number) => void;
}

const noUsage: Usage = { reserved: {}, starts: [] };
/** Further records are merged, which makes the earlier of two count for longer. */
const recordsMax = 64;
/** A worker that ends a job claims the next one itself. The others ask again in case it does not. */
const pollMs = 1_000;
/** A new worker has not seen the earlier records appear. It takes their age from the clocks, less this margin. */
const marginMs = 1_000;

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

/** Undefined stands for no limit. */
export function checkLimit(given: QueueLimit | null): QueueLimit | undefined {
  if (given === null) return undefined;
  const expected = '{ jobs, perMs }, { running }, both, or null for none';
  if (typeof given !== 'object') throw invalid('limit', expected, given);
  refuseUnknown(given, { jobs: true, perMs: true, running: true }, 'the limit');
  const { jobs, perMs, running } = given;
  if (jobs !== undefined && perMs === undefined) throw invalid('perMs', 'a time to go with jobs', perMs);
  if (jobs === undefined && perMs !== undefined) throw invalid('jobs', 'a number to go with perMs', jobs);
  // A setting that the application lacks must not remove the limit.
  if (jobs === undefined && running === undefined) throw invalid('limit', expected, given);
  return {
    ...(jobs !== undefined && { jobs: checkRange('jobs', jobs, 1, 1e9), perMs: checkRange('perMs', perMs, 1, yearMs) }),
    ...(running !== undefined && { running: checkRange('running', running, 1, 10_000) }),
  };
}

function merged(starts: readonly Starts[]): readonly Starts[] {
  if (starts.length <= recordsMax) return starts;
  const pairs = starts.slice(1).map((later, i) => ({ ...later, jobs: later.jobs + (starts[i] as Starts).jobs }));
  const smallest = pairs.reduce((a, b) => (b.jobs < a.jobs ? b : a));
  return starts.toSpliced(pairs.indexOf(smallest), 2, smallest);
}

export class Limiter {
  /** Whether the usage row may have reservations that `settle` can end. */
  isUnsettled = false;
  readonly #consumer: Consumer;
  /** When each record was first seen, by the local timers, and how old it was then at least. */
  #seen: Map<string, { readonly atMs: number; readonly ageMs: number }> | undefined;
  #seenVersion = -1;
  #rateFreeAtMs = 0;
  #runningFreeAtMs = 0;

  constructor(consumer: Consumer) {
    this.#consumer = consumer;
  }

  /** The time until another claim is worth trying. */
  get waitMs(): number {
    return Math.max(this.#rateFreeAtMs, this.#runningFreeAtMs) - this.#consumer.router.nowMs();
  }

  limitChanged(): void {
    this.#rateFreeAtMs = this.#runningFreeAtMs = 0;
  }

  claimEnded(): void {
    this.#runningFreeAtMs = 0;
  }

  observe({ starts }: Usage = noUsage, version = 0): void {
    if (version <= this.#seenVersion) return;
    const { router, clock } = this.#consumer;
    const known = this.#seen;
    const nowMs = known === undefined ? Math.min(clock.nowMs, router.environment.clock.wallMs()) : -Infinity;
    this.#seenVersion = version;
    this.#seen = new Map(
      starts.map(({ id, atMs }) => [id, known?.get(id) ?? { atMs: router.nowMs(), ageMs: nowMs - atMs }]),
    );
  }

  /** How many jobs the lease may claim in this transaction, beside the `held` ones. */
  async allowance(tx: Transaction, limit: QueueLimit, lease: string, held: () => number): Promise<Allowance> {
    const { keys, router } = this.#consumer;
    const { jobs = Infinity, perMs = 0, running } = limit;
    const { reserved, starts: all } = await this.#read(tx);
    const starts = all.filter((each) => this.#msLeft(each, perMs) > 0);
    const byRate = jobs - sum(starts.map((each) => each.jobs)) - sum(Object.values(reserved));
    // While the usage row is unchanged, the number of claims can only fall, so it needs no validation.
    const byRunning =
      running === undefined || byRate <= 0 ? Infinity : running - (await this.#heldByOthers(lease)) - held();
    const hasReserved = Object.keys(reserved).length > 0;
    this.isUnsettled ||= hasReserved;
    if (byRunning <= 0) this.#runningFreeAtMs = router.nowMs() + pollMs;
    if (byRate <= 0) {
      const waits = [hasReserved ? Math.min(pollMs, perMs) : perMs, ...starts.map((each) => this.#msLeft(each, perMs))];
      this.#rateFreeAtMs = router.nowMs() + Math.min(...waits);
    }
    const take = (count: number): void => {
      this.isUnsettled ||= jobs !== Infinity;
      const usage = {
        starts,
        reserved: count === 0 ? reserved : { ...reserved, [lease]: (reserved[lease] ?? 0) + count },
      };
      tx.set(keys.control('usage'), jobs === Infinity ? noUsage : usage);
    };
    return { jobs: Math.max(0, Math.min(byRate, byRunning)), take };
  }

  /** Records as started what the lease has reserved beyond its `unstarted` jobs, and all that ended leases have reserved. */
  async settle(lease: string, unstarted: number): Promise<void> {
    const { db, keys, router, clock } = this.#consumer;
    this.isUnsettled = false;
    await db.transaction(async (tx) => {
      const usage = await this.#read(tx);
      const reserved: Record<string, number> = {};
      for (const [holder, count] of Object.entries(usage.reserved)) {
        if (holder === lease && unstarted > 0) reserved[holder] = Math.min(count, unstarted);
        if (holder !== lease && (await db.get(keys.control('lease', holder))) !== undefined) reserved[holder] = count;
      }
      const jobs = sum(Object.values(usage.reserved)) - sum(Object.values(reserved));
      if (jobs === 0) return;
      const starts = merged([...usage.starts, { id: nextSerial(router), jobs, atMs: clock.nowMs }]);
      tx.set(keys.control('usage'), { reserved, starts });
    });
  }

  async #read(tx: Transaction): Promise<Usage> {
    const entry = await tx.entry<Usage>(this.#consumer.keys.control('usage'));
    this.observe(entry?.value, entry?.version);
    return entry?.value ?? noUsage;
  }

  #msLeft({ id }: Starts, perMs: number): number {
    const seen = this.#seen?.get(id);
    // A newer version of the row lacks the record, so this transaction cannot commit.
    if (seen === undefined) return 0;
    return seen.atMs + Math.min(perMs, marginMs + Math.max(0, perMs - seen.ageMs)) - this.#consumer.router.nowMs();
  }

  /** A cancelled job counts until its handler has ended, and that of a dead worker until it is recovered. */
  async #heldByOthers(lease: string): Promise<number> {
    const { db, keys } = this.#consumer;
    // Unlike a read of each message, a list does not wait for one that a joined transaction holds.
    const endedIn = async (lane: LaneName, positions: readonly string[]): Promise<string[]> => {
      const first = positions[0];
      const last = positions.at(-1);
      if (first === undefined) return [];
      const range = { prefix: keys.lane(lane), start: keys.message(lane, first), end: keys.message(lane, `${last} `) };
      const present = new Set((await db.list(range, { keysOnly: true }).toArray()).map(({ key }) => key[1]));
      return positions.filter((position) => !present.has(position));
    };
    const heldIn = async (head: LaneName & LaneHead): Promise<number> => {
      const positions = Object.entries(head.claims).flatMap(([holder, some]) => (holder === lease ? [] : some));
      const ended = await endedIn(head, positions.sort());
      const notices = await Promise.all(ended.map((position) => db.get(keys.control('cancelled', position))));
      return positions.length - notices.filter((notice) => notice === undefined).length;
    };
    return sum(await Promise.all((await readHeads(db, keys)).map(heldIn)));
  }
}
