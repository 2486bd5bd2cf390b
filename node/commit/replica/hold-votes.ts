/** What holds (store/hold-index.ts) add to a replica's vote. */
import { heldKeysIn, isRelease } from '../../../client/formats/holds.ts';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { isHoldKey } from '../../../client/wire/placement/hold-range.ts';
import type { ParsedBody } from '../body.ts';
import type { Ledger } from './ledger.ts';

type Locks = Pick<Ledger, 'heldKeys' | 'locks' | 'rangeLocks' | 'validates'>;

/**
 * A key by which the transaction conflicts with a hold, or by which a hold that it takes conflicts with a lock.
 * A release conflicts with no hold: it validates that its own is still in place, so any other on its keys is stale or will abort.
 */
export function heldKeyOf(body: ParsedBody, ledger: Locks): Key | undefined {
  const key = inWrites(body, ledger) ?? inReads(body, ledger);
  return key === undefined || isRelease(body) ? undefined : key;
}

function inWrites(body: ParsedBody, ledger: Locks): Key | undefined {
  const { heldKeys: holds, locks, rangeLocks } = ledger;
  for (let i = 0; i < body.writeKeys.length; i++) {
    const key = body.writeKeys[i] as Key;
    const partition = body.writePartitions[i] as number;
    if (!ledger.validates(partition)) continue;
    if (!isHoldKey(key)) {
      if (holds.holdOn(key, partition, true) !== undefined) return key;
      continue;
    }
    const row = body.writeValues[i] ?? null;
    // The hold's reads and ranges are still in the body, and are validated like any others.
    for (const held of row === null ? [] : heldKeysIn(row).written) {
      const isLocked = (locks.holderOf(held, true) ?? rangeLocks.holderOf(held, partition)) !== null;
      if (isLocked || holds.holdOn(held, partition, true) !== undefined) return held;
    }
  }
  return undefined;
}

function inReads(body: ParsedBody, ledger: Locks): Key | undefined {
  const holds = ledger.heldKeys;
  for (let i = 0; i < body.readKeys.length; i++) {
    const key = body.readKeys[i] as Key;
    const partition = body.readPartitions[i] as number;
    if (ledger.validates(partition) && holds.holdOn(key, partition, false) !== undefined) return key;
  }
  for (const range of body.ranges) {
    const [writer] = holds.writersIn(range, (_key, partition) => ledger.validates(partition));
    if (writer !== undefined) return writer[1];
  }
  return undefined;
}
