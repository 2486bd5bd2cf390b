/** The rows that keep a transaction's keys held while another database decides it. formats/holds.ts defines them. */
import type { Key } from '../messages/transaction.ts';
import { featureRange } from './feature-range.ts';

export const levelOfHolds = 4;

const from = `${featureRange.from}\x02hold\0`;

export const holdRange: { readonly from: Key; readonly to: Key } = { from, to: `${from}\xff` };

export function isHoldKey(key: Key): boolean {
  return key.charCodeAt(0) === 5 && key.startsWith(from);
}

/** A hold is named after a record under this prefix. So it needs the rights of a participant, and operators can see it. */
export const recordPrefix: Key = `${featureRange.from}\x02participant\0`;
