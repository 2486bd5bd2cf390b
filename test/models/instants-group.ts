/**
 * The replica group of the model in instants.ts: its votes, moves, disk losses and tombstone collections. All nodes
 * adopt a view at once, and a disk is lost only while no transaction depends on its vote. groups.ts covers the other
 * cases.
 */
import type { Listing, Told } from './instants-judge.ts';
import { keys, Replica, type InstantsMistake, type Row } from './instants-replica.ts';

export interface Transaction {
  readonly members: readonly Replica[];
  readonly proposed: number;
  /** Empty if the transaction writes in another partition. */
  readonly writes: readonly Omit<Row, 'version'>[];
  readonly listing: Listing | null;
  /** Null for NO. */
  readonly votes: Map<Replica, number | null>;
  /** The replicas that have not received the outcome. */
  readonly untold: Set<Replica>;
  /** Its version, or 0 if it was aborted. */
  outcome: number | null;
}

/**
 * A multi-step activity; any other event may happen between its steps. It yields a description of each step, or null
 * while it waits.
 */
export type Process = Generator<string | null, void>;

export const majorityOf = (members: readonly Replica[]): number => Math.floor(members.length / 2) + 1;

export class Group {
  readonly told: Told = { committed: [], listings: [], ranges: [], confirmed: [] };
  /** Replaced by a new array at each view change and each disk loss. */
  members: readonly Replica[];
  epoch = 0;
  losses = 0;
  transactions: Transaction[] = [];
  /** Every replica that has existed. A replica that loses its disk becomes a new one. */
  readonly #replicas: Replica[] = [];
  readonly #mistake: InstantsMistake | undefined;
  readonly #below: (end: number) => number;

  constructor(below: (end: number) => number, mistake: InstantsMistake | undefined) {
    this.#below = below;
    this.#mistake = mistake;
    this.members = [0, 1, 2].map(() => this.#create());
  }

  #create(): Replica {
    const replica = new Replica(this.#mistake);
    this.#replicas.push(replica);
    return replica;
  }

  nameOf(replica: Replica): string {
    return `r${this.#replicas.indexOf(replica) + 1}`;
  }

  /** Picks `count` items in random order. */
  some<Item>(items: readonly Item[], count: number): Item[] {
    const left = [...items];
    return Array.from({ length: count }, () => left.splice(this.#below(left.length), 1)).flat();
  }

  undecidedAt(replica: Replica): Transaction[] {
    return this.transactions.filter(
      ({ votes, untold }) => typeof votes.get(replica) === 'number' && untold.has(replica),
    );
  }

  writersAt(replica: Replica, range: readonly number[], upTo = Infinity): Transaction[] {
    return this.undecidedAt(replica).filter(
      ({ votes, writes }) => votes.get(replica)! <= upTo && writes.some(({ key }) => range.includes(key)),
    );
  }

  *commit(proposed: number, writes: Transaction['writes'], listing: Listing | null): Process {
    const { members } = this;
    const transaction: Transaction = {
      members,
      proposed,
      writes,
      listing,
      votes: new Map(),
      untold: new Set(members),
      outcome: null,
    };
    this.transactions.push(transaction);
    for (const replica of this.some(members, majorityOf(members) + this.#below(2))) {
      const vote = this.#vote(replica, transaction);
      transaction.votes.set(replica, vote);
      replica.observe(vote ?? 0);
      yield `${this.nameOf(replica)} votes ${vote ?? 'NO'} on the proposal ${proposed}`;
    }
    const votes = [...transaction.votes.values()].filter((vote) => vote !== null);
    const version = votes.length >= majorityOf(members) ? Math.max(...votes) : 0;
    transaction.outcome = version;
    if (version === 0) return;
    const own = writes.map((write) => ({ ...write, version }));
    this.told.committed.push(...own);
    if (listing !== null) this.told.ranges.push({ listing, version, own });
    yield `commit at ${version}: ${writes.map(({ key, isTombstone }) => `${isTombstone ? 'delete' : 'set'} ${key}`).join(', ')}`;
  }

  #vote(replica: Replica, { members, proposed, writes, listing }: Transaction): number | null {
    const written = writes.map(({ key }) => key);
    if (members !== this.members || !replica.isInSync || this.writersAt(replica, written).length > 0) return null;
    const isRangeLocked = this.undecidedAt(replica).some((other) =>
      other.listing?.range.some((key) => written.includes(key)),
    );
    if (isRangeLocked && this.#mistake !== 'a range is not locked') return null;
    const vote = Math.max(proposed, ...written.map((key) => Math.max(replica.watermark, replica.versionOf(key)) + 1));
    if (listing === null) return vote;
    const { range, at } = listing;
    if (this.writersAt(replica, range).length > 0 && this.#mistake !== 'the check of a range passes over write locks')
      return null;
    if (at < replica.readableFrom && this.#mistake !== 'a range is checked against changes that are gone') return null;
    if (replica.changes.some(({ key, version }) => range.includes(key) && version > at)) return null;
    // A timestamp from a client never advances a clock. The replicas that answered the list have already reached it.
    return this.#mistake === 'a vote on a range may be below its instant'
      ? vote
      : Math.max(vote, Math.min(at, replica.clock) + 1);
  }

  /**
   * Delivers an outcome to a replica that holds locks for it, or to one that holds none. The latter may be delayed
   * indefinitely.
   */
  tell(replica: Replica, hasLocks: boolean): string | null {
    const due = this.transactions.filter(
      ({ outcome, untold, votes }) =>
        outcome !== null && untold.has(replica) && (typeof votes.get(replica) === 'number') === hasLocks,
    );
    const [transaction] = this.some(due, 1);
    if (transaction === undefined) return null;
    const version = transaction.outcome!;
    transaction.untold.delete(replica);
    this.transactions = this.transactions.filter(({ outcome, untold, votes }) =>
      outcome === 0 ? [...untold].some((each) => typeof votes.get(each) === 'number') : untold.size > 0,
    );
    if (version === 0) return `${this.nameOf(replica)} hears that the proposal ${transaction.proposed} is aborted`;
    for (const write of transaction.writes) replica.apply({ ...write, version });
    if (transaction.listing !== null && this.#mistake !== 'a committed range raises no watermark')
      replica.raiseWatermark(version);
    return `${this.nameOf(replica)} applies ${version}`;
  }

  *#resync(replica: Replica, group: readonly Replica[], omission: InstantsMistake): Process {
    const needed = group.length - majorityOf(group) + (replica.isInSync ? 0 : 1);
    for (const source of this.some(
      group.filter((each) => each !== replica),
      needed,
    )) {
      const pair = `${this.nameOf(replica)} with its sync source ${this.nameOf(source)}`;
      const awaited = this.undecidedAt(source);
      while (awaited.some(({ untold }) => untold.has(source))) yield this.tell(source, true);
      replica.raiseWatermark(source.clock);
      yield `${pair}: drained at ${source.clock}`;
      replica.exchange(source);
      for (const key of this.#mistake === omission ? [] : keys) {
        yield `${pair}: exchanged, transfers the history of key ${key}`;
        replica.takeOver(source, key);
      }
    }
    replica.isInSync = true;
    yield `${this.nameOf(replica)} completes its resync, and serves reads from ${replica.readableFrom}`;
  }

  /** A replica is added, removed or replaced. */
  *move(): Process {
    const before = this.members;
    const stay = this.some(before, 2);
    const added = before.length === 2 || this.#below(2) === 0 ? this.#create() : null;
    if (added !== null) {
      added.isInSync = false;
      added.exchange(stay[0]!);
      yield `${this.nameOf(added)} copies as a learner`;
    }
    this.members = added === null ? stay : [...stay, added];
    this.epoch++;
    yield `the group is ${this.members.map((each) => this.nameOf(each)).join(', ')}`;
    if (added !== null) yield* this.#resync(added, before, 'a new replica receives no history');
    else for (const replica of stay) yield* this.#resync(replica, before, 'a remaining replica receives no history');
  }

  /** A replica loses its disk and restarts, empty or with the rows of a recovery point. */
  *lose(lost: Replica, heads: Replica['heads']): Process {
    if (this.transactions.some(({ outcome, votes }) => outcome === null && votes.has(lost))) return;
    const restarted = Object.assign(this.#create(), { heads: [...heads], isInSync: false });
    restarted.restart();
    this.members = this.members.map((each) => (each === lost ? restarted : each));
    this.losses++;
    for (const { untold } of this.transactions) if (untold.delete(lost)) untold.add(restarted);
    yield (
      `${this.nameOf(lost)} restarts as ${this.nameOf(restarted)} with versions ` +
      `${keys.map((key) => restarted.versionOf(key)).join()}`
    );
    yield* this.#resync(restarted, this.members, 'history is trusted after a loss');
  }

  /**
   * Ignores the history window and snapshot holds. They determine whether a timestamp is readable, never what a read at
   * it returns.
   */
  *collect(): Process {
    const { members } = this;
    const cut = members[0]!.clock + 1 + this.#below(8);
    const digests = new Set<string>();
    for (const replica of members) {
      replica.digest = { cut, versions: keys.map((key) => replica.heads[key]?.version ?? 0) };
      yield `${this.nameOf(replica)} cuts at ${cut}`;
    }
    for (const replica of members) {
      replica.raiseWatermark(cut);
      if (replica.digest === null || this.writersAt(replica, keys, cut).length > 0) return;
      digests.add(replica.digest.versions.join());
      yield `${this.nameOf(replica)} closes ${cut}`;
    }
    for (const replica of this.some(members, digests.size === 1 ? 1 + this.#below(4) : 0)) {
      replica.collect(cut);
      yield `${this.nameOf(replica)} collects up to ${cut}`;
    }
  }
}
