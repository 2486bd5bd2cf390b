import { expect, it } from 'vitest';
import { EntryKind } from '../../../client/formats/ledger/entry.ts';
import { pendingRange, pendingWrites, stamped } from '../../../client/formats/ledger/pending.ts';
import { partBytesMax } from '../../../client/formats/ledger/rows.ts';
import { Backlog } from '../../../node/ledger/backlog.ts';

/** The rows of the record that is committed at `version`. */
function record(version, valueBytes) {
  const change = { kind: EntryKind.value, version: 0, key: 'a', value: Buffer.alloc(valueBytes) };
  const writes = pendingWrites(`${pendingRange.from}${version}`, [change]);
  const keys = writes.filter((_, i) => i % 2 === 0);
  return keys.map((key, i) => ({ key, version, value: stamped(key, version, writes[2 * i + 1]) }));
}

/** A listing keeps two rows, so it ends inside the second record. `beforeSecondList` can delete rows. */
function backlogOf(beforeSecondList) {
  const stored = [...record(1, 1), ...record(2, partBytesMax), ...record(3, 1)];
  expect(stored.map(({ version }) => version)).toEqual([1, 2, 2, 3]);
  let lists = 0;
  const valueOf = (wanted) => ({ value: stored.find(({ key }) => key === wanted)?.value ?? null });
  const done = (value) => ({ [Symbol.iterator]: () => ({ next: () => ({ done: true, value }) }) });
  const rows = {
    page() {
      if (++lists === 2) beforeSecondList(stored);
      return done({ rows: [...stored], next: null });
    },
    get: (key) => done(valueOf(key)),
    getMany: (keys) => done(keys.map(valueOf)),
  };
  const backlog = new Backlog(rows, null, 3, 2);
  return () => backlog.next().next().value?.changes[0].version;
}

it('a record continues in the next listing', () => {
  const next = backlogOf(() => {});
  expect([next(), next(), next(), next()]).toEqual([1, 2, 3, undefined]);
});

it('a seal by another node between two listings causes a conflict', () => {
  const next = backlogOf((stored) => stored.splice(0, 3));
  expect(next()).toBe(1);
  expect(next).toThrow(expect.objectContaining({ code: 'conflict' }));
});
