/**
 * Keeps a handle's writes of one key in order, although a node can refuse one for its schema and accept the next.
 *
 * Writes of one group are sent together, because a later one makes an earlier one needless. Any other write waits until the
 * earlier ones that may be repeated have ended.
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
  /** The number of sent writes that may be repeated, and their group. */
  repeatable = 0;
  group: unknown;
  /** A write was refused. Nothing is sent until all answers show what has overtaken it. */
  isDraining = false;
  /** The latest committed write of each kind. */
  committed: Map<string, { readonly position: number; readonly result: unknown }> | undefined;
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
  #group: unknown;
  #isRepeatable = false;
  #followsAll = false;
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

  /** Calls `send` as soon as the order allows it, which is usually at once. `followsAll` also waits for unexpected refusals. */
  whenDue(group: unknown, isRepeatable: boolean, send: () => void, followsAll = false): void {
    if (this.#state !== 'unsent') return;
    this.#group = group;
    this.#isRepeatable = isRepeatable;
    this.#followsAll = followsAll;
    this.#send = send;
    this.#queue.advance();
  }

  trySend(): boolean {
    const queue = this.#queue;
    const send = this.#send;
    const awaited = this.#followsAll ? queue.sent : queue.repeatable;
    if (send === undefined || (awaited > 0 && queue.group !== this.#group)) return false;
    this.#send = undefined;
    this.#state = 'sent';
    queue.unsent = this.#later;
    queue.group = this.#group;
    this.#count(1);
    send();
    return true;
  }

  /** The write keeps its position, and needs `whenDue` again. */
  refused(): void {
    if (this.#state !== 'sent') return;
    this.#state = 'unsent';
    this.#count(-1);
    this.#queue.isDraining = true;
    this.#queue.advance();
  }

  committed(kind: string, result: unknown): void {
    if (this.#earlier !== undefined && this.overtakenBy(kind) === undefined)
      (this.#queue.committed ??= new Map()).set(kind, { position: this.#position, result });
  }

  /** The result of a later write of this kind that has committed. */
  overtakenBy(kind: string): unknown {
    const latest = this.#queue.committed?.get(kind);
    return latest !== undefined && latest.position > this.#position ? latest.result : undefined;
  }

  leave(): void {
    const queue = this.#queue;
    if (this.#state === 'left') return;
    if (this.#state === 'sent') this.#count(-1);
    this.#state = 'left';
    if (queue.unsent === this) queue.unsent = this.#later;
    if (this.#earlier === undefined) queue.first = this.#later;
    else this.#earlier.#later = this.#later;
    if (this.#later === undefined) queue.last = this.#earlier;
    else this.#later.#earlier = this.#earlier;
    this.#earlier = this.#later = undefined;
    queue.advance();
  }

  #count(step: number): void {
    this.#queue.sent += step;
    if (this.#isRepeatable) this.#queue.repeatable += step;
  }
}
