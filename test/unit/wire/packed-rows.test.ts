import { expect, it } from 'vitest';
import { ExpiryKind, withExpiry } from '../../../client/wire/values/expiry.ts';
import { isPackedRows, packRows, summaryOf, unpackRows } from '../../../client/wire/messages/packed-rows.ts';
import { EXPIRED, type PackedRows, type Rows } from '../../../client/wire/messages/range-messages.ts';

const x = Buffer.from('x');
const due = withExpiry(x, ExpiryKind.at, 77);
const rows: Rows = ['a\xff\0', 2 ** 52, x, 'b', 2, null, 'c', 3, due, 'd', 4, EXPIRED, 'e', 5, Buffer.alloc(0)];
const bare: Rows = ['a\xff\0', 2 ** 52, 0, 'b', 2, null, 'c', 3, 77, 'd', 4, EXPIRED, 'e', 5, 0];

it('rows round-trip unchanged, and their heads are the same with and without values', () => {
  for (const each of [rows, bare, []]) expect(unpackRows(packRows(each))).toEqual(each);
  expect(packRows(bare)).toEqual([packRows(rows)[0], null]);
  expect(summaryOf(packRows(rows))).toEqual({ count: 5, deletions: 2, firstDueMs: 77 });
});

it('a row has the bytes that the protocol specifies', () => {
  const hex = packRows(['k', 1, x]).map((bytes) => Buffer.from(bytes!).toString('hex'));
  expect(hex).toEqual([['0001', '3ff0000000000000', '0000000000000000', '6b'].join(''), '0000000178']);
});

it.each([0, 1])(
  'rows with part %i truncated are refused, and with any bit flipped are either refused or readable',
  (part) => {
    const whole = packRows(rows);
    const changed = (bytes: Uint8Array) => whole.with(part, bytes) as unknown as PackedRows;
    const bytes = whole[part]!;
    expect(isPackedRows(whole)).toBe(true);
    expect([...bytes.keys()].filter((end) => isPackedRows(changed(bytes.subarray(0, end))))).toEqual([]);
    const flipped = Array.from({ length: 8 * bytes.length }, (_, bit) =>
      changed(bytes.with(bit >> 3, bytes[bit >> 3]! ^ (1 << (bit & 7)))),
    );
    const numbers = flipped
      .filter(isPackedRows)
      .flatMap(unpackRows)
      .filter((field) => typeof field === 'number');
    expect(numbers.filter((number) => !Number.isSafeInteger(number) || number < 0)).toEqual([]);
  },
);
