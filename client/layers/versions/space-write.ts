/** A blind write through the definition of a space without indexes. It takes one round trip, unless a node refuses it. */
import { encodeKey, type Key } from '../../keys/keys.ts';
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
import { writerOf, type Admission, type RepeatedWrite, type SpaceWriter } from './writer.ts';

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
  readonly #number: number;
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
    this.#number = this.#writer.writes;
  }

  protected override start(): void {
    if (this.#space.versioning === undefined) return super.start();
    const admission = knownAdmission(this.router, this.#space);
    if (admission === undefined) this.#sendWhenAdmitted();
    else this.#send(admission);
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
    this.setClaims(admission.claim);
    super.start();
  }

  override committed(version: Version, isLast: boolean): void {
    if (this.#writer.repeated.size > 0) {
      for (const earlier of this.#writer.repeated.get(encodeKey(this.#key)) ?? []) {
        if (earlier.number > this.#number) continue;
        if (this.#operation === 'expire') earlier.keepsExpiry = true;
        else if (this.#operation === undefined) earlier.overtakenBy = { version, transaction: this.transaction };
      }
    }
    super.committed(version, isLast);
  }

  override commitFails(error: DtpError): void {
    const reason = error.code === 'space-outdated' ? error.details['reason'] : undefined;
    if (reason === 'newer-row') return this.succeed(this.#repeatAfterRead());
    if (reason !== 'claim' || this.#claim === undefined) return super.commitFails(error);
    // A node can know a new version for a moment before a read of the record shows it.
    if (this.#refusals++ === 0) this.#sendWhenAdmitted(this.#claim);
    else this.router.retries.later(this.#refusals, () => this.settled || this.#sendWhenAdmitted(this.#claim));
  }

  /** Writes that nobody awaits keep their order: nodes refuse them in that order, and one that commits makes the earlier ones void. */
  async #repeatAfterRead(): Promise<Written> {
    const [key, encoded, { repeated }] = [this.#key, encodeKey(this.#key), this.#writer];
    const write: RepeatedWrite = { number: this.#number, keepsExpiry: this.#operation === 'replace' };
    const ofKey = repeated.get(encoded) ?? new Set();
    repeated.set(encoded, ofKey.add(write));
    const timeoutMs = Math.max(1, Math.ceil(this.deadlineAtMs - this.router.nowMs()));
    const { signal, protocol } = this.#options ?? {};
    let written: Written | undefined;
    try {
      await afterEarlierWrites(
        this.#db,
        key,
        async (tx) => {
          await tx.committedValue(key);
          if (write.overtakenBy !== undefined) return;
          tx.writeValue(key, this.#value as Uint8Array);
          if (write.keepsExpiry) keepExpiry(tx, key);
          tx.attempt().afterOutcome((outcome) => {
            if (outcome.kind === 'committed')
              written = { version: outcome.version as number, transaction: tx.name as string };
          });
        },
        { timeoutMs, signal, protocol, maxAttempts: Number.MAX_SAFE_INTEGER },
      );
      return (written ?? write.overtakenBy) as Written;
    } finally {
      ofKey.delete(write);
      if (ofKey.size === 0) repeated.delete(encoded);
    }
  }
}
