/** Ordered batches, whose members commit at consecutive versions, so that each set of a hot key has its own. */
import { describe, expect, it } from 'vitest';
import { decodeBody, encodeBody } from '../../../client/wire/messages/codec.ts';
import { commitProtocols } from '../../../client/index.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { ABORT, operationKinds } from '../../../client/wire/messages/transaction.ts';
import { ExpiryKind, withExpiry } from '../../../client/wire/values/expiry.ts';
import { decodeValue, encodeValue } from '../../../client/wire/values/values.ts';
import { OperatorDecision } from '../../../node/commit/recovery/operator-decision.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { opened } from '../embedded/helpers.ts';
import { valueOf } from './bodies.ts';
import { a, b, Bench, c } from './coordinator/commits-bench.ts';
import { Replica } from './replica.ts';
import { keysIn, viewOf } from './topologies.ts';

const topology = new Topology(viewOf(3), 'n1');

function raiseLevel(replica, level) {
  replica.store.format.raise(level, () => {});
  replica.settle();
}

describe('a coordinator', () => {
  /** Commits these while two other batches are in flight. Returns their clients, and what is prepared next. */
  function together(level, requests) {
    const bench = new Bench();
    raiseLevel(bench.replica, level);
    for (const partition of [5, 6])
      bench.commit(bench.client(), 1, { writes: { [keysIn(topology, partition, 1)[0]]: 'x' } });
    const [inFlight] = bench.prepares();
    const clients = requests.map(() => bench.client());
    requests.forEach((request, i) => {
      const client = clients[i];
      if (request.value === undefined) return bench.commit(client, 1, request);
      const body = encodeBody([[], [a, request.value]]);
      bench.commits.onCommit(client, [Tag.commit, 1, 5_000, client.nextNumber(), 7, 0, 0, false, body, null]);
    });
    bench.vote(inFlight);
    const [prepare] = bench.prepares();
    return { bench, clients, prepare, body: decodeBody(prepare[7]) };
  }

  const sets = [{ writes: { [a]: 'one' } }, { writes: { [b]: 'other' } }, { writes: { [a]: null, [c]: 'too' } }];
  const add = { operations: [operationKinds.indexOf('add'), a, encodeValue(1), null, null] };

  it('gives the members consecutive versions, under a new number', () => {
    const { bench, clients, prepare, body } = together(3, sets);
    const [, , , number, , timestamp] = prepare;
    expect([body[2].length, body[5]]).toEqual([3, [0, 1, 2, 2]]);
    expect(number).toBeGreaterThan(Math.max(...body[2]));
    bench.vote(prepare);
    expect(clients.map((client) => client.take())).toEqual([
      [[Tag.committed, 1, timestamp, false]],
      [[Tag.committed, 1, timestamp + 1, true]],
      [[Tag.committed, 1, timestamp + 2, true]],
    ]);
  });

  it('takes one set of a key per batch below level 3', () => {
    const { body } = together(2, sets);
    expect([body.length, body[1].filter((field) => typeof field === 'string')]).toEqual([3, [a, b]]);
  });

  it.each([
    ['different keys', sets.slice(0, 2)],
    ['operations on one key', [add, add]],
  ])('makes an ordinary batch of %s', (_what, requests) => expect(together(3, requests).body).toHaveLength(3));

  it('applies an operation to the value that a set before it leaves', () => {
    const { body } = together(3, [add, { value: encodeValue(10) }, add]);
    expect(body[1].filter((_, i) => i % 2 === 1).map((value) => decodeValue(value))).toEqual([1, 10, 11]);
  });

  it('applies no operation to an uncommitted value that may have expired', () => {
    const { body } = together(3, [{ value: withExpiry(encodeValue(10), ExpiryKind.at, 1) }, add]);
    expect(body[1]).toHaveLength(2);
  });
});

describe('a replica', () => {
  const members = [7, 3, 5];

  function voter() {
    const replica = Replica.open(topology);
    raiseLevel(replica, 3);
    const writes = [a, valueOf('one'), a, null, a, valueOf('three')];
    const body = encodeBody([[b, 0], writes, members, [], 0, [0, 1, 2]]);
    replica.enter((participant) => participant.onPrepare('n2', [Tag.prepare, 'n2', 1, 9, 7, 100, 0, body]));
    replica.settle();
    return replica;
  }

  function decided(decision = 100) {
    const replica = voter();
    replica.enter((participant) => participant.onDecide('n2', [Tag.decide, 'n2', 1, 9, decision, null]));
    replica.settle();
    return replica;
  }

  const answers = (replica) =>
    members.map(
      (number) => replica.enter((each) => each.onRecover('n3', [Tag.recover, 'n2', 1, number, 1, 'n3', 7]))[0][1],
    );
  const outcomes = (replica) => answers(replica).map(([tag, , , , outcome]) => [tag, outcome]);
  const versionsIn = (tag) => [100, 101, 102].map((version) => [tag, version]);

  it('keeps every version, and protects the reads up to the last', () => {
    const { store, ledger } = decided();
    const values = [100, 101, 102].map((at) => store.past.history.entryAt(a, at).value);
    expect(values.map((value) => value && Buffer.from(value).toString())).toEqual(['one', null, 'three']);
    expect(ledger.readWatermark(topology.partitionOf(b))).toBe(102);
  });

  it('that coordinated the batch by 2PC stops only at a version that is not the member’s', () => {
    const replica = Replica.open(topology);
    raiseLevel(replica, 3);
    const body = encodeBody([[], [a, valueOf('one'), a, null, a, valueOf('three')], members, [], 0, [0, 1, 2]]);
    const prepare = [Tag.prepare, 'n1', 1, 9, 7, 100, commitProtocols.indexOf('2pc'), body];
    replica.enter((participant) => participant.onPrepare('n1', prepare));
    replica.enter((participant) => participant.onAccept('n1', [Tag.accept, 'n1', 1, 9, 0, 'n1', 100]));
    replica.settle();
    const fatal = (message) => {
      throw new Error(message);
    };
    const decisions = new OperatorDecision({ topology, ledger: replica.ledger, fatal });
    const hear = (version) => decisions.isAgainst('n3', [Tag.decide, 'n1', 1, members[2], version, null]);
    expect(hear(102)).toBe(false);
    expect(() => hear(100)).toThrow('is committed at 102 here');
  });

  it('reports the offset of a member while the batch is undecided', () => {
    expect(answers(voter()).map((answer) => [answer[0], answer[4], answer.at(-1)])).toEqual(
      [0, 1, 2].map((offset) => [Tag.batched, 9, { offset }]),
    );
  });

  it('reports the version of a member, also after a restart and when it is finished', () => {
    const replica = decided();
    expect(outcomes(replica)).toEqual(versionsIn(Tag.decide));
    const carried = replica.ledger.carry(Infinity);
    const restarted = replica.crash(1);
    expect(outcomes(restarted)).toEqual(versionsIn(Tag.decide));
    restarted.enter((participant) => participant.onMarks('n2', 1, [Tag.marks, 10, []]));
    restarted.settle();
    expect(outcomes(restarted)).toEqual(versionsIn(Tag.finished));

    const withoutVote = Replica.open(topology);
    for (const record of carried) withoutVote.ledger.replay(record);
    expect(outcomes(withoutVote), 'from the record that replaces a trimmed segment').toEqual(versionsIn(Tag.decide));
  });

  it('reports an abort for all members', () => {
    expect(outcomes(decided(ABORT))).toEqual(members.map(() => [Tag.decide, ABORT]));
  });
});

it.each([
  ['too few', [0]],
  ['out of order', [1, 0]],
  ['beyond the members', [0, 2]],
  ['not a list', 1],
])('a body with offsets that are %s is refused', (_what, offsets) => {
  expect(() => decodeBody(encodeBody([[], [a, null, a, null], [1, 2], [], 0, offsets]))).toThrow('bad offsets');
});

it('concurrent sets of a key apply in order, and a watch gets each at the version that its caller got', async () => {
  const db = await opened(':memory:');
  const { version: from } = await db.set(['hot', 1], -1);
  const written = await Promise.all(Array.from({ length: 100 }, (_, i) => db.set(['hot', 1], i)));
  const watched = [];
  for await (const { version, changes } of db.watch(['hot'], { from })) {
    if (watched.push([version, changes[0].value]) === written.length) break;
  }
  expect(watched).toEqual(written.map(({ version }, i) => [version, i]));
  expect(written[9].version - written[0].version, 'in one batch').toBe(9);
});
