import { expect, it } from 'vitest';
import { simulate } from '../../../node/testing/index.ts';
import { all, expectBefore, expectCommitOrder } from './story-order.ts';

it('explain shows that DTP decides on three durable votes alone', async () => {
  await simulate({ nodes: 3, seed: 1 }, async ({ db, sleep }) => {
    await sleep(1_000);
    const { transaction } = await db.set('account', 1);
    await sleep(1_000);
    const story = await db.explain(transaction);
    expectCommitOrder(story, transaction, 'dtp');
    expectBefore(story, [{ what: 'forced', message: 'vote' }, 3], [{ what: 'decided', fast: true }, 1]);
    expectBefore(story, [{ what: 'received', message: 'vote' }, 2], [{ what: 'decided' }, 1]);
    expect(all(story, { message: 'accept' })).toEqual([]);
  });
});
