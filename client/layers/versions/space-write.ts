/** A blind write through the definition of a space without indexes. It takes one round trip, unless a node refuses it. */
import { expiringLike } from '../../keys/expiring.ts';
import type { Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { WriteOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { WriteCall, type Written } from '../../transaction/single.ts';
import type { DtpError } from '../../wire/errors.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { keepExpiry } from '../calls/expiry.ts';
import type { Handle } from '../handle.ts';
import { afterEarlierWrites } from '../indexes/write-order.ts';
import { admit, admitAgain, knownAdmission } from './admission.ts';
import { checkWrite } from './write-warnings.ts';
import { writerOf, type Admission, type BlindWrite, type SpaceWriter } from './writer.ts';

type Operation = 'expire' | 'replace';

/** As the constructor of `WriteCall`, for any key without indexes. */
export function writeCall(
  db: Handle,
  key: Key,
  value: Value,
  options?: WriteOptions,
  operation?: Operation,
): WriteCall {
  return spaceOf(key) === undefined
    ? new WriteCall(routerOf(db), key, value, options, operation)
    : new SpaceWrite(db, key, value, options, operation);
}

class SpaceWrite extends WriteCall {
  readonly #db: Handle;
  readonly #key: Key;
  readonly #value: Value;
  readonly #options: WriteOptions | undefined;
  readonly #operation: Operation | undefined;
  readonly #space: SpaceDefinition;
  readonly #writer: SpaceWriter;
  #write: BlindWrite | undefined;
  #isRepeated = false;
  #claim: number | undefined;
  #refusals = 0;

  constructor(db: Handle, key: Key, value: Value, options: WriteOptions | undefined, operation: Operation | undefined) {
    super(routerOf(db), key, value, options, operation);
    this.#db = db;
    this.#key = key;
    this.#value = value;
    this.#options = options;
    this.#operation = operation;
    this.#space = spaceOf(key) as SpaceDefinition;
    this.#writer = writerOf(this.router, this.#space);
    checkWrite(this.router, this.#writer, key, operation === 'expire' ? null : value);
  }

  protected override start(): void {
    this.#write ??= this.#enter();
    if (this.#space.versioning === undefined) return super.start();
    const admission = knownAdmission(this.router, this.#space);
    if (admission === undefined) this.#sendWhenAdmitted();
    else this.#send(admission);
  }

  #enter(): BlindWrite {
    const write: BlindWrite = { operation: this.#operation, isAnswered: false };
    const ofKey = this.#writer.blindWrites.get(this.encodedKey);
    if (ofKey !== undefined) ofKey.last.later = write;
    this.#writer.blindWrites.set(this.encodedKey, { count: (ofKey?.count ?? 0) + 1, last: write });
    return write;
  }

  #leave(): void {
    const ofKey = this.#writer.blindWrites.get(this.encodedKey);
    if (ofKey !== undefined && --ofKey.count === 0) this.#writer.blindWrites.delete(this.encodedKey);
  }

  protected override release(): void {
    super.release();
    if (this.#write === undefined) return;
    this.#write.isAnswered = true;
    this.#write.onAnswer?.forEach((wake) => wake());
    if (!this.#isRepeated) this.#leave();
  }

  #sendWhenAdmitted(refusedClaim?: number): void {
    const send = (admission: Admission): unknown => this.settled || this.#send(admission);
    const fail = (error: unknown): void => super.commitFails(error as DtpError);
    // A step between the admission and `send` would let a later write overtake this one.
    admit(this.#db, this.#space, refusedClaim).then(send, (error: unknown) =>
      admitAgain(this.#db, this.#space, error, this.deadlineAtMs).then(send, fail),
    );
  }

  #send(admission: Admission): void {
    this.#claim = admission.claim;
    this.setClaims(admission.claim, admission.hasOtherFields ? [this.#space.name, admission.fields] : undefined);
    super.start();
  }

  override committed(version: Version, isLast: boolean): void {
    (this.#write as BlindWrite).written = { version, transaction: this.transaction };
    super.committed(version, isLast);
  }

  override commitFails(error: DtpError): void {
    const reason = error.code === 'space-outdated' ? error.details['reason'] : undefined;
    if (reason === 'newer-row' || reason === 'undeclared-field') return this.succeed(this.#repeatAfterRead());
    if (reason !== 'claim' || this.#claim === undefined) return super.commitFails(error);
    // A node can know a new version for a moment before a read of the record shows it.
    if (this.#refusals++ === 0) this.#sendWhenAdmitted(this.#claim);
    else this.router.retries.later(this.#refusals, () => this.settled || this.#sendWhenAdmitted(this.#claim));
  }

  /** Writes that nobody awaits keep their order: what a later one has committed meanwhile stays. */
  async #repeatAfterRead(): Promise<Written> {
    const [key, write] = [this.#key, this.#write as BlindWrite];
    this.#isRepeated = true;
    const timeoutMs = Math.max(1, Math.ceil(this.deadlineAtMs - this.router.nowMs()));
    const { signal, protocol } = this.#options ?? {};
    let written: Written | undefined;
    try {
      await afterEarlierWrites(
        this.#db,
        key,
        async (tx) => {
          const stored = await tx.committedValue(key);
          const later = await committedAfter(write);
          const replaced = later.find(({ operation }) => operation !== 'expire');
          const keepsExpiry = this.#operation === 'replace' || later.some(({ operation }) => operation !== 'replace');
          written = replaced?.written;
          if (replaced === undefined) tx.writeValue(key, this.#value as Uint8Array);
          else if (keepsExpiry || stored.value === null) return;
          else tx.writeValue(key, expiringLike(key, stored.value, this.#value));
          if (keepsExpiry) keepExpiry(tx, key);
          tx.attempt().afterOutcome((outcome) => {
            if (outcome.kind === 'committed')
              written = { version: outcome.version as number, transaction: tx.name as string };
          });
        },
        { timeoutMs, signal, protocol, maxAttempts: Number.MAX_SAFE_INTEGER },
      );
      return (write.written = written as Written);
    } finally {
      this.#leave();
    }
  }
}

/** A read can show a write whose answer is still on its way, so this waits for the answers. */
async function committedAfter({ later }: BlindWrite): Promise<BlindWrite[]> {
  const committed: BlindWrite[] = [];
  for (let next = later; next !== undefined; next = next.later) {
    const write = next;
    if (!write.isAnswered) await new Promise<void>((wake) => void (write.onAnswer ??= []).push(wake));
    if (write.written === undefined) continue;
    committed.push(write);
    if (write.operation === undefined) break;
  }
  return committed;
}
