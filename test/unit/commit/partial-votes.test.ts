/** A transaction on two groups of n4, which is out of sync in the first. */
import { describe, expect, it } from 'vitest';
import { addNames, fieldsOf, namesOf } from '../../../client/wire/messages/fields.ts';
import { Tag, Vote } from '../../../client/wire/messages/messages.ts';
import { commitProtocols } from '../../../client/wire/messages/protocols.ts';
import { ABORT, UNDECIDED } from '../../../client/wire/messages/transaction.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { bodyOf, valueOf } from './bodies.ts';
import { Bench as CoordinatorBench } from './coordinator/coordinator-bench.ts';
import { Bench as RecoveryBench, id, name } from './recovery/recovery-bench.ts';
import { Replica } from './replica.ts';
import { only } from './scripted-outbox.ts';
import { keysIn, partitionWhere, viewOf } from './topologies.ts';

const at = (self) => new Topology(viewOf(4, 3, 64), self);
const topology = at('n4');
const arriving = partitionWhere(topology, (members) => members.join() === 'n1,n2,n4');
const beside = partitionWhere(topology, (members, each) => members.join() === 'n1,n2,n4' && each !== arriving);
const other = partitionWhere(topology, (members) => members.join() === 'n2,n3,n4');
const [x, y, z] = [arriving, other, beside].map((partition) => keysIn(topology, partition, 1)[0]);
const onlyIn = ['n2 n3 n4'];

function receiver(level = 5) {
  const replica = Replica.open(topology);
  replica.levels.current = level;
  replica.store.syncState.markArriving(arriving);
  return replica;
}

function voteOf(replica, body = bodyOf({ [x]: 0, [y]: 0 }, { [x]: 'x', [y]: 'y' })) {
  const atOnce = replica.enter((participant) => participant.onPrepare('n1', [Tag.prepare, ...name, 7, 50, 0, body]));
  const [[, message]] = only([...atOnce, ...replica.settle()], Tag.vote);
  return { vote: fieldsOf(message).vote, ...namesOf(message) };
}

describe('a replica that is out of sync for one partition', () => {
  it('votes OK in its other group, and locks all keys', () => {
    const replica = receiver();
    expect(voteOf(replica)).toEqual({ vote: Vote.ok, onlyIn });
    for (const key of [x, y]) expect(replica.holder(key, false)).toEqual(id);
  });

  it('votes NO while a member may run an older program', () => {
    expect(voteOf(receiver(4))).toEqual({ vote: Vote.unsure });
  });

  it('votes NO if the other partition has the same group', () => {
    expect(voteOf(receiver(), bodyOf({}, { [x]: 'x', [z]: 'z' }))).toEqual({ vote: Vote.unsure });
  });

  it.each([
    { partition: arriving, key: x, vote: Vote.ok },
    { partition: other, key: y, vote: Vote.stale },
  ])('validates reads only where it is in sync (vote $vote)', ({ partition, key, vote }) => {
    const replica = receiver();
    replica.store.install(partition, key, 10, valueOf('old'));
    expect(voteOf(replica)).toMatchObject({ vote });
  });

  it('reports the same groups after its resync and a restart', () => {
    const replica = receiver();
    voteOf(replica);
    replica.store.syncState.markInSync(arriving);
    const restarted = replica.crash(1);
    restarted.enter((participant) => participant.onRecover('n2', [Tag.recover, ...name, 1, 'n2', 7]));
    const [[, promise]] = only(restarted.settle(), Tag.promise);
    expect(namesOf(promise)).toEqual({ onlyIn });
  });

  it('keeps the groups when a checkpoint journals the vote again', () => {
    const replica = receiver();
    voteOf(replica);
    const [carried] = replica.ledger.carry(Infinity);
    expect(carried.at(-1)).toEqual(onlyIn);
  });
});

describe.each([
  { voters: ['n1', 'n2'], dead: 'n3', decision: 100 },
  { voters: ['n2', 'n3'], dead: 'n1', decision: ABORT },
])('a partial vote without $dead gives the decision $decision', ({ voters, dead, decision }) => {
  it.each(commitProtocols)('under %s', (protocol) => {
    const bench = new CoordinatorBench(at('n1'), protocol);
    bench.start(id.number, [x, y]);
    for (const voter of voters) bench.vote(voter, id.number, Vote.ok);
    bench.coordinator.onVote('n4', addNames([Tag.vote, ...name, Vote.ok, 100, null, null], { onlyIn }));
    bench.coordinator.peerDown(dead);
    for (const acceptor of ['n1', 'n2', 'n4']) bench.accepted(acceptor, id.number);
    const told = new Map(only(bench.outbox.take(), Tag.decide));
    expect(fieldsOf(told.get('n4'))).toMatchObject({ decision });
  });

  it('in a recovery', () => {
    const bench = new RecoveryBench(at('n2'));
    bench.start([arriving, other]);
    const promise = [Tag.promise, ...name, 1, 'n2', Vote.ok, 100, 7, 0, -1, '', UNDECIDED, null];
    bench.recovery.onPromise('n4', addNames(promise, { onlyIn }));
    for (const voter of voters) bench.promise(voter, { timestamp: 100 });
    const [[, proposal]] = only(bench.outbox.take(), Tag.accept);
    expect(fieldsOf(proposal)).toMatchObject({ decision });
  });
});
