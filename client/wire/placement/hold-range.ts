/** The rows that keep a transaction's keys held while another database decides it. formats/holds.ts defines them. */
import type { Key } from '../messages/transaction.ts';
import { featureRange } from './feature-range.ts';

export const levelOfHolds = 4;
export const levelOfDiscardedWrites = 5;

const from = `${featureRange.from}\x02hold\0`;

export const holdRange: { readonly from: Key; readonly to: Key } = { from, to: `${from}\xff` };

/** The key part that follows the name of a hold in the rows that keep its discarded writes. */
export const discardedPart = '\x02discarded\0';

export function isInHoldRange(key: Key): boolean {
  return key.charCodeAt(0) === 5 && key.startsWith(from);
}

export function isHoldKey(key: Key): boolean {
  return isInHoldRange(key) && !key.includes(discardedPart);
}

/** Such a row locks nothing. */
export function isDiscardedKey(key: Key): boolean {
  return isInHoldRange(key) && key.includes(discardedPart);
}

/** The branch that a node's message names as the holder of a key. Nodes of all releases use these words. */
export function holderNamedIn(message: string): string | undefined {
  return /held until the database of branch ([\w-]+)/.exec(message)?.[1];
}

/** A hold is named after a record under this prefix. So it needs the rights of a participant, and operators can see it. */
export const recordPrefix: Key = `${featureRange.from}\x02participant\0`;
