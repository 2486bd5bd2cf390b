import { expect, it } from 'vitest';
import { encodeKey } from '../../../client/keys/keys.ts';
import { present } from '../../../client/ranges/instant.ts';
import { asking } from '../../../client/ranges/page-call.ts';
import { Pager } from '../../../client/ranges/pages.ts';
import { select } from '../../../client/ranges/selector.ts';
import { routerOf } from '../../../client/router-of.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';
import { simulate } from '../../../node/testing/index.ts';

it('deleteAll goes in table order, and a list behind the deleted keys takes one request', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    const count = 2_500;
    for (let from = 0; from < count; from += 500)
      await db.transaction((tx) => Array.from({ length: 500 }, (_, i) => tx.set(['row', from + i], i)));
    const { version } = await db.set(['row', count], 'last');
    expect(await db.deleteAll({ start: ['row', 0], end: ['row', count] })).toBe(count);

    const router = routerOf(db);
    const { partitions: partitionCount } = router.view;
    const pager = new Pager(router, asking(router, {}), {
      ...select(['row'], partitionCount),
      moment: present,
      flags: 0,
    });
    expect(await pager.next(1)).toMatchObject({ count: 1 });

    const partitionsPerBatch: number[] = [];
    for await (const { changes } of db.watch(['row'], { from: version })) {
      const partitions = new Set(changes.map(({ key }) => partitionOf(encodeKey(key), partitionCount)));
      if (partitionsPerBatch.push(partitions.size) === count / 500) break;
    }
    // The first batch is a window of its own. The other four share one.
    const others = partitionsPerBatch.slice(1);
    expect(others.reduce((sum, size) => sum + size)).toBeLessThanOrEqual(partitionCount + 3);
  }));
