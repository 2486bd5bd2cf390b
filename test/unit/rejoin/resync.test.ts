/** What brings a copy back in sync, and what does not: n1 is out of sync, the test plays the others. */
import { describe, expect, it } from 'vitest';
import { Tag, type Drained, type Message } from '../../../client/wire/messages/messages.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { Resync } from '../../../node/rejoin/resync.ts';
import { Replica } from '../commit/replica.ts';
import { partitionWhere, viewOf, withMove } from '../commit/topologies.ts';

class Bench {
  readonly topology: Topology;
  readonly replica: Replica;
  readonly resync: Resync;
  readonly hurried: string[] = [];
  ordinal = 0;

  constructor(nodes = 3, replicationFactor = 3) {
    this.topology = new Topology({ ...viewOf(nodes), replicationFactor }, 'n1');
    this.replica = Replica.open(this.topology);
    const { store, clock, ledger, outbox, loopback } = this.replica;
    this.resync = new Resync({
      topology: this.topology, store, clock, ledger, outbox, during: (work) => loopback.during(work), outOfSync: () => {},
      exchangeSoon: (peer) => (this.hurried.push(peer), this.ordinal),
    });
  }

  said(): (readonly [string, Message])[] {
    return this.replica.settle();
  }

  /** The conversation with one peer about one partition, up to the exchange's end; gives what is asked thereupon. */
  talk(peer: string, partition: number, timestamp = 50): (readonly [string, Message])[] {
    this.resync.peerUp(peer);
    const [[, [, request]]] = this.said() as [[string, [number, number, number[]]]];
    this.resync.onDrained(peer, [Tag.drained, request, [partition], timestamp]);
    this.resync.passed(peer, partition, ++this.ordinal);
    this.resync.tick();
    return this.said().filter(([to]) => to === peer);
  }

  attest(peer: string, partition: number): void {
    const [[, [, request]]] = this.talk(peer, partition) as [[string, [number, number, number[]]]];
    this.resync.onAttested(peer, [Tag.attested, request, [partition]]);
    this.replica.settle();
  }

  isInSync(partition: number): boolean {
    return this.replica.store.syncState.isInSync(partition);
  }
}

describe('a partition that is out of sync', () => {
  it.each([[3, 3, 2], [5, 5, 3], [4, 3, 2], [2, 2, 1]])('of %i nodes, %i of which keep it, is in sync with the evidence of %i others and no sooner', (nodes, replicationFactor, needed) => {
    const bench = new Bench(nodes, replicationFactor);
    const partition = partitionWhere(bench.topology, (members) => members.includes('n1'));
    bench.replica.store.syncState.markOutOfSync([partition], 'of a test');
    const others = bench.topology.groupOf(partition).members.filter((member) => member !== 'n1');
    for (const [i, peer] of others.slice(0, needed).entries()) {
      expect(bench.isInSync(partition)).toBe(false);
      bench.attest(peer, partition);
      if (i === 0 && needed > 1) {
        bench.resync.onAttested(peer, [Tag.attested, 1, [partition]]);
        bench.resync.peerUp(peer);
        expect(bench.said()).toEqual([]);
      }
    }
    expect(bench.isInSync(partition)).toBe(true);
  });

  it('of which there is one copy stays so', () => {
    const bench = new Bench(3, 1);
    const partition = partitionWhere(bench.topology, (members) => members.includes('n1'));
    bench.replica.store.syncState.markOutOfSync([partition], 'of a test');
    for (const peer of ['n2', 'n3']) bench.resync.peerUp(peer);
    bench.resync.tick();
    expect([bench.said(), bench.isInSync(partition)]).toEqual([[], false]);
  });

  it('takes an exchange for evidence only if it began after the peer was drained, and in this session', () => {
    const bench = new Bench();
    bench.replica.store.syncState.markOutOfSync([3], 'of a test');
    bench.resync.peerUp('n2');
    const [[, [, request]]] = bench.said() as [[string, [number, number, number[]]]];
    bench.resync.tick();
    expect(bench.said()).toEqual([['n3', [Tag.vouch, request + 1, [3]]]]);
    const drained: Drained = [Tag.drained, request, [3], 50];
    const attempts = [
      () => bench.resync.passed('n2', 3, ++bench.ordinal),
      () => (bench.resync.onDrained('n2', drained), bench.resync.passed('n2', 3, bench.ordinal)),
      () => bench.resync.passed('n3', 3, bench.ordinal + 1),
      () => bench.resync.onAttested('n2', [Tag.attested, request, [3]]),
      () => bench.resync.onDrained('n2', [Tag.drained, request - 1, [3], 50]),
    ];
    for (const attempt of attempts) {
      attempt();
      bench.resync.tick();
      expect(bench.said()).toEqual([]);
    }
    bench.resync.passed('n2', 3, ++bench.ordinal);
    bench.resync.tick();
    expect(bench.said()).toEqual([['n2', [Tag.attest, request, [3]]]]);
    bench.resync.peerDown('n2');
    bench.resync.onAttested('n2', [Tag.attested, request, [3]]);
    bench.attest('n3', 3);
    expect(bench.isInSync(3)).toBe(false);
    bench.attest('n2', 3);
    expect(bench.isInSync(3)).toBe(true);
  });

  it('does not count a peer that was out of sync on the way, until it is drained anew', () => {
    const bench = new Bench();
    bench.replica.store.syncState.markOutOfSync([3], 'of a test');
    bench.attest('n3', 3);
    const [[, [, request]]] = bench.talk('n2', 3) as [[string, [number, number, number[]]]];
    bench.resync.onAttested('n2', [Tag.attested, request, []]);
    bench.resync.passed('n2', 3, ++bench.ordinal);
    bench.resync.tick();
    expect([bench.said(), bench.isInSync(3)]).toEqual([[], false]);
    bench.resync.onDrained('n2', [Tag.drained, request, [3], 60]);
    bench.resync.passed('n2', 3, ++bench.ordinal);
    bench.resync.tick();
    expect(bench.said()).toEqual([['n2', [Tag.attest, request, [3]]]]);
    bench.resync.onAttested('n2', [Tag.attested, request, [3]]);
    bench.replica.settle();
    expect(bench.isInSync(3)).toBe(true);
  });

  it('that is damaged again begins again, with all', () => {
    const bench = new Bench();
    bench.replica.store.syncState.markOutOfSync([3, 4], 'of a test');
    bench.attest('n2', 3);
    bench.replica.store.syncState.markOutOfSync([3], 'of a test');
    bench.resync.tick();
    expect(bench.said()).toEqual(['n2', 'n3'].map((peer) => [peer, [Tag.vouch, expect.any(Number), [3, 4]]]));
    bench.attest('n3', 3);
    expect(bench.isInSync(3)).toBe(false);
    bench.attest('n2', 3);
    expect([bench.isInSync(3), bench.isInSync(4)]).toEqual([true, false]);
  });

  it('lets no write come before what the others saw read', () => {
    const bench = new Bench();
    bench.replica.store.syncState.markOutOfSync([3], 'of a test');
    bench.talk('n2', 3, 9_000_000_000_000);
    expect(bench.replica.ledger.readWatermark(3)).toBe(9_000_000_000_000);
    expect(bench.replica.clock.last).toBeGreaterThanOrEqual(9_000_000_000_000);
    expect(bench.hurried).toEqual(['n2']);
  });
});

describe('a partition that moves', () => {
  /** n1 is a replica of it afterwards; `before` is its group until then. */
  function moved(nodes: number, before: string, added: string | null, removed: string | null) {
    const bench = new Bench(nodes, before.split(' ').length);
    const partition = partitionWhere(bench.topology, (members) => members.join(' ') === before);
    const view = withMove(bench.topology.view, partition, added, removed);
    const { syncState } = bench.replica.store;
    bench.topology.adopt(view);
    if (added === 'n1') syncState.markArriving(partition);
    bench.resync.viewChanged();
    const isDoneAfter = (...peers: string[]): boolean => {
      for (const peer of peers) {
        bench.resync.tick();
        bench.said();
        bench.attest(peer, partition);
      }
      return !bench.resync.lacksEvidence(partition);
    };
    return { bench, partition, view, isDoneAfter, forget: () => syncState.markOutOfSync([partition], 'of a test') };
  }

  it('is in sync at the newcomer on the word of the group before, who has left included', () => {
    const { isDoneAfter } = moved(4, 'n2 n3 n4', 'n1', 'n4');
    expect([isDoneAfter('n4'), isDoneAfter('n2')]).toEqual([false, true]);
  });

  it('needs both groups at a newcomer that may have forgotten votes', () => {
    const { isDoneAfter, forget } = moved(4, 'n2 n3 n4', 'n1', 'n4');
    forget();
    expect([isDoneAfter('n4', 'n2'), isDoneAfter('n3')]).toEqual([false, true]);
  });

  it.each([[false, true], [true, false]])('counts a replica that returns before it settles for the group that it had left; with lost data: %s', (hasLost, isDone) => {
    const { bench, partition, view, isDoneAfter, forget } = moved(4, 'n1 n2 n3', 'n4', 'n1');
    if (hasLost) forget();
    bench.topology.adopt(withMove(view, partition, 'n1', 'n4'));
    bench.replica.store.syncState.markArriving(partition);
    bench.resync.viewChanged();
    expect([isDoneAfter('n2'), isDoneAfter('n4')]).toEqual([false, isDone]);
  });

  it('needs an answer of both of a group of two', () => {
    const { isDoneAfter } = moved(3, 'n2 n3', 'n1', null);
    expect([isDoneAfter('n2'), isDoneAfter('n3')]).toEqual([false, true]);
  });

  it('does not count a witness that has lost its data since', () => {
    const { bench, isDoneAfter } = moved(4, 'n2 n3 n4', 'n1', 'n4');
    isDoneAfter('n2');
    bench.replica.ledger.histories.learnIdentity('n2', { storeId: 'another', incarnation: 9, rebornAt: 9, nonce: 1 });
    expect([isDoneAfter('n3'), isDoneAfter('n3', 'n4')]).toEqual([false, true]);
  });

  it('is level after a removal with two others of five, and in sync all the time', () => {
    const { bench, partition, isDoneAfter } = moved(5, 'n1 n2 n3 n4 n5', null, 'n5');
    expect([isDoneAfter('n2'), bench.isInSync(partition), isDoneAfter('n5')]).toEqual([false, true, true]);
  });

  it('does not count, once it is settled, what was attested before', () => {
    const { bench, view, isDoneAfter, forget } = moved(5, 'n1 n2 n3 n4 n5', null, 'n5');
    forget();
    expect(isDoneAfter('n2', 'n3')).toBe(false);
    bench.topology.adopt({ ...view, epoch: view.epoch + 1, change: null, moves: view.moves.map((move) => ({ ...move, isSettled: true })) });
    bench.resync.viewChanged();
    expect([isDoneAfter('n4'), isDoneAfter('n2')]).toEqual([false, true]);
  });
});
