/** What a replica says for one that may have forgotten: n1 vouches, n2 asks. */
import { describe, expect, it } from 'vitest';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { ABORT, type Key } from '../../../client/wire/messages/transaction.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { ResyncAnswers, type ResyncAnswersOptions } from '../../../node/rejoin/resync-answers.ts';
import { Kind } from '../../../node/store/records.ts';
import { bodyOf } from '../commit/bodies.ts';
import { Replica } from '../commit/replica.ts';
import { keysIn, partitionWhere, viewOf, withMove } from '../commit/topologies.ts';

const topology = new Topology(viewOf(4), 'n1');
const shared = partitionWhere(topology, (members) => members.includes('n1') && members.includes('n2'));
const other = partitionWhere(topology, (members, partition) => members.includes('n1') && members.includes('n2') && partition > shared);
const foreign = partitionWhere(topology, (members) => members.includes('n1') && !members.includes('n2'));
const [key, secondKey] = keysIn(topology, shared, 2) as [Key, Key];
const [otherKey] = keysIn(topology, other, 1) as [Key];

class Bench {
  readonly replica = Replica.open(topology);
  readonly resyncAnswers: ResyncAnswers;
  readonly ownIdentity = { isBootstrapping: false, current: { rebornAt: 0 } };

  constructor(options: Partial<ResyncAnswersOptions> = {}) {
    const { store, ledger, clock, outbox, loopback } = this.replica;
    const { syncState } = store;
    this.resyncAnswers = new ResyncAnswers({ topology, store: { syncState, ownIdentity: this.ownIdentity, whenDurable: (action) => store.whenDurable(action) }, ledger, clock, outbox, during: (work) => loopback.during(work), incarnation: 1, nextNumber: () => 1_025, ...options });
    store.syncState.onOutOfSync = (partition) => this.resyncAnswers.outOfSync(partition);
  }

  prepare(number: number, ...keys: Key[]): void {
    const { ledger, clock } = this.replica;
    ledger.enter([Kind.prepared, 'n3', 1, number, 7, 0, clock.next(), bodyOf({}, Object.fromEntries(keys.map((each) => [each, 'x'])))]);
  }

  decide(number: number, decision: number): void {
    this.replica.ledger.enter([Kind.outcome, 'n3', 1, number, decision, null]);
  }

  /** What n2 hears. */
  heard(): Message[] {
    this.resyncAnswers.tick();
    return this.replica.settle().map(([to, message]) => {
      expect(to).toBe('n2');
      return message;
    });
  }
}

describe('a replica that is asked by a peer out of sync', () => {
  it('has its clients go on above the horizon of a peer that lost its data, once in each session', () => {
    let next = 1_025;
    const bench = new Bench({ nextNumber: () => next, renewNumbersFor: () => (next += 1_024) > 0 });
    const ask = (request: number): unknown[] => {
      bench.resyncAnswers.onVouch('n2', [Tag.vouch, request, []]);
      return [...bench.heard(), next];
    };
    expect(ask(4)).toEqual([[Tag.fenced, 4, 1, 1_025], 2_049]);
    expect(ask(5)).toEqual([[Tag.fenced, 5, 1, 1_025], 2_049]);
    bench.resyncAnswers.peerDown('n2');
    expect(ask(1)).toEqual([[Tag.fenced, 1, 1, 2_049], 3_073]);
  });

  it('names partitions when what was undecided there is decided, and no others', () => {
    const bench = new Bench();
    bench.prepare(1, key);
    bench.prepare(2, secondKey, otherKey);
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [shared, other, foreign, 60_000]]);
    expect(bench.heard()).toEqual([[Tag.fenced, 4, 1, 1_025]]);
    bench.decide(2, 70);
    bench.prepare(3, otherKey);
    expect(bench.heard()).toEqual([[Tag.drained, 4, [other], bench.replica.clock.last]]);
    bench.resyncAnswers.onAttest('n2', [Tag.attest, 4, [shared, other]]);
    expect(bench.heard()).toEqual([[Tag.attested, 4, [other]]]);
    bench.prepare(4, secondKey);
    bench.decide(1, ABORT);
    expect(bench.heard()).toEqual([[Tag.drained, 4, [shared], bench.replica.clock.last]]);
    expect(bench.heard()).toEqual([]);
  });

  it('answers only when all that it knows is durable', () => {
    const bench = new Bench();
    bench.prepare(1, key);
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [shared]]);
    expect(bench.replica.outbox.take()).toEqual([]);
    expect(bench.heard()).toEqual([[Tag.fenced, 4, 1, 1_025]]);
  });

  it('says nothing while it is new: it may be in the place of one that was lost, whose transactions it does not know', () => {
    const bench = new Bench();
    bench.ownIdentity.isBootstrapping = true;
    bench.replica.store.syncState.markOutOfSync([shared], 'of a test');
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [shared]]);
    expect(bench.heard()).toEqual([]);
    bench.ownIdentity.isBootstrapping = false;
    bench.replica.store.syncState.markInSync(shared);
    expect(bench.heard()).toEqual([[Tag.fenced, 4, 1, 1_025], [Tag.drained, 4, [shared], bench.replica.clock.last]]);
  });

  it('says where it is in sync, and not where its numbers stand, while anything is out of sync since it lost its data', () => {
    const bench = new Bench();
    bench.ownIdentity.current.rebornAt = 1;
    bench.replica.store.syncState.markOutOfSync([other], 'of a test');
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [shared, other]]);
    expect(bench.heard()).toEqual([[Tag.drained, 4, [shared], bench.replica.clock.last]]);
    bench.replica.store.syncState.markInSync(other);
    expect(bench.heard()).toEqual([[Tag.fenced, 4, 1, 1_025], [Tag.drained, 4, [other], bench.replica.clock.last]]);
    expect(bench.heard()).toEqual([]);
  });

  it('does not speak of what is out of sync here, then or later, before that is in sync and was looked at anew', () => {
    const bench = new Bench();
    bench.replica.store.syncState.markOutOfSync([shared], 'of a test');
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [shared, other]]);
    expect(bench.heard()).toEqual([[Tag.fenced, 4, 1, 1_025], [Tag.drained, 4, [other], bench.replica.clock.last]]);
    bench.replica.store.syncState.markOutOfSync([other], 'of a test');
    bench.resyncAnswers.onAttest('n2', [Tag.attest, 4, [shared, other]]);
    expect(bench.heard()).toEqual([[Tag.attested, 4, []]]);
    for (const partition of [shared, other]) bench.replica.store.syncState.markInSync(partition);
    bench.prepare(1, key);
    expect(bench.heard()).toEqual([[Tag.drained, 4, [other], bench.replica.clock.last]]);
    bench.decide(1, 70);
    expect(bench.heard()).toEqual([[Tag.drained, 4, [shared], bench.replica.clock.last]]);
    bench.resyncAnswers.onAttest('n2', [Tag.attest, 4, [shared, other]]);
    expect(bench.heard()).toEqual([[Tag.attested, 4, [shared, other]]]);
  });

  it.each([
    ['is a source as one of three', 3, { acceptsIntact: true }, true],
    ['is no source as one of two', 2, { acceptsIntact: true }, false],
    ['is no source for a peer of 0.6.0', 3, {}, false],
  ])('after it left, returned and left again, %s', (_what, replicas, names, isSource) => {
    const moving = new Topology(viewOf(5, replicas), 'n1');
    const partition = partitionWhere(moving, (members) => members.includes('n1') && members.includes('n2'));
    const spare = ['n3', 'n4', 'n5'].find((id) => !moving.groupOf(partition).members.includes(id));
    let { view } = moving;
    for (const [added, removed] of [[spare, 'n1'], ['n1', spare], [spare, 'n1']]) {
      view = withMove(view, partition, added, removed);
      moving.adopt(view);
    }
    const bench = new Bench({ topology: moving });
    bench.replica.store.syncState.markArriving(partition);
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [partition], names]);
    expect(bench.heard().some(([tag, , partitions]) => tag === Tag.drained && partitions.length > 0)).toBe(isSource);
  });

  it('forgets with the session what it had begun to say', () => {
    const bench = new Bench();
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 4, [shared]]);
    bench.heard();
    bench.resyncAnswers.peerDown('n2');
    bench.resyncAnswers.onAttest('n2', [Tag.attest, 4, [shared]]);
    expect(bench.heard()).toEqual([]);
    bench.resyncAnswers.onVouch('n2', [Tag.vouch, 5, [shared]]);
    bench.heard();
    bench.resyncAnswers.onAttest('n2', [Tag.attest, 4, [shared]]);
    expect(bench.heard()).toEqual([]);
  });
});
