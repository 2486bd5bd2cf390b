/**
 * The jobs and runs that follow orders and payments. Each of those calls writes a row of its own, and each later effect
 * adds its own power of ten to that row. The digits thus show how often every effect has happened.
 */
import { PermanentError, queue, workflow, type Key, type Transaction } from '../../client/index.ts';
import { epochMs } from '../usage.ts';

export interface FollowUp {
  readonly call: number;
  readonly sentAtMs: number;
}

const effects = { committed: 1, mailed: 10, reserved: 100, shipped: 1_000, released: 10_000 } as const;

export const callFamilies = 64;
export const familyOf = (call: number): [string, number] => ['call', call % callFamilies];
export const rowOf = (call: number): Key => [familyOf(call), call];

const hasRun = (call: number): boolean => call % 10 === 0;
const isDeclined = (call: number): boolean => call % 100 === 0;

export const apply =
  (effect: keyof typeof effects, call: number) =>
  (tx: Transaction): void =>
    void tx.add(rowOf(call), effects[effect]);

export const receipts = queue<FollowUp>('receipts');
export const fulfilmentName = 'fulfilment';

export const fulfilment = (onShipped: (order: FollowUp) => void) =>
  workflow(fulfilmentName, async (wf, order: FollowUp) => {
    const { call } = order;
    await wf.transaction('reserve', apply('reserved', call), { undo: apply('released', call) });
    if (await wf.step('charge', () => isDeclined(call))) throw new PermanentError('declined');
    await wf.sleep('pack', 200);
    await wf.transaction('ship', apply('shipped', call));
    await wf.step('notify', () => onShipped(order));
  });

export function followUp(tx: Transaction, kind: 'newOrder' | 'payment', call: number): void {
  tx.set(rowOf(call), effects.committed);
  const message = { call, sentAtMs: epochMs() };
  if (kind === 'payment') tx.enqueue(receipts, message);
  else if (hasRun(call)) tx.startWorkflow(fulfilmentName, message);
}

/** The value of a committed call's row when its job or run has ended. */
export function finalValue(kind: 'newOrder' | 'payment', call: number): number {
  const { committed, mailed, reserved, shipped, released } = effects;
  if (kind === 'payment') return committed + mailed;
  return hasRun(call) ? committed + reserved + (isDeclined(call) ? released : shipped) : committed;
}
