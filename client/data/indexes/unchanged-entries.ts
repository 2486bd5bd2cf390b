/** Decides what one attempt does with the entries that a row has both before and after an update (docs/how-features-work.md). */
import type { Router } from '../../connection/routing.ts';
import { writerOf } from '../schemas/handle-state.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { Stored } from '../../ranges/point-read.ts';
import { knownRecord, recordFor } from '../spaces/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import { levelOfRenewals, type Value } from '../../wire/messages/transaction.ts';
import { dueMsOf, ExpiryKind, hasExpiry } from '../../wire/values/expiry.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import type { Admission } from '../schemas/writer.ts';

const askEveryMs = 1_000;

export class UnchangedEntries {
  readonly #router: Router;
  readonly #tx: Transaction;
  readonly #mayPresume: boolean;

  constructor(router: Router, tx: Transaction, mayPresume: boolean) {
    this.#router = router;
    this.#tx = tx;
    this.#mayPresume = mayPresume;
  }

  /** Whether the entries are known to be stored as they should be, so that they need neither a check nor a write. */
  mayStay(space: SpaceDefinition, admission: Admission | undefined, before: Stored, value: Value): boolean {
    if (admission === undefined || before.value === null || value === null) return false;
    const { claim } = admission;
    if (schemaVersionFor(space).version !== claim || schemaVersionOf(value).version !== claim) return false;
    // A migration leaves a row in its older version if its value stays.
    if (schemaVersionOf(before.value).version > claim || !keepsExpiry(before, value)) return false;
    // A lookup finds the held rows of its later pages by their held entries.
    return !joinedAttempts.has(this.#tx.attempt()) && this.#isMigrated(space, claim);
  }

  /** Whether the commit can check a unique entry in place of a read. Renewals must not use up the application's operations. */
  get mayRenew(): boolean {
    if (!this.#mayPresume || this.#tx.attempt().number > 1 || this.#tx.footprint.operationCount > 0) return false;
    return !this.#router.hasMemberBelow(levelOfRenewals);
  }

  #isMigrated(space: SpaceDefinition, version: number): boolean {
    const router = this.#router;
    const record = knownRecord(router, space.name);
    if (record?.version === version && record.migration === null) return true;
    // No commit is refused when a migration ends, so the handle has to ask. Until it knows, it writes all entries.
    const writer = writerOf(router, space);
    if (router.nowMs() >= writer.askedAtMs + askEveryMs) {
      writer.askedAtMs = router.nowMs();
      recordFor(router, space).catch(() => {});
    }
    return false;
  }
}

/** A duration counts from the commit, so it always moves the expiry. */
function keepsExpiry(before: Stored, value: Uint8Array): boolean {
  if (hasExpiry(value) && value[1] === ExpiryKind.after) return false;
  return dueMsOf(value, 0) === dueMsOf(before.value, before.version);
}
