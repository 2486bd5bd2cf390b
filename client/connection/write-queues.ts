/**
 * Keeps a handle's calls that change one key in the order in which they were made. Each call enters the queue of its key at once, and
 * waits until the earlier ones have ended. The commit of any other transaction waits for the calls that are in the queues of its keys,
 * and delays none.
 *
 * Only neighbours of one group are sent together, such as several `set`s, because a node keeps their order. If it refuses some of them,
 * those are sent again in order, and before any later one. In a long queue, other neighbours can share a commit: see
 * data/calls/shared-commits.ts.
 */
export class WriteQueues {
  readonly #byKey = new Map<string, KeyQueue>();

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** Later writes of the key wait until this one is sent or leaves. */
  enter(key: string): QueuedWrite {
    let queue = this.#byKey.get(key);
    if (queue === undefined) this.#byKey.set(key, (queue = new KeyQueue(this.#byKey, key)));
    return new QueuedWrite(queue);
  }

  /** Calls `next` when the writes that are in the key's queue now have left it. */
  afterWritesOf(key: string, next: () => void): void {
    const last = this.#byKey.get(key)?.last;
    if (last === undefined) next();
    else last.afterLeaving(next);
  }

  noteCommit(key: string, isRecorded: boolean, stored: Stored | undefined): void {
    const queue = this.#byKey.get(key);
    if (queue === undefined) return;
    queue.isRecorded = isRecorded;
    queue.stored = stored;
  }
}

/** What a commit has left in a key. */
export interface Stored {
  readonly version: number;
  readonly value: Uint8Array;
}

/** A waiting write that another commit may make on its behalf. */
export interface Offer {
  /** That commit, while it may include the write's change. */
  readonly carrier: { readonly name: string | undefined } | undefined;
  /** Called when the write is due. Returns true if it has put a shared commit into the queue before the write. */
  share(position: QueuedWrite): boolean;
  /** The call has ended. */
  withdraw(): void;
}

/** The call behind an offer. */
export interface Caller {
  readonly deadlineAtMs: number;
  isOver(): boolean;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** In a shorter queue, each write has a commit of its own. */
const sharingLengthMin = 4;

class KeyQueue {
  first: QueuedWrite | undefined;
  last: QueuedWrite | undefined;
  /** The first write that is not sent. */
  unsent: QueuedWrite | undefined;
  entered = 0;
  length = 0;
  sent = 0;
  /** Whether the ledger may have recorded the latest commit. Undefined before the first. */
  isRecorded: boolean | undefined;
  /** By the latest commit. The cache does not keep values that expire. */
  stored: Stored | undefined;
  /** Of the writes that are sent. */
  group: string | undefined;
  /** A write was refused. Nothing is sent until all answers show what has overtaken it. */
  isDraining = false;
  /** The latest write that has committed before an earlier one. */
  committed: { readonly position: number; readonly result: unknown } | undefined;
  #isAdvancing = false;
  readonly #queues: Map<string, KeyQueue>;
  readonly #key: string;

  constructor(queues: Map<string, KeyQueue>, key: string) {
    this.#queues = queues;
    this.#key = key;
  }

  advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    try {
      do if (this.isDraining && this.sent === 0) [this.isDraining, this.unsent] = [false, this.first];
      while (!this.isDraining && this.unsent?.trySend() === true);
    } finally {
      this.#isAdvancing = false;
    }
    if (this.first === undefined) this.#queues.delete(this.#key);
  }
}

export class QueuedWrite {
  /** Until the write is first sent. */
  offer: Offer | undefined;
  readonly #queue: KeyQueue;
  readonly #position: number;
  #earlier: QueuedWrite | undefined;
  #later: QueuedWrite | undefined;
  #state: 'unsent' | 'sent' | 'left' = 'unsent';
  #group: string | undefined;
  #refusals = 0;
  #send: (() => void) | undefined;
  #followers: (() => void)[] | undefined;

  /** `later` must be the first write that is not sent. */
  constructor(queue: KeyQueue, later?: QueuedWrite) {
    this.#queue = queue;
    this.#position = later === undefined ? queue.entered++ : later.#position;
    this.#earlier = later === undefined ? queue.last : later.#earlier;
    this.#later = later;
    if (this.#earlier === undefined) queue.first = this;
    else this.#earlier.#later = this;
    if (later === undefined) queue.last = this;
    else later.#earlier = this;
    if (queue.unsent === later) queue.unsent = this;
    queue.length++;
  }

  get group(): string | undefined {
    return this.#group;
  }

  get isFirst(): boolean {
    return this.#earlier === undefined;
  }

  get isRecorded(): boolean | undefined {
    return this.#queue.isRecorded;
  }

  /** The next write, if it waits only for its turn. */
  get nextReady(): QueuedWrite | undefined {
    return this.#later !== undefined && this.#later.#send !== undefined ? this.#later : undefined;
  }

  /** Only once, because another client may change the key. */
  takeStored(): Stored | undefined {
    const { stored } = this.#queue;
    this.#queue.stored = undefined;
    return stored;
  }

  /** For `Offer.share`. */
  enterBefore(): QueuedWrite {
    return new QueuedWrite(this.#queue, this);
  }

  /** Calls `next` when this write and all earlier ones have left. */
  afterLeaving(next: () => void): void {
    (this.#followers ??= []).push(next);
  }

  /** Calls `send` as soon as the order allows it, which is usually at once. A write without a group is sent alone. */
  whenDue(group: string | undefined, send: () => void): void {
    if (this.#state !== 'unsent') return;
    // A write that is sent again can go to another node than a new one.
    this.#group = group === undefined || this.#refusals === 0 ? group : `${group} ${this.#refusals}`;
    this.#send = send;
    this.#queue.advance();
  }

  trySend(): boolean {
    const queue = this.#queue;
    const send = this.#send;
    const mayJoin = this.#group !== undefined && this.#group === queue.group;
    if (send === undefined || (queue.sent > 0 && !mayJoin)) return false;
    if (queue.length >= sharingLengthMin && this.offer?.share(this) === true) return true;
    this.#send = this.offer = undefined;
    this.#state = 'sent';
    queue.unsent = this.#later;
    queue.group = this.#group;
    queue.sent++;
    send();
    return true;
  }

  /** The write keeps its position, and needs `whenDue` again. */
  refused(): void {
    if (this.#state !== 'sent') return;
    this.#state = 'unsent';
    this.#refusals++;
    this.#queue.sent--;
    this.#queue.isDraining = true;
    this.#queue.advance();
  }

  committed(result: unknown): void {
    if (this.#earlier !== undefined && this.overtakenBy === undefined)
      this.#queue.committed = { position: this.#position, result };
  }

  /** The result of a later write of the same group that has committed. */
  get overtakenBy(): unknown {
    const latest = this.#queue.committed;
    return latest !== undefined && latest.position > this.#position ? latest.result : undefined;
  }

  leave(): void {
    const queue = this.#queue;
    if (this.#state === 'left') return;
    if (this.#state === 'sent') queue.sent--;
    this.#state = 'left';
    if (queue.unsent === this) queue.unsent = this.#later;
    if (this.#earlier === undefined) queue.first = this.#later;
    else this.#earlier.#later = this.#later;
    if (this.#later === undefined) queue.last = this.#earlier;
    else this.#later.#earlier = this.#earlier;
    queue.length--;
    const earlier = this.#earlier;
    const followers = this.#followers;
    this.#earlier = this.#later = this.#followers = undefined;
    followers?.forEach((next) => (earlier === undefined ? next() : earlier.afterLeaving(next)));
    queue.advance();
  }
}
