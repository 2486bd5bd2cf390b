/** Makes what the transactions of one handle share. */
import type { Router } from './connection/routing.ts';
import { Ids } from './transaction/ids.ts';
import { Numbers } from './transaction/numbers.ts';
import type { TransactionSetup } from './transaction/transaction-setup.ts';
import type { Handle } from './data/handle.ts';
import { Transaction } from './transaction-api.ts';
import { repairAfter } from './data/schemas/refusals.ts';

export function transactionSetupOf(db: Handle<Transaction>, router: Router): TransactionSetup<Transaction> {
  return {
    numbers: new Numbers(
      (fn) => db.transaction(fn),
      () => router.nowMs(),
    ),
    ids: new Ids(router.environment),
    create: (parts) => new Transaction(parts, db),
    repair: (refusal, footprint) => repairAfter(db, refusal, footprint),
  };
}
