/** What a replica still enforces after a restart. */
import { expect, it } from 'vitest';
import { encodeBody } from '../../../../client/wire/messages/codec.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { ClosedTimestamps } from '../../../../node/ranges/closed-timestamps.ts';
import { Kind } from '../../../../node/store/records.ts';
import { bodyOf } from '../bodies.ts';
import { Replica } from '../replica.ts';
import { viewOf } from '../topologies.ts';

const topology = new Topology(viewOf(3), 'n1');
const { epoch, partitions } = topology.view;
const earliestWrite = ({ ledger }: Replica) => ledger.timestampFor(ledger.parse(bodyOf({}, { b: 'x' })), 1);

it('keeps the locks of all votes that share a journal record', () => {
  const before = Replica.open(topology);
  before.store.placement.raise(2, () => {});
  before.settle();
  const keys = ['a', 'b', 'c', 'd'];
  for (const [number, key] of keys.entries())
    before.ledger.enterDurably([Kind.prepared, 'n2', 1, number + 1, epoch, 0, 500, bodyOf({}, { [key]: 'x' })]);
  before.settle();
  const after = before.crash(0);
  expect(keys.map((key) => after.holder(key, false)?.number)).toEqual([1, 2, 3, 4]);
});

it('keeps writes above a closed timestamp', () => {
  const before = Replica.open(topology);
  const closed = new ClosedTimestamps({ ...before, during: (work) => work() });
  const answers: boolean[] = [];
  closed.raise(0, partitions, 9_000);
  closed.whenDurable(9_000, (isDurable) => answers.push(isDurable));
  before.settle();
  expect(answers).toEqual([true]);
  expect(earliestWrite(before.crash(0))).toBeGreaterThan(9_000);
});

it('keeps writes above a transaction that has listed their range', () => {
  const before = Replica.open(topology);
  const body = Uint8Array.from(encodeBody([[], ['z', null], [], ['a', 'c', 0, partitions, 10]]));
  before.ledger.enter([Kind.prepared, 'n2', 1, 1, epoch, 0, 9_000, body]);
  before.ledger.enterDurably([Kind.outcome, 'n2', 1, 1, 9_000, null]);
  before.settle();
  expect(earliestWrite(before)).toBeGreaterThan(9_000);
  expect(earliestWrite(before.crash(0))).toBeGreaterThan(9_000);
});
