/** Reads a queue's lanes so that one which does not answer, for lack of a majority or because of a lock, delays no other. */
import type { Consumer } from './consumer.ts';
import { emptyHead, type LaneHead, type LaneName, type Place } from '../rows/rows.ts';
import { readHeads } from '../rows/scan.ts';

type Search = (lane: LaneName, head: LaneHead) => Promise<Place[]>;

/** A read is late if it takes this much longer than one that has succeeded. */
const lateMs = 1_000;

/** Unlike a `get`, a list does not wait for a key that a joined transaction holds. */
export async function readHead({ db, keys }: Consumer, lane: LaneName): Promise<LaneHead> {
  const [row] = await db.list<LaneHead>(keys.head(lane)).toArray();
  return row?.value ?? emptyHead;
}

export class LaneSearch {
  readonly #consumer: Consumer;
  readonly #onFound: (places: readonly Place[]) => void;
  /** The lanes with an unfinished search, and the newest search that was requested for each. */
  readonly #wanted = new Map<string, () => Promise<Place[]>>();
  #isReadingHeads = false;

  constructor(consumer: Consumer, onFound: (places: readonly Place[]) => void) {
    this.#consumer = consumer;
    this.#onFound = onFound;
  }

  /** The search of a late lane continues in the background until it succeeds. */
  async run(readLanes: Promise<LaneName[]>, search: Search): Promise<void> {
    const consumer = this.#consumer;
    const startMs = consumer.router.nowMs();
    const heads = this.#readHeads();
    const lanes = await readLanes;
    const waitMs = lateMs + 2 * (consumer.router.nowMs() - startMs);
    await consumer.waitFor(heads.read, waitMs);
    // All lanes at once, or the worker would start with whichever answers first, regardless of priority and age.
    const found: Place[] = [];
    let report = (places: readonly Place[]): void => void found.push(...places);
    const searches = lanes.map((lane) =>
      this.#request(
        lane,
        async () => search(lane, await heads.of(lane)),
        (places) => report(places),
      ),
    );
    await consumer.waitFor(Promise.all(searches), waitMs);
    report = this.#onFound;
    report(found);
  }

  /** One list reads all heads. A lock on one of them blocks it, so until it succeeds, each lane reads its own. */
  #readHeads(): { read: Promise<void>; of: (lane: LaneName) => LaneHead | Promise<LaneHead> } {
    const consumer = this.#consumer;
    let heads: (LaneName & LaneHead)[] | undefined;
    const read = async (): Promise<void> => {
      if (this.#isReadingHeads) return;
      this.#isReadingHeads = true;
      await consumer.persist(async () => (heads = await readHeads(consumer.db, consumer.keys)));
      this.#isReadingHeads = false;
    };
    const of = (name: LaneName): LaneHead | Promise<LaneHead> =>
      heads === undefined
        ? readHead(consumer, name)
        : (heads.find(({ priority, lane }) => priority === name.priority && lane === name.lane) ?? emptyHead);
    return { read: read(), of };
  }

  /** An unfinished search may have an older snapshot, so the new one follows it. The caller does not wait for that. */
  async #request(lane: LaneName, search: () => Promise<Place[]>, report: (places: Place[]) => void): Promise<void> {
    const name = `${lane.priority} ${lane.lane}`;
    const isRunning = this.#wanted.has(name);
    this.#wanted.set(name, search);
    if (isRunning) return;
    let isDone = false;
    const step = async (): Promise<void> => {
      const newest = this.#wanted.get(name) as typeof search;
      report(await newest());
      isDone = this.#wanted.get(name) === newest;
      if (isDone) this.#wanted.delete(name);
    };
    await this.#consumer.loop(step, () => !isDone);
  }
}
