/** What the old, the new and the remaining replicas of a partition must do while it moves. */
import { describe, expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { encodeView } from '../../../client/wire/placement/full-view-codec.ts';
import { fullViewOf } from '../../../client/wire/placement/full-view.ts';
import { ClientReads } from '../../../node/commit/reads/client-reads.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { Leftovers } from '../../../node/moves/leftovers.ts';
import { Reporter } from '../../../node/moves/reporter.ts';
import { ViewAdoption } from '../../../node/moves/views.ts';
import { Resync } from '../../../node/rejoin/resync.ts';
import { ResyncAnswers } from '../../../node/rejoin/resync-answers.ts';
import { Kind } from '../../../node/store/records.ts';
import { Bench } from '../commit/reads/reads-bench.ts';
import { Replica } from '../commit/replica.ts';
import { keysIn, partitionWhere, viewOf, withMove } from '../commit/topologies.ts';

const before = viewOf(4);
const moved = partitionWhere(new Topology(before, 'n1'), (members) => members.join() === 'n1,n2,n3');
const [key] = keysIn(new Topology(before, 'n1'), moved, 1);
const replaced = withMove(before, moved, 'n4', 'n3');
const during = (work) => work();

describe('the replica that has left', () => {
  it('keeps its rows until no view names the move', () => {
    const toDelete = (view): number => {
      const store = { tree: { isEmpty: (partition) => partition !== moved }, cold: { periodic: () => null } };
      return new Leftovers({ topology: new Topology(view, 'n3'), store }).partitionCount;
    };
    expect([toDelete(replaced), toDelete({ ...replaced, moves: [], change: null })]).toEqual([0, 1]);
  });

  it('stays out of sync if it was, so that it is no sync source', () => {
    const topology = new Topology(replaced, 'n3');
    const { store, ledger, clock, outbox } = Replica.open(topology);
    store.syncState.markOutOfSync([moved], 'its disk was lost');
    new Resync({ topology, store, ledger, clock, outbox, during, outOfSync: () => {}, exchangeSoon: () => 0 }).tick();
    expect(store.syncState.isInSync(moved)).toBe(false);
  });

  it('is a sync source for the new replica', () => {
    const topology = new Topology(replaced, 'n3');
    const replica = Replica.open(topology);
    const { store, ledger, clock, outbox } = replica;
    const ownIdentity = { isBootstrapping: false, current: { rebornAt: 0 } };
    const answers = new ResyncAnswers({
      ...{ topology, ledger, clock, outbox, during, incarnation: 1, nextNumber: () => 1 },
      store: { syncState: store.syncState, ownIdentity, whenDurable: during },
    });
    answers.onVouch('n4', [Tag.vouch, 1, [moved]]);
    const drained = replica.settle().flatMap(([, [tag, , partitions]]) => (tag === Tag.drained ? partitions : []));
    expect(drained).toEqual([moved]);
  });
});

it('a node that only copies a partition forwards reads of it to the replicas', () => {
  const copying = { ...fullViewOf(before), change: replaced.change };
  const { topology, replica, reads, ...bench } = new Bench(new Topology(copying, 'n4'));
  const sent = [];
  const options = { topology, reads, store: replica.store, nowMs: () => bench.nowMs, isBehind: () => false };
  new ClientReads({ ...options, blocked: { inTheWayOf: () => null, isHeld: () => false } }).onRead(
    { send: (message) => sent.push(message) },
    [Tag.read, 1, 500, topology.epoch, [key]],
  );
  expect([topology.takesIn(moved), sent, reads.pendingCount]).toEqual([true, [], 1]);
});

describe('a report', () => {
  function reportOf(view, isWritten: boolean) {
    const sent = [];
    new Reporter({
      health: { bestConnectedFirst: (ids) => ids },
      topology: new Topology(view, 'n1'),
      store: { view: { isWritten }, ownIdentity: {}, syncState: { isInSync: () => true }, whenDurable: during },
      ledger: { undecided: [] },
      core: { coordinator: { oldestEpoch: view.epoch } },
      views: { oldestAskedFor: view.epoch },
      learner: { copied: [] },
      resync: { lacksEvidence: () => true },
      pacer: {},
      outbox: { send: (_node, report) => sent.push(report) },
      nowMs: () => 0,
      during,
    }).tick();
    return sent[0] && { unsettled: sent[0][7] };
  }

  it('has a removal as unsettled at a remaining replica that has not resynced', () => {
    expect(reportOf(withMove(before, moved, null, 'n3'), true)).toEqual({ unsettled: [moved] });
    expect(reportOf(replaced, true)).toEqual({ unsettled: [] });
  });

  it('is not sent before the view is in the table', () => expect(reportOf(replaced, false)).toBeUndefined());
});

it('a node journals a view before it acts on it', () => {
  const topology = new Topology(before, 'n1');
  const journalled = [];
  const store = {
    append: ([kind]) => journalled.push([kind, topology.epoch]),
    view: { keep: () => {} },
    syncState: { markOutOfSync: () => {} },
    ownIdentity: { current: { rebornAt: 0 } },
  };
  const views = new ViewAdoption({ topology, store, stored: null, nowMs: () => 0, outcomeRetentionMs: 1_000 });
  views.learn(50, encodeView(replaced));
  expect([journalled, topology.epoch]).toEqual([[[Kind.view, before.epoch]], replaced.epoch]);
});
