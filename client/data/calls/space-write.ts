/** A blind write through the definition of a space without indexes. It takes one round trip, unless a node refuses it. */
import { decodeParts } from '../../keys/key-parts.ts';
import type { Key } from '../../keys/keys.ts';
import { inSpace, spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { WriteOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { WriteCall, type Written } from '../../transaction/single.ts';
import type { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { writeKeepingExpiry } from './expiry.ts';
import type { Handle } from '../handle.ts';
import { admit, admitAgain, knownAdmission, type Admission } from '../schemas/admission.ts';

type Operation = 'expire' | 'replace';

/** For a key without indexes. */
export function blindWrite(
  db: Handle,
  key: Key,
  value: Value,
  options: WriteOptions | undefined,
  operation?: Operation,
): WriteCall {
  return spaceOf(key) === undefined
    ? new WriteCall(routerOf(db), key, value, options, operation)
    : new SpaceWrite(db, key, value, options, operation);
}

class SpaceWrite extends WriteCall {
  readonly #db: Handle;
  readonly #value: Value;
  readonly #options: WriteOptions | undefined;
  readonly #operation: Operation | undefined;
  readonly #space: SpaceDefinition;
  #claim: number | undefined;
  #refusals = 0;

  constructor(db: Handle, key: Key, value: Value, options: WriteOptions | undefined, operation: Operation | undefined) {
    super(routerOf(db), key, value, options, operation);
    this.#db = db;
    this.#value = value;
    this.#options = options;
    this.#operation = operation;
    this.#space = spaceOf(key) as SpaceDefinition;
  }

  protected override start(): void {
    if (this.#space.versioning === undefined) return super.start();
    this.enterQueue();
    const admission = knownAdmission(this.router, this.#space);
    if (admission === undefined) this.#sendWhenAdmitted();
    else this.#send(admission);
  }

  #sendWhenAdmitted(refusedClaim?: number): void {
    const send = (admission: Admission): unknown => this.settled || this.#send(admission);
    const fail = (error: unknown): void => super.commitFails(error as DtpError);
    admit(this.#db, this.#space, refusedClaim).then(send, (error: unknown) =>
      admitAgain(this.#db, this.#space, error, this.deadlineAtMs).then(send, fail),
    );
  }

  #send({ claim, fields }: Admission): void {
    this.#claim = claim;
    if (fields !== undefined) this.setClaims(claim, typeof fields === 'number' ? fields : [this.#space.name, fields]);
    super.start();
  }

  override commitFails(error: DtpError): void {
    const reason = error.code === 'space-outdated' ? error.details['reason'] : undefined;
    const needsRow = reason === 'newer-row' || reason === 'undeclared-field';
    if (!needsRow && (reason !== 'claim' || this.#claim === undefined)) return super.commitFails(error);
    this.refused();
    if (needsRow) this.whenDue(() => this.continueAs(this.#repeatAfterRead()), true);
    else if (++this.#refusals === 1) this.#sendWhenAdmitted(this.#claim);
    // A node can know a new version for a moment before a read of the record shows it.
    else this.router.retries.later(this.#refusals, () => this.settled || this.#sendWhenAdmitted(this.#claim));
  }

  async #repeatAfterRead(): Promise<Written> {
    const key = inSpace(this.#space, decodeParts(this.encodedKey));
    const timeoutMs = Math.max(1, Math.ceil(this.deadlineAtMs - this.router.nowMs()));
    const { signal, protocol } = this.#options ?? {};
    let written: Written | undefined;
    await this.#db.transaction(
      async (tx) => {
        tx.attempt().isQueued = true;
        await tx.committedValue(key);
        if (this.#operation === 'replace') writeKeepingExpiry(tx, key, this.#value as Uint8Array);
        else tx.writeValue(key, this.#value as Uint8Array);
        tx.attempt().afterOutcome((outcome) => {
          if (outcome.kind === 'committed')
            written = { version: outcome.version as number, transaction: tx.name as string };
        });
      },
      { timeoutMs, signal, protocol, maxAttempts: Number.MAX_SAFE_INTEGER },
    );
    return written as Written;
  }
}
