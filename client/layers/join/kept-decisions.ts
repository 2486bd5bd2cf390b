/**
 * The names of committed branches whose records are deleted. A restored or promoted copy of a database may still have such a branch
 * prepared, and recovery must then commit it.
 *
 * One expiring row holds the names of a batch that began in the same 47 seconds, so a lookup reads only the rows of that period.
 * The rows have a family of their own, which surveys do not read.
 */
import { featureFamily } from '../../keys/feature-keys.ts';
import type { PlainPart } from '../../keys/key-parts.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';

/** The last three digits of a name's time, and its random part. */
const suffixLength = 16;

const familyOf = (participant: string): readonly PlainPart[] => featureFamily('participant', participant, 'kept');

export interface Keeping {
  readonly branches: readonly string[];
  /** Can be Infinity. */
  readonly forMs: number;
}

/** `random` separates the rows of clients that finish overlapping batches. */
export function keepCommits(tx: Transaction, participant: string, { branches, forMs }: Keeping, random: number): void {
  const periods = new Map<string, string[]>();
  for (const branch of branches) {
    const period = branch.slice(0, -suffixLength);
    const suffixes = periods.get(period) ?? [];
    suffixes.push(branch.slice(-suffixLength));
    periods.set(period, suffixes);
  }
  const expiry = forMs === Infinity ? undefined : { expireInMs: forMs };
  for (const [period, suffixes] of periods)
    tx.set([familyOf(participant), period, `${suffixes[0]}-${random}`], suffixes, expiry);
}

export async function isKeptCommit(db: Handle, participant: string, branch: string): Promise<boolean> {
  for await (const { value } of db.list([familyOf(participant), branch.slice(0, -suffixLength)]))
    if (Array.isArray(value) && value.includes(branch.slice(-suffixLength))) return true;
  return false;
}
