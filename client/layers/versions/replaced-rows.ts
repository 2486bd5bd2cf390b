/** Reads from the history, in batches, the rows that committed writes have replaced. No write waits for that. */
import type { Router } from '../../connection/routing.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { UntracedPage, type Ask } from '../../ranges/page-call.ts';
import { readEach } from '../../ranges/read-many.ts';
import type { Timer } from '../../wire/environment.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';

export interface BlindWrite {
  readonly key: Key;
  readonly value: Uint8Array;
}

export interface ReplacedRowsHandlers {
  found(write: BlindWrite, before: Value): void;
  /** Some rows stay unread. */
  failed(error: unknown): void;
}

interface Batch {
  /** The first write of each key. */
  readonly writes: Map<EncodedKey, BlindWrite>;
  readonly timer: Timer;
  firstVersion: Version;
  bytes: number;
}

const batchMs = 20;
/** Bounds the memory if writes outrun the reads. */
const waitingBytesMax = 64 * 1_024 * 1_024;
const bytesPerWrite = 256;

class LastRead extends UntracedPage {
  override get outlivesClose(): boolean {
    return true;
  }
}

export class ReplacedRows {
  readonly #router: Router;
  readonly #handlers: ReplacedRowsHandlers;
  #batch: Batch | undefined;
  #waitingBytes = 0;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(router: Router, handlers: ReplacedRowsHandlers) {
    this.#router = router;
    this.#handlers = handlers;
  }

  add(write: BlindWrite, version: Version): void {
    if (this.#router.closed) return;
    if (this.#waitingBytes > waitingBytesMax)
      return this.#handlers.failed(new Error('The writes are faster than the check.'));
    const [batch, key] = [(this.#batch ??= this.#newBatch()), encodeKey(write.key)];
    batch.firstVersion = Math.min(batch.firstVersion, version);
    if (batch.writes.has(key)) return;
    const bytes = bytesPerWrite + key.length + write.value.length;
    batch.writes.set(key, write);
    batch.bytes += bytes;
    this.#waitingBytes += bytes;
  }

  /** Resolves when the rows of all earlier writes have been read. */
  flush(): Promise<unknown> {
    const batch = this.#batch;
    this.#batch = undefined;
    batch?.timer.cancel();
    if (batch !== undefined) this.#reading = Promise.allSettled([this.#reading, this.#read(batch)]).then(() => {});
    return this.#reading;
  }

  #newBatch(): Batch {
    const router = this.#router;
    router.shutdown.lastReads.add(this);
    return {
      writes: new Map(),
      timer: router.later(batchMs, () => void this.flush()),
      firstVersion: Infinity,
      bytes: 0,
    };
  }

  async #read({ writes, firstVersion, bytes }: Batch): Promise<void> {
    const router = this.#router;
    const ask: Ask = (question) => new LastRead(router, question, {}).begin();
    const source = { router, ask, moment: { at: firstVersion - 1, line: null } };
    try {
      await readEach(source, [...writes.keys()], (key, { value }) =>
        this.#handlers.found(writes.get(key) as BlindWrite, value),
      );
    } catch (error) {
      this.#handlers.failed(error);
    } finally {
      this.#waitingBytes -= bytes;
      if (this.#waitingBytes === 0) router.shutdown.lastReads.delete(this);
    }
  }
}
