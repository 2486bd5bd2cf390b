/**
 * Sequences for `tx.next`: each number, such as an order number, goes to exactly one caller.
 *
 * A counter that every transaction reads and increments would serialize them all. Instead, a client allocates a block
 * of numbers in a separate transaction and hands them out one by one. Numbers left when the client exits become a gap.
 * The key stores the next unallocated number.
 */
import { withSequenceMark } from '../formats/sequence-mark.ts';
import { inspect } from '../inspect.ts';
import { encodeKey, type EncodedKey, type Key } from '../keys/keys.ts';
import { encodeFor } from '../keys/stored.ts';
import { checkRange, operationOptionNames, refuseUnknown } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import type { Ids } from './ids.ts';

/** Each block costs one transaction. At 256 that is less than 1% of the transactions that use the numbers. */
const blockSizeMax = 256;
/** The block size doubles if the last block was used up within this time. Infrequent callers leave only small gaps. */
const busyMs = 1_000;

export interface NextOptions {
  /** The number is greater than this one, such as the highest id of existing rows. By default, the key alone decides. */
  after?: number | undefined;
}

/** The smallest number that a call accepts. */
export function minimumOf(options: NextOptions | undefined): number {
  // `keys.map(tx.next)` passes an index.
  if (typeof options !== 'object' || options === null) return -Infinity;
  refuseUnknown(options, { after: true, ...operationOptionNames }, 'the options of tx.next');
  const { after } = options;
  if (after === undefined) return -Infinity;
  return checkRange('after', after, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER - 1) + 1;
}

/** The block would be allocated before that write commits, so numbers could repeat. */
export function nextAfterWrite(key: Key): DtpError {
  const message = `The key ${inspect(key)} has been changed in this transaction, which tx.next would not see.`;
  const advice = 'To continue after existing ids, use tx.next(key, { after: highestId }).';
  return new DtpError('invalid-argument', `${message} ${advice}`, { key });
}

export type Draw = (key: Key, minimum: number) => Promise<number>;

/** Runs a separate transaction. */
type Run = (fn: (tx: ReadAndWrite) => Promise<number>) => Promise<number>;

interface ReadAndWrite {
  get(key: Key): Promise<unknown>;
  writeValue(key: Key, value: Uint8Array): void;
}

/** The sequences of one client. */
export class Numbers {
  readonly #run: Run;
  readonly #nowMs: () => number;
  /** None is ever removed, because a counter remembers how far this client has come. */
  readonly #counters = new Map<EncodedKey, Counter>();

  constructor(run: Run, nowMs: () => number) {
    this.#run = run;
    this.#nowMs = nowMs;
  }

  next(key: Key, minimum: number): Promise<number> {
    const encoded = encodeKey(key);
    let counter = this.#counters.get(encoded);
    if (counter === undefined) {
      counter = new Counter(this.#run, this.#nowMs);
      this.#counters.set(encoded, counter);
    }
    return counter.next(key, minimum);
  }
}

/** The numbers and ids that one transaction has drawn. A retry of its function gets the same ones. */
export class DrawnNumbers {
  readonly #numbers: Numbers;
  readonly #drawn = new Map<EncodedKey, Promise<number>[]>();
  readonly #ids: Ids;
  #drawnIds: string[] | undefined;

  constructor(numbers: Numbers, ids: Ids) {
    this.#numbers = numbers;
    this.#ids = ids;
  }

  idAt(position: number): string {
    return ((this.#drawnIds ??= [])[position] ??= this.#ids.next());
  }

  discardIds(): void {
    this.#drawnIds = undefined;
  }

  /** Returns the number source for one attempt, which replays earlier numbers in call order. */
  forRun(): Draw {
    const used = new Map<EncodedKey, number>();
    return (key, minimum) => {
      const encoded = encodeKey(key);
      const drawn = this.#drawn.get(encoded) ?? [];
      this.#drawn.set(encoded, drawn);
      const position = used.get(encoded) ?? 0;
      used.set(encoded, position + 1);
      const draw = (): Promise<number> => this.#numbers.next(key, minimum);
      // A retry may have read a higher id.
      const earlier = drawn[position]?.then((number) => (number >= minimum ? number : draw()));
      return (drawn[position] = earlier ?? draw());
    };
  }
}

class Counter {
  readonly #run: Run;
  readonly #nowMs: () => number;
  /** The current block: the next number to hand out, and the block's end. */
  #next = -Infinity;
  #end = -Infinity;
  #size = 0;
  /** The highest minimum of the callers that wait for the next block. */
  #minimum = -Infinity;
  #takenAtMs = -Infinity;
  /** The allocation in progress, shared by all waiting callers. */
  #taking: Promise<void> | null = null;
  #waiting = 0;

  constructor(run: Run, nowMs: () => number) {
    this.#run = run;
    this.#nowMs = nowMs;
  }

  /** Each caller passes the key, because it carries the definition of its space. */
  async next(key: Key, minimum: number): Promise<number> {
    this.#waiting++;
    try {
      while (Math.max(this.#next, minimum) >= this.#end) {
        this.#minimum = Math.max(this.#minimum, minimum);
        this.#taking ??= this.#take(key).finally(() => {
          this.#taking = null;
        });
        await this.#taking;
      }
    } finally {
      this.#waiting--;
    }
    this.#next = Math.max(this.#next, minimum);
    return this.#next++;
  }

  async #take(key: Key): Promise<void> {
    const isBusy = this.#nowMs() - this.#takenAtMs < busyMs;
    const size = Math.min(blockSizeMax, Math.max(this.#waiting, isBusy ? 2 * this.#size : 1));
    // The key may have been lowered or deleted, and other callers can use up the current block during this transaction.
    const minimum = Math.max(this.#minimum, this.#end);
    this.#minimum = -Infinity;
    const first = await this.#run(async (tx) => {
      const stored = (await tx.get(key)) ?? 1;
      const next = Number.isSafeInteger(stored) ? Math.max(stored as number, minimum) : stored;
      if (!Number.isSafeInteger(next) || !Number.isSafeInteger((next as number) + size)) {
        const message = `The key ${inspect(key)} holds ${inspect(next)}, from which the sequence can’t continue.`;
        throw new DtpError('operand-unsupported', message, { key, value: next });
      }
      tx.writeValue(key, withSequenceMark(encodeFor(key, (next as number) + size)));
      return next as number;
    });
    this.#next = first;
    this.#end = first + size;
    this.#size = size;
    this.#takenAtMs = this.#nowMs();
  }
}
