import { expect, it } from 'vitest';
import { PermanentError, workflow, type WorkflowStep } from '../../../client/index.ts';
import { compensated, completed, dayMs, withRun } from './helpers.ts';

it('ships an approved order, and undoes one that has no approval after 30 days', () =>
  withRun(async ({ db, cluster, launch, start, send, result }) => {
    const calls: WorkflowStep[] = [];
    const bank = (step: WorkflowStep): void => void calls.push(step);
    const checkout = workflow('w', async (wf) => {
      await wf.transaction('reserve', (tx) => tx.add('stock', -1, { min: 0 }), { undo: (tx) => tx.add('stock', 1) });
      await wf.step('charge', bank, { undo: bank });
      if (!(await wf.receive<boolean>('approval', { timeoutMs: 30 * dayMs }))) throw new PermanentError('not approved');
      return 'shipped';
    });
    await db.set('stock', 2);
    await launch(checkout);
    await send('approval', true);
    expect(await result()).toEqual(completed('shipped'));
    await start(checkout, null, 'late');
    await cluster.skip(29 * dayMs);
    await start(checkout, null, 'sold out');
    expect(await result('sold out')).toEqual(compensated(expect.stringContaining('past its min')));
    await cluster.skip(dayMs);
    expect(await db.get('stock')).toBe(1);
    expect(await result('late')).toEqual(compensated('not approved'));
    expect(calls.map(({ id }) => id)).toEqual(['w/r/charge', 'w/late/charge', 'w/late/charge']);
    expect(new Set(calls.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(3);
  }));
