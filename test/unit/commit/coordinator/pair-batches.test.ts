/** Which transactions share a batch across two replica groups, and what its abort means for them. */
import { describe, expect, it } from 'vitest';
import { addNames, fieldsOf, namesOf } from '../../../../client/wire/messages/fields.ts';
import { AbortReason, Tag, Vote, type Commit, type Failed } from '../../../../client/wire/messages/messages.ts';
import { ABORT } from '../../../../client/wire/messages/transaction.ts';
import { listOf } from '../../../../client/wire/placement/full-view.ts';
import { parseBody, type ParsedBody } from '../../../../node/commit/body.ts';
import { BatchLimit } from '../../../../node/commit/coordinator/flow/batch-aborts.ts';
import { Batches, type BatchMember } from '../../../../node/commit/coordinator/batches.ts';
import { isAloneAcrossGroups, type PendingCommit } from '../../../../node/commit/coordinator/pending-commit.ts';
import { protocols } from '../../../../node/commit/protocols/registry.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { bodyOf } from '../bodies.ts';
import { keysIn, viewOf, withMove } from '../topologies.ts';
import { Bench } from './commits-bench.ts';

const groups = [
  ['n1', 'n2'],
  ['n2', 'n3'],
  ['n3', 'n1'],
];
const plain = viewOf(3, 2);
/** Partitions 0 and 3 have the first group, 1 and 4 the second, and 2 the third. */
const view = {
  ...plain,
  replicas: listOf(
    plain.members,
    Array.from({ length: 16 }, (_, i) => groups[i % 3]!),
  ),
};
const placed = new Topology(view, 'n1');
const keyOf = (partition: number, member: number) => keysIn(placed, partition, member).at(-1)!;

function transfer(partitions: number[], member: number) {
  const each = <T>(value: T) => Object.fromEntries(partitions.map((partition) => [keyOf(partition, member), value]));
  return bodyOf(each(0), each('value'));
}

describe('a batch on two groups', () => {
  type Traits = Partial<Omit<BatchMember, 'body'>> & { body?: Partial<ParsedBody>; isFollowed?: boolean };

  function stage() {
    const topology = new Topology(view, 'n1');
    const deferred: (() => void)[] = [];
    const started: number[][] = [];
    const batches = new Batches({
      topology,
      incarnation: 1,
      clock: { next: () => 1 },
      during: (work) => work(),
      defer: (action) => deferred.push(action),
      coordinator: { start: ({ number, body }) => started.push([...body.others, number]) },
    });
    let number = 0;
    const add = (partitions: number[], traits: Traits = {}) => {
      const bytes = transfer(partitions, ++number);
      const body = { ...parseBody(bytes, topology.partitionOf), ...traits.body };
      const usual = { number, bytes, epoch: view.epoch, protocolNumber: 0, protocol: protocols[0]!, deadlineAtMs: 1 };
      batches.add({ ...usual, onOutcome() {}, onHandedOver() {}, ...traits, body }, traits.isFollowed);
    };
    const departures = () => {
      for (const action of deferred.splice(0)) action();
      return started.sort();
    };
    return { topology, add, departures };
  }

  it('takes the transactions on exactly those groups, whatever their homes are', () => {
    const { add, departures } = stage();
    for (const partitions of [[0, 1], [4, 3], [0, 1, 3], [0], [1], [0, 2], [2, 1], [0, 1, 2]]) add(partitions);
    expect(departures()).toEqual([[1, 2, 3], [4], [5], [6], [7], [8]]);
  });

  it.each<[string, Traits]>([
    ['another protocol', { protocolNumber: 1, protocol: protocols[1]! }],
    ['a range', { body: { ranges: [{ from: 'a', to: 'b', first: 0, end: 1, at: 1 }] } }],
    ['an expiry deletion', { body: { dueMs: 1 } }],
    ['a ledger key', { isRecorded: true }],
    ['the release of a hold', { isRelease: true }],
    ['followers', { isFollowed: true }],
    ['a reason to go alone', { isAloneAcrossGroups: true }],
  ])('takes no transaction with %s', (_what, traits) => {
    const { add, departures } = stage();
    for (const each of [{}, traits, traits, {}]) add([0, 1], each);
    expect(departures()).toEqual([[1, 4], [2], [3]]);
  });

  it('takes no hold, and no commit of the node itself', () => {
    const isAlone = (traits: object) =>
      isAloneAcrossGroups({ joined: null, turns: 0, client: { level: 4 }, ...traits } as PendingCommit);
    expect(isAlone({})).toBe(false);
    expect(isAlone({ hold: { step: 'take' } })).toBe(true);
    expect(isAlone({ client: {} })).toBe(true);
  });

  it('does not start after a partition of any member has moved', () => {
    const { topology, add, departures } = stage();
    const reasons: unknown[] = [];
    for (const partitions of [
      [0, 1],
      [4, 3],
    ])
      add(partitions, { onOutcome: (_decision, { reason }) => reasons.push(reason) });
    topology.adopt(withMove(view, 3, 'n3', 'n2'));
    expect(departures()).toEqual([]);
    expect(reasons).toEqual(['moved', 'moved']);
  });

  it('shrinks to one member under contention, and has eight again within 400 commits', () => {
    const limit = new BatchLimit();
    for (let i = 0; i < 10_000; i++) limit.record(2, true);
    expect(limit.value).toBe(1);
    for (let i = 0; i < 400; i++) limit.record(1, false);
    expect(limit.value).toBeGreaterThanOrEqual(8);
  });
});

describe('the members of a batch on two groups', () => {
  /** The transfers 1 and 2 have been prepared as one batch. */
  function stage() {
    const bench = new Bench(new Topology(view, 'n1'));
    const client = Object.assign(bench.client(), { level: 5 });
    const send = (request: number, member: number, { lease = 0, names = {} } = {}) => {
      const commit: Commit = [
        Tag.commit,
        request,
        5_000,
        client.nextNumber(),
        7,
        0,
        lease,
        true,
        transfer([0, 1], member),
        null,
      ];
      bench.commits.onCommit(client, addNames(commit, names));
    };
    const prepared = () => {
      bench.run();
      return bench.prepares().map((prepare) => [...parseBody(prepare[7], placed.partitionOf).others, prepare[3]]);
    };
    send(1, 1);
    send(2, 2);
    const [batch] = prepared();
    expect(batch).toHaveLength(2);
    const refuse = (vote: Vote, byN2: string | null, byN3 = byN2) => {
      bench.coordinator.onVote('n2', [Tag.vote, 'n1', 1, batch![1]!, vote, 0, byN2, null]);
      bench.coordinator.onVote('n3', [Tag.vote, 'n1', 1, batch![1]!, vote, 0, byN3, null]);
      bench.run();
      bench.answerReads();
      const answers = client.take();
      const resends = answers.filter(
        (answer): answer is Failed => answer[0] === Tag.failed && answer[2] === 'number-void',
      );
      return {
        resent: resends.map((answer) => fieldsOf(answer).request),
        leases: resends.map((answer) => namesOf(answer)['resend'] as number),
        aborted: answers.flatMap((answer) => (answer[0] === Tag.aborted ? [fieldsOf(answer)] : [])),
      };
    };
    const recover = () => bench.coordinator.onDecide([Tag.decide, 'n1', 1, batch![1]!, ABORT, null]);
    return { send, prepared, refuse, recover };
  }

  it('keep their places in the key queue until the batch is decided', () => {
    const { send, prepared, refuse } = stage();
    send(3, 1);
    expect(prepared()).toEqual([]);
    const { resent, leases, aborted } = refuse(Vote.stale, keyOf(1, 2));
    expect(resent).toEqual([1]);
    expect(aborted).toMatchObject([{ request: 2, reason: AbortReason.stale }]);
    expect(leases).toEqual([0]);
    expect(prepared()).toHaveLength(1);
  });

  it('are blamed for a lock only if the replicas agree', () => {
    expect(stage().refuse(Vote.conflict, keyOf(1, 1)).resent).toEqual([2]);
    expect(stage().refuse(Vote.conflict, keyOf(1, 1), keyOf(1, 2)).resent).toEqual([1, 2]);
  });

  it('are sent again if an outcome query for one of them has stopped the batch', () => {
    expect(stage().refuse(Vote.superseded, null).resent).toEqual([1, 2]);
    const overtaken = stage();
    overtaken.recover();
    expect(overtaken.refuse(Vote.superseded, null).resent).toEqual([1, 2]);
  });

  it('include no joined transaction', () => {
    const { send, prepared } = stage();
    send(3, 3, { names: { joinedRunMs: 1 } });
    send(4, 4);
    send(5, 5);
    expect(prepared().map(({ length }) => length)).toEqual([1, 2]);
  });
});
