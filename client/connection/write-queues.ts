/**
 * Keeps a handle's calls that change one key in the order in which they were made. Each call enters the queue of its key at once, and
 * waits until the earlier ones have ended. The commit of any other transaction waits for the calls that are in the queues of its keys.
 *
 * Only neighbours of one group are sent together, such as several `set`s, because a node keeps their order. If it refuses some of them,
 * those are sent again in order, and before any later one.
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
}

class KeyQueue {
  first: QueuedWrite | undefined;
  last: QueuedWrite | undefined;
  /** The first write that is not sent. */
  unsent: QueuedWrite | undefined;
  entered = 0;
  sent = 0;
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
  readonly #queue: KeyQueue;
  readonly #position: number;
  #earlier: QueuedWrite | undefined;
  #later: QueuedWrite | undefined;
  #state: 'unsent' | 'sent' | 'left' = 'unsent';
  #group: string | undefined;
  #refusals = 0;
  #send: (() => void) | undefined;

  constructor(queue: KeyQueue) {
    this.#queue = queue;
    this.#position = queue.entered++;
    this.#earlier = queue.last;
    if (queue.last !== undefined) queue.last.#later = this;
    queue.last = this;
    queue.first ??= this;
    queue.unsent ??= this;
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
    this.#send = undefined;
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
    this.#earlier = this.#later = undefined;
    queue.advance();
  }
}
