import type { Attempt } from '../../transaction/attempt.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Environment } from '../../wire/environment.ts';
import type { BranchContext } from './participant.ts';

export function contextOf(
  attempt: Attempt<Transaction>,
  environment: Environment,
  { recorded, hasOtherBranches }: Pick<BranchContext, 'recorded' | 'hasOtherBranches'>,
): BranchContext {
  return {
    signal: attempt.signal,
    remainingMs: () => attempt.remainingMs,
    retry: (cause) => attempt.retry(cause),
    recorded,
    hasOtherBranches,
    after: (delayMs, action) => environment.after(delayMs, action),
    random: () => environment.randomUint32() / 2 ** 32,
  };
}
