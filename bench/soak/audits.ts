/** The checks of a soak run's data. Each rejects with what is wrong. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { Database, TenantSpace } from '../../client/index.ts';
import type { OrderEntry } from '../order-entry/application.ts';
import { upTo, usualSizes } from '../order-entry/inputs.ts';
import { callFamilies, familyOf, fulfilmentName, receipts } from './follow-ups.ts';
import type { Traffic } from './traffic.ts';

/** The totals of a snapshot may differ from the callers' only by the calls whose outcome they do not know yet. */
export async function auditSnapshot(db: Database, application: OrderEntry, traffic: Traffic): Promise<void> {
  const least = { ...traffic.committed };
  await using snapshot = await db.snapshot();
  const most = { ...traffic.possible };
  const stored = await application.audit(snapshot);
  assert.deepEqual(stored.broken, []);
  for (const total of ['orders', 'cents'] as const) {
    const isRight = stored[total] >= least[total] && stored[total] <= most[total];
    assert.ok(isRight, `${stored[total]} ${total} are stored, instead of ${least[total]} to ${most[total]}`);
  }
}

/** A dead letter or a stuck run also counts as unfinished. */
export async function isDrained(db: Database): Promise<boolean> {
  const { depth, deadLetters } = await db.queues.status(receipts);
  const runs = db.workflows.list(fulfilmentName);
  const { done } = await runs.next();
  await runs.return?.();
  return depth + deadLetters === 0 && done === true;
}

/** Needs all calls to have ended. Resolves to a digest of the rows that are overwritten most. */
export async function auditAtRest(db: Database, application: OrderEntry, traffic: Traffic): Promise<string> {
  assert.deepEqual(await application.audit(db), { ...traffic.committed, broken: [] });
  const { expected } = traffic;
  const stored = expected.map(() => 0);
  for (let family = 0; family < callFamilies; family++)
    for await (const { key, value } of db.list<number>([familyOf(family)])) stored[key[1] as number] = value;
  const wrong = stored.flatMap((value, id) => (value === expected[id] ? [] : `${id}: ${value}, not ${expected[id]}`));
  assert.ok(wrong.length === 0, `${wrong.length} calls have wrong effects: ${wrong.slice(0, 5).join('; ')}`);
  assert.ok(await isDrained(db), 'jobs or runs are unfinished');
  const digest = createHash('sha256');
  const { customer, stock } = application.rows as unknown as Record<
    'customer' | 'stock',
    TenantSpace<unknown, unknown, 'first'>
  >;
  const { warehouses, districts, customers, items } = usualSizes;
  for (const w of upTo(warehouses)) {
    // The customers are read through the index that the migration has built.
    const rows = [
      ...(await db.list(customer.in(w).by.first.range()).toArray()),
      ...(await db.list(stock.in(w)).toArray()),
    ];
    assert.equal(rows.length, districts * customers + items);
    for (const { key, value } of rows) digest.update(JSON.stringify([key, value]));
  }
  return digest.digest('hex');
}
