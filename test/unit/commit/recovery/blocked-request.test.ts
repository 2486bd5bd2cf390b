/** Of four replicas, n4 is dead, and the link between n1 and n2 is broken. Only n3 reaches a majority. */
import { expect, it } from 'vitest';
import { addNames } from '../../../../client/wire/messages/fields.ts';
import { Tag } from '../../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED } from '../../../../client/wire/messages/transaction.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { viewOf } from '../topologies.ts';
import { all, Bench, name } from './recovery-bench.ts';

function replica(self: string, ...unreachable: string[]) {
  const bench = new Bench(new Topology({ ...viewOf(4), replicationFactor: 4 }, self), { levels: { current: 5 } });
  for (const node of unreachable) bench.outbox.down.add(node);
  return bench;
}

const sentTo = (node: string, bench: Bench) => bench.outbox.take().findLast(([to]) => to === node)[1];

function requestsOfVoter() {
  const voter = replica('n2', 'n1', 'n4');
  voter.held = true;
  voter.start();
  const first = sentTo('n3', voter);
  voter.pass(1_000);
  voter.pass(1_000);
  return { first, whenBlocked: sentTo('n3', voter) };
}

it('a replica without a vote decides the transaction of a blocked one', () => {
  const { first, whenBlocked } = requestsOfVoter();
  const other = replica('n3', 'n4');
  other.recovery.onRecover('n2', first);
  expect(other.recovery.activeCount).toBe(0);
  other.recovery.onRecover('n2', whenBlocked);
  for (const node of all) other.promise(node, { timestamp: node === 'n2' ? 100 : 0 });
  for (const node of all) other.accepted(node);
  expect(sentTo('n2', other)).toEqual([Tag.decide, ...name, ABORT, null]);
});

it('a replica tells the blocked one that the transaction is finished elsewhere', () => {
  const other = replica('n3', 'n4');
  other.recovery.onRecover('n2', requestsOfVoter().whenBlocked);
  other.promise('n2', { timestamp: 100 });
  other.promise('n3');
  other.finished('n1', ABORT);
  expect(sentTo('n2', other)).toEqual([Tag.finished, ...name, UNDECIDED]);
});

it('a replica that would be blocked too starts nothing', () => {
  const other = replica('n3', 'n1', 'n4');
  other.recovery.onRecover('n2', requestsOfVoter().whenBlocked);
  expect(other.recovery.activeCount).toBe(0);
});

it('a replica asks for help if it reaches a majority only with a failed disk', () => {
  const health = { observedFaultOf: (node) => (node === 'n4' ? 'failed-disk' : null) };
  const [voter, other] = ['n2', 'n3'].map(
    (self) => new Bench(new Topology({ ...viewOf(4), replicationFactor: 4 }, self), { levels: { current: 5 }, health }),
  );
  voter.outbox.down.add('n1');
  voter.held = true;
  voter.start();
  voter.pass(1_000);
  voter.pass(1_000);
  other.recovery.onRecover('n2', sentTo('n3', voter));
  expect(other.recovery.activeCount).toBe(1);
});

it.each([[true], [[0]], [[99, 0]], [[0, -1]], [[0, 1e9]], [[0, '0']]])('the extension %j is ignored', (blocked) => {
  const other = replica('n3', 'n4');
  other.recovery.onRecover('n2', addNames([Tag.recover, ...name, 1, 'n2', 7], { blocked }));
  expect(other.recovery.activeCount).toBe(0);
});
