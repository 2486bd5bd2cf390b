import { expect, it } from 'vitest';
import { Run, RunWriter } from '../../../node/store/history/run.ts';

it("a history run keeps no part of the buffer pool from which the table's rows come", () => {
  const writer = new RunWriter(1, 1, (bytes) => Buffer.alloc(bytes));
  writer.add(5, { key: 'k', partition: 0, version: 1, until: 3 }, Buffer.from('old value'));
  const facts = writer.end(3);
  const pool = Buffer.alloc(65_536);
  let used = 0;
  const get = (key) => {
    const [, row] = writer.puts.find(([stored]) => stored.equals(key));
    used += row.copy(pool, used);
    return pool.subarray(used - row.length, used);
  };
  const run = new Run(facts, { get }, () => expect.unreachable());
  const values = () => [...run.replacedUpTo('k', 5, 2)].map(({ value }) => String(value));

  expect(values()).toEqual(['old value']);
  pool.fill(0);
  expect(values()).toEqual(['old value']);
});
