/** The short path of a coordinator that is a transaction's only replica. */
import { expect, it, vi } from 'vitest';
import { encodeBody } from '../../../client/wire/messages/codec.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { protocolNumber, type CommitProtocolName } from '../../../client/wire/messages/protocols.ts';
import { ABORT, type Decision } from '../../../client/wire/messages/transaction.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { Group } from './group.ts';

/** Starts a write on n1, and leaves its flush pending. */
function begin(ids = ['n1'], protocol: CommitProtocolName = 'dtp') {
  const members = ids.map((id) => ({ id, url: `ws://${id}:1`, weight: 1, zone: null }));
  const group = new Group(
    { epoch: 1, cluster: 'c', partitions: 1, replicationFactor: ids.length, members },
    new Random('sole'),
  );
  const node = group.member('n1');
  node.runtime.settle();
  const sent = vi.spyOn(node.loopback, 'push');
  const outcomes: Decision[] = [];
  const id = node.start(encodeBody([[], ['key', Uint8Array.of(1)]]), protocolNumber(protocol), (outcome) =>
    outcomes.push(outcome),
  );
  const untilAnswered = (): void => {
    for (let steps = 0; outcomes.length === 0 && steps < 100; steps++) node.runtime.step();
  };
  return { group, node, id, outcomes, untilAnswered, tags: () => sent.mock.calls.map(([[tag]]) => tag) };
}

it('shows and answers a commit after one flush, without a vote, decision or acknowledgement', () => {
  const { node, outcomes, untilAnswered, tags } = begin();
  const { flushes } = node.store.stats;
  expect([outcomes, node.store.head('key'), node.ledger.locks.size]).toEqual([[], undefined, 1]);
  untilAnswered();
  expect([outcomes, node.store.stats.flushes, node.ledger.locks.size]).toEqual([
    [node.store.head('key')?.version],
    flushes + 1,
    0,
  ]);
  node.runtime.settle();
  expect([tags(), node.core.coordinator.runningCount]).toEqual([[Tag.prepare], 0]);
});

it('keeps an answered commit unfinished while its outcome is not durable, and recovers it after a crash', () => {
  const { group, node, id, outcomes, untilAnswered } = begin();
  untilAnswered();
  expect(node.core.coordinator.marks(id.number + 1)).toEqual([Tag.marks, id.number + 1, [id.number]]);
  group.crash('n1');
  group.member('n1').recover(id, [0], (outcome) => outcomes.push(outcome));
  group.calm(2);
  expect(outcomes).toEqual(Array(2).fill(group.member('n1').store.head('key')?.version));
});

it('aborts if the flush ends after the timeout', () => {
  const { group, node, outcomes } = begin();
  group.nowMs += 1_000;
  node.tick();
  group.calm(2);
  expect([outcomes, node.store.head('key')]).toEqual([[ABORT], undefined]);
});

it('is not taken with a second replica, or under a protocol that stores its decision', () => {
  for (const { node, tags } of [begin(['n1', 'n2']), begin(['n1'], '2pc')]) {
    node.runtime.settle();
    expect(tags()).toContain(Tag.vote);
  }
});
