/**
 * Model of reading at a timestamp: lists, watches, and transactions that list or only read. It has one partition, with
 * clock skew, repair, restarts, lost disks, tombstone collections and replica group changes. Timestamps make the state
 * space too large to enumerate, so schedules are random, each with its own mix of events.
 */
import { Group, majorityOf, type Process } from './instants-group.ts';
import { faultOf, type Listing, type Told } from './instants-judge.ts';
import { keys, type InstantsMistake, type Replica } from './instants-replica.ts';

const stepsPerSchedule = 500;
const skewMax = 30;

type Answer = Pick<Listing, 'at' | 'since' | 'rows' | 'changes'>;

export interface Outcome {
  readonly fault: string | null;
  readonly story: readonly string[];
  readonly told: Told;
}

class Schedule {
  readonly #group: Group;
  readonly #mistake: InstantsMistake | undefined;
  readonly #running = new Map<string, Process>();
  #recoveryPoint: Replica['heads'] = [];
  #fault: string | null = null;
  #now = 200;
  #randomState: number;

  constructor(seed: number, mistake: InstantsMistake | undefined) {
    this.#randomState = Math.imul(seed + 1, 0x9e3779b1);
    this.#mistake = mistake;
    this.#group = new Group(this.#below, mistake);
  }

  /** Uses a linear congruential generator. Only its high bits are sufficiently random. */
  readonly #below = (end: number): number => {
    this.#randomState = (Math.imul(this.#randomState, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#randomState / 2 ** 32) * end);
  };

  readonly #anyClock = (): number => this.#now + this.#below(2 * skewMax) - skewMax;
  readonly #anyKeys = (): number[] => this.#group.some(keys, 1 + this.#below(keys.length));
  readonly #anyMember = (): Replica => this.#group.members[this.#below(this.#group.members.length)]!;

  run(): Outcome {
    const events = this.#events().flatMap(([weights, event]) =>
      Array.from({ length: weights[this.#below(weights.length)]! }, () => event),
    );
    const story: string[] = [];
    for (let step = 0; step < stepsPerSchedule; step++) {
      this.#now += this.#below(2);
      const says = events[this.#below(events.length)]!(this.#anyMember());
      if (says !== null) story.push(says);
    }
    const { told } = this.#group;
    return { fault: this.#fault ?? faultOf(told), story, told };
  }

  /** Each event has a list of weights, from which a schedule picks one. */
  #events(): [weights: number[], event: (replica: Replica) => string | null][] {
    const group = this.#group;
    const clusterEvents = group.some(
      [
        () => group.move(),
        () => group.collect(),
        () => group.lose(this.#anyMember(), this.#below(2) === 0 ? [] : this.#recoveryPoint),
      ],
      1 + this.#below(3),
    );
    const plain =
      (says: string, act: (replica: Replica) => unknown) =>
      (replica: Replica): string => {
        act(replica);
        return `${group.nameOf(replica)} ${says}`;
      };
    return [
      [[4, 12], () => this.#advance('writer 1', () => this.#write(null))],
      [[0, 2, 8], () => this.#advance('writer 2', () => this.#write(null))],
      [[2, 12], () => this.#advance('reader of the past', () => this.#read(false))],
      [[0, 2, 8], () => this.#advance('reader of the newest', () => this.#read(true))],
      [[0, 0, 8], () => this.#advance('lister', () => this.#listAndWrite())],
      [[0, 0, 6], () => this.#advance('confirmer', () => this.#confirm())],
      [[0, 6, 24], () => this.#advance('cluster', clusterEvents[this.#below(clusterEvents.length)]!)],
      [[8, 24], (replica) => group.tell(replica, true)],
      [[0, 1, 6], (replica) => group.tell(replica, false)],
      [[0, 2, 12], (replica) => this.#heal(replica, this.#anyMember())],
      [[0, 0, 3], plain('restarts', (replica) => replica.restart())],
      [[0, 0, 2], plain('forgets old versions', (replica) => replica.forget(replica.clock - this.#below(3) * skewMax))],
      [[0, 1], plain('makes a recovery point', (replica) => (this.#recoveryPoint = [...replica.heads]))],
    ];
  }

  #advance(actor: string, begin: () => Process): string | null {
    const process = this.#running.get(actor) ?? begin();
    const step = process.next();
    if (step.done === true) this.#running.delete(actor);
    else this.#running.set(actor, process);
    return step.done === true || step.value === null ? null : `${actor}: ${step.value}`;
  }

  #heal(replica: Replica, peer: Replica): string | null {
    if (replica === peer || !peer.isInSync) return null;
    replica.exchange(peer);
    return `${this.#group.nameOf(replica)} fetches newer versions from ${this.#group.nameOf(peer)}`;
  }

  #write(listing: Listing | null): Process {
    const written = listing !== null && this.#below(2) === 0 ? [] : this.#anyKeys();
    return this.#group.commit(
      this.#anyClock(),
      written.map((key) => ({ key, isTombstone: this.#below(3) === 0 })),
      listing,
    );
  }

  *#listAndWrite(): Process {
    const listing = yield* this.#list(true);
    if (listing !== null) yield* this.#write(listing);
  }

  *#read(isNewest: boolean): Process {
    yield* this.#list(isNewest);
  }

  *#list(isNewest: boolean): Generator<string | null, Listing | null> {
    const { told } = this.#group;
    const range = this.#anyKeys();
    const acknowledged = isNewest ? [...told.committed] : [];
    let answers = yield* this.#askMajority(range, this.#anyClock() - this.#below(3) * skewMax, isNewest);
    if (answers === null) return null;
    const at = Math.max(...answers.map((answer) => answer.at));
    if (answers.some((answer) => answer.at !== at) && this.#mistake !== 'answers for different instants are merged') {
      answers = yield* this.#askMajority(range, at, false);
      if (answers === null) return null;
    }
    const listing = {
      range,
      at,
      acknowledged,
      since: Math.max(...answers.map(({ since }) => since)),
      rows: answers.flatMap(({ rows }) => rows),
      changes: answers.flatMap(({ changes }) => changes),
    };
    told.listings.push(listing);
    return listing;
  }

  *#askMajority(range: readonly number[], at: number, isNewest: boolean): Generator<string | null, Answer[] | null> {
    const group = this.#group;
    const { members, epoch, losses } = group;
    const answers: Answer[] = [];
    for (const replica of group.some(
      members,
      this.#mistake === 'a single replica is asked' ? 1 : majorityOf(members),
    )) {
      const answer = yield* this.#answer(replica, range, at, isNewest);
      if (group.epoch !== epoch && this.#mistake !== 'answers of an earlier view count') return null;
      if (
        group.losses !== losses &&
        !(this.#mistake === 'answers of an earlier incarnation count' && group.members.includes(replica))
      )
        return null;
      if (answer === null) return null;
      answers.push(answer);
      yield `${group.nameOf(replica)} answers for keys ${range.join()} at ${answer.at}`;
    }
    return answers;
  }

  *#answer(
    replica: Replica,
    range: readonly number[],
    proposed: number,
    isNewest: boolean,
  ): Generator<null, Answer | null> {
    if (!replica.isInSync) return null;
    const at = isNewest ? yield* this.#newest(replica, range, proposed) : proposed;
    if (this.#mistake === 'an answer raises no watermark') replica.observe(at);
    else replica.bar(at);
    const waitsForWriters = this.#mistake !== 'an answer does not wait for what is undecided';
    if (waitsForWriters) yield* this.#awaitWriters(replica, range, at);
    if (at < replica.readableFrom) return null;
    const rows = range.flatMap((key) => replica.rowAt(key, at) ?? []);
    return { at, since: replica.readableFrom, rows, changes: replica.changes.filter(({ version }) => version <= at) };
  }

  *#newest(replica: Replica, range: readonly number[], proposed: number): Generator<null, number> {
    if (this.#mistake !== 'the newest does not wait for locks') yield* this.#awaitWriters(replica, range, Infinity);
    const changes = replica.changes.filter(
      ({ key }) => range.includes(key) && this.#mistake !== 'the newest is what the requester proposes',
    );
    const oldest = this.#mistake === 'the newest may be unreadable' ? 0 : replica.readableFrom;
    const at = Math.max(proposed, oldest, ...changes.map(({ version }) => version));
    if (at < replica.readableFrom) this.#fault = 'the present is gone';
    return at;
  }

  /** Waits for the current writers, not for later ones. The wait ends if the replica leaves the group. */
  *#awaitWriters(replica: Replica, range: readonly number[], upTo: number): Generator<null, void> {
    const awaited = this.#group.writersAt(replica, range, upTo);
    while (this.#group.members.includes(replica) && awaited.some(({ untold }) => untold.has(replica))) yield null;
  }

  /** A read-only transaction: it reads from one replica, and a majority confirms the versions. */
  *#confirm(): Process {
    const group = this.#group;
    const { members } = group;
    const source = this.#anyMember();
    const seen = keys.map((key) => source.versionOf(key));
    for (const replica of group.some(members, majorityOf(members))) {
      yield `asks ${group.nameOf(replica)} to confirm versions ${seen.join()}`;
      if (group.members !== members || !replica.isInSync || group.writersAt(replica, keys).length > 0) return;
      if (keys.some((key) => replica.versionOf(key) > seen[key]!)) return;
      if (this.#mistake !== 'a confirmation raises no watermark') replica.bar(Math.max(...seen));
    }
    group.told.confirmed.push(seen);
  }
}

export const runSchedule = (seed: number, mistake?: InstantsMistake): Outcome => new Schedule(seed, mistake).run();
