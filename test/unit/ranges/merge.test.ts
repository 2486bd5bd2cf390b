import { describe, expect, it } from 'vitest';
import { EXPIRED, type Rows } from '../../../client/wire/range-messages.ts';
import { mergePages } from '../../../node/ranges/merge.ts';

const [x, y] = [Buffer.from('x'), Buffer.from('y')];
const page = (rows: Rows, next: string | null = null, upTo = 9) => ({ rows, upTo, next });
const list = { since: null, limit: 10, isReverse: false };
const watch = { ...list, since: 0 };

describe('a merged page of a list', () => {
  it('has the newest version of each key, with its value whoever told that, and no deleted key', () => {
    const pages = [page(['a', 1, x, 'b', 2, 0, 'c', 3, x]), page(['a', 4, y, 'b', 2, y, 'c', 5, null, 'd', 1, x])];
    for (const each of [pages, pages.toReversed()]) expect(mergePages(each, list)).toEqual(page(['a', 4, y, 'b', 2, y, 'd', 1, x]));
  });

  it('ends where the first replica ends that has more', () => {
    expect(mergePages([page(['a', 1, x, 'b', 1, x], 'c'), page(['a', 1, x], 'b')], list)).toEqual(page(['a', 1, x], 'b'));
    const backwards = [page(['c', 1, x, 'b', 1, x], 'b'), page(['c', 1, x], 'c')];
    expect(mergePages(backwards, { ...list, isReverse: true })).toEqual(page(['c', 1, x], 'c'));
  });
});

describe('a merged page of a watch', () => {
  it('has each change once, knows an expiry if one replica does, and goes only as far as all have', () => {
    const pages = [page(['b', 1, x, 'a', 2, null, 'a', 7, x, 'b', 7, x]), page(['a', 2, EXPIRED, 'a', 7, x], 'b', 6)];
    expect(mergePages(pages, watch)).toEqual(page(['b', 1, x, 'a', 2, EXPIRED, 'a', 7, x], 'b', 6));
  });

  it('ends inside a version that no frame could hold', () => {
    const large = Buffer.alloc(512 * 1_024);
    const { rows, upTo, next } = mergePages([page(['a', 5, large]), page(['b', 5, large])], watch);
    expect([rows.length, upTo, next]).toEqual([3, 4, 'b']);
  });
});
