/** Commits that wait at a coordinator while the view changes. */
import { expect, it } from 'vitest';
import { Tag } from '../../../../client/wire/messages/messages.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { viewOf, withMove } from '../topologies.ts';
import { a, Bench, home } from './commits-bench.ts';

function queuedWhileMoving(partition: number) {
  const topology = new Topology(viewOf(3), 'n1');
  const bench = new Bench(topology);
  const client = bench.client();
  bench.lock(a);
  for (const request of [1, 2]) bench.commit(client, request, { writes: { [a]: 'x' } });
  topology.adopt(withMove(topology.view, partition, null, 'n3'));
  bench.pass(20);
  return { answers: client.take(), pending: bench.commits.pendingCount };
}

it('are returned to their client at once if their partition has moved', () => {
  expect(queuedWhileMoving(home)).toEqual({
    answers: [1, 2].map((request) => [Tag.failed, request, 'wrong-view', expect.any(String)]),
    pending: 0,
  });
});

it('keep their place if another partition has moved', () => {
  expect(queuedWhileMoving(home + 1)).toEqual({ answers: [], pending: 2 });
});
