/** Reads from the history, in batches, the rows that committed writes have replaced. No write waits for that. */
import type { Router } from '../../connection/routing.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { LastRead, type Ask } from '../../ranges/page-call.ts';
import { readEach } from '../../ranges/read-many.ts';
import type { Timer } from '../../wire/environment.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { addNames } from '../../wire/messages/fields.ts';
import { each } from '../../wire/messages/flat.ts';
import { Tag } from '../../wire/messages/messages.ts';
import { unpackRows } from '../../wire/messages/packed-rows.ts';
import { RangeFlag, type Cell, type Watch } from '../../wire/messages/range-messages.ts';
import { levelOfSchemaVersions } from '../../wire/messages/space-messages.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { rangeOfKeys } from '../../wire/placement/key-range.ts';

export interface BlindWrite {
  readonly key: Key;
  readonly value: Uint8Array;
}

export interface ReplacedRowsHandlers {
  found(write: BlindWrite, before: Value): void;
  /** Some rows stay unread. */
  failed(error: unknown): void;
}

/** The writes by the timestamp at which their keys have the replaced rows. */
type Reads = Map<Version, Map<EncodedKey, BlindWrite>>;

interface Batch {
  readonly reads: Reads;
  readonly timer: Timer;
  readonly exit: Timer | undefined;
  writes: number;
  bytes: number;
}

const batchMs = 50;
/** Larger commits are worth a request each. */
const writesPerRequest = 20;
/** Bounds the memory if writes outrun the reads. */
const waitingBytesMax = 64 * 1_024 * 1_024;
const bytesPerWrite = 256;

export class ReplacedRows {
  readonly #router: Router;
  readonly #handlers: ReplacedRowsHandlers;
  readonly #ask: Ask = (question) => new LastRead(this.#router, question, {}).begin();
  #batch: Batch | undefined;
  #waitingBytes = 0;
  #mayWatch = true;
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
    const bytes = bytesPerWrite + key.length + write.value.length;
    addRead(batch.reads, version - 1, key, write);
    batch.bytes += bytes;
    this.#waitingBytes += bytes;
    if (++batch.writes === limits.transactionKeysMax) void this.flush();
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
    const exit = router.environment.atExit?.(() =>
      this.#handlers.failed(new Error('The process has exited without awaiting db.close().')),
    );
    return { reads: new Map(), timer: router.later(batchMs, () => void this.flush()), exit, writes: 0, bytes: 0 };
  }

  async #read({ reads, exit, writes, bytes }: Batch): Promise<void> {
    const [router, ask] = [this.#router, this.#ask];
    try {
      const areMany = reads.size > 2 + writes / writesPerRequest;
      const pages = [...(areMany && this.#mayWatch ? await this.#combined(reads) : reads)].map(
        ([at, some]) =>
          (): Promise<void> =>
            readEach({ router, ask, moment: { at, line: null } }, [...some.keys()], (key, { value }) =>
              this.#handlers.found(some.get(key) as BlindWrite, value),
            ),
      );
      // A user who may not read is refused once, and not for each commit.
      await pages.shift()?.();
      await Promise.all(pages.map((read) => read()));
    } catch (error) {
      this.#handlers.failed(error);
    } finally {
      exit?.cancel();
      this.#waitingBytes -= bytes;
      if (this.#waitingBytes === 0) router.shutdown.lastReads.delete(this);
    }
  }

  /** One read serves all keys that were unchanged from the first commit until their write. A row from this batch needs none. */
  async #combined(reads: Reads): Promise<Reads> {
    const [first, last] = [Math.min(...reads.keys()), Math.max(...reads.keys())];
    const keys = new Set<EncodedKey>();
    for (const some of reads.values()) for (const key of some.keys()) keys.add(key);
    let changes: Map<EncodedKey, Version[]>;
    try {
      changes = await this.#changesOf([...keys], first, last);
    } catch (error) {
      if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
      // The user may still read the keys, but not all that lies between them.
      this.#mayWatch = false;
      return reads;
    }
    const combined: Reads = new Map();
    for (const [at, some] of reads)
      for (const [key, write] of some) {
        const replaced = changes.get(key)?.findLast((version) => version <= at) ?? first;
        const own = reads.get(replaced - 1)?.get(key);
        if (own === undefined) addRead(combined, replaced, key, write);
        else this.#handlers.found(write, own.value);
      }
    return combined;
  }

  /** The versions of each key, in ascending order. An older node reports the whole range, and at once, since it has our writes. */
  async #changesOf(keys: EncodedKey[], since: Version, upTo: Version): Promise<Map<EncodedKey, Version[]>> {
    const router = this.#router;
    const { from, to, first, end } = rangeOfKeys(keys, (key) => router.partitionOf(key));
    const changes = new Map(keys.map((key): [EncodedKey, Version[]] => [key, []]));
    let resume: EncodedKey | null = null;
    const compose = (request: number, ms: number, epoch: number): Watch => {
      const watch: Watch = [
        Tag.watch,
        request,
        ms,
        epoch,
        from,
        to,
        first,
        end,
        since,
        resume,
        RangeFlag.keysOnly,
        null,
      ];
      return router.hasMemberBelow(levelOfSchemaVersions) ? watch : addNames(watch, { upTo, keys });
    };
    while (since < upTo) {
      const page = await this.#ask({ route: { partition: first, detour: null }, isWatch: true, compose });
      for (const [key, version] of each<[EncodedKey, Version, Cell]>(unpackRows(page.rows), 3))
        changes.get(key)?.push(version);
      [since, resume] = [page.at, page.next];
    }
    return changes;
  }
}

function addRead(reads: Reads, at: Version, key: EncodedKey, write: BlindWrite): void {
  reads.set(at, (reads.get(at) ?? new Map<EncodedKey, BlindWrite>()).set(key, write));
}
