/** Invariants on which a replica stops instead of sending a wrong message. Each case violates one on purpose. */
import { describe, expect, it } from 'vitest';
import { ABORT, type Key } from '../../../../client/wire/messages/transaction.ts';
import { LockTable } from '../../../../node/commit/replica/locks.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { Kind, type JournalRecord } from '../../../../node/store/records.ts';
import { bodyOf } from '../bodies.ts';
import { Replica } from '../replica.ts';
import { keysIn, viewOf } from '../topologies.ts';

const topology = new Topology(viewOf(3), 'n1');
const [a, b] = keysIn(topology, 0, 2) as [Key, Key];
const id = ['n2', 1, 5] as const;

const prepared = (timestamp: number, body = bodyOf({}, { [a]: 'x' })): JournalRecord => [
  Kind.prepared,
  ...id,
  7,
  0,
  timestamp,
  body,
];
const written = (version: number): JournalRecord => [Kind.outcome, 'n3', 1, 1, version, bodyOf({}, { [a]: 'before' })];

interface Case {
  readonly before: readonly JournalRecord[];
  readonly record: JournalRecord;
  readonly fault: RegExp;
}

const cases: Readonly<Record<string, Case>> = {
  'a vote lies above the version that it replaces': {
    before: [written(50)],
    record: prepared(50),
    fault: /a vote not above the version it replaces: n2:1:5, 50/,
  },
  'a vote lies above the versions that were read': {
    before: [written(50)],
    record: prepared(50, bodyOf({ [a]: 50 }, { [b]: 'x' })),
    fault: /a vote not above a version that was read: n2:1:5, 50/,
  },
  'a vote lies above the read watermark': {
    before: [[Kind.outcome, 'n3', 1, 1, 60, bodyOf({ [b]: 0 }, {})]],
    record: prepared(60),
    fault: /a vote for a write below the read watermark: n2:1:5, 60/,
  },
  'no vote follows a promise not to vote': {
    before: [[Kind.promised, ...id, 1, 'n3']],
    record: prepared(50),
    fault: /a vote after a promise not to vote: n2:1:5, 1/,
  },
  'a transaction gets only one vote': { before: [prepared(50)], record: prepared(50), fault: /a second vote: n2:1:5/ },
  'a promise is kept': {
    before: [[Kind.promised, ...id, 3, 'n3']],
    record: [Kind.accepted, ...id, 2, 'n3', 50],
    fault: /a ballot below the one promised: n2:1:5, 2, 3/,
  },
  'a decision is never changed': {
    before: [prepared(50), [Kind.outcome, ...id, ABORT, null]],
    record: [Kind.outcome, ...id, 50, null],
    fault: /decided twice: n2:1:5, 0, 50/,
  },
  'a decided transaction has no more ballots': {
    before: [[Kind.outcome, ...id, ABORT, null]],
    record: [Kind.promised, ...id, 1, 'n3'],
    fault: /a vote or promise on a decided transaction: n2:1:5, 0/,
  },
  'a commit includes its writes': {
    before: [],
    record: [Kind.outcome, ...id, 50, null],
    fault: /a commit without its writes: n2:1:5/,
  },
};

describe('a replica stops on a violation of the invariant that', () => {
  it.each(Object.entries(cases))('%s', (_belief, { before, record, fault }) => {
    const replica = Replica.open(topology);
    for (const each of before) replica.ledger.enter(each);
    expect(() => replica.ledger.enter(record)).toThrow(fault);
  });

  it('no more messages are sent about a finished transaction', () => {
    const replica = Replica.open(topology);
    replica.ledger.enterDurably([Kind.marks, 'n2', 1, 6, []]);
    replica.store.flush();
    replica.settle();
    expect(() => replica.ledger.enter(prepared(50))).toThrow(/a new entry for a finished transaction: n2:1:5/);
  });

  it('a locked key has no other holder', () => {
    const locks = new LockTable<string>();
    locks.lockShared(a, 'one');
    locks.lockExclusive(a, 'one');
    expect(() => locks.lockShared(a, 'another')).toThrow(/a shared lock on what somebody else writes/);
    expect(() => locks.lockExclusive(a, 'another')).toThrow(/an exclusive lock on what somebody else writes/);
    locks.lockShared(b, 'one');
    expect(() => locks.lockExclusive(b, 'another')).toThrow(/an exclusive lock on what somebody else reads/);
  });
});
