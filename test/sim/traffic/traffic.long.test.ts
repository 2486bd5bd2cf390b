/**
 * Traffic between nodes does not grow quadratically with the cluster size, and failures are still detected as quickly.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import type { PeerStatus } from '../../../node/membership/peers.ts';
import { messagesIn } from '../../../node/testing/frames.ts';
import { CountedCluster } from './cluster.ts';

/** Too large for single-coordinator mode. */
let cluster: CountedCluster;
beforeAll(async () => {
  cluster = await CountedCluster.start(17, 1);
});

/** The number of nodes that consider this node up. */
function countSeeingUp(node: string): number {
  const peers = [...cluster.nodes.values()].flatMap(({ status }) => status['peers'] as PeerStatus[]);
  return peers.filter(({ id, up }) => id === node && up).length;
}

it('a put takes as many frames and messages on 28 nodes as on 17, within a fifth', async () => {
  const few = await cluster.count('put', 17 * 85, 80);
  const many = await (await CountedCluster.start(28, 1)).count('put', 28 * 85, 80);
  for (const what of ['frames', 'framesOfClients', 'messages'] as const) {
    const [onFew, onMany] = [few, many].map((tally) => (tally[what].own + tally[what].background) / tally.calls) as [
      number,
      number,
    ];
    expect(onMany).toBeLessThan(1.2 * onFew);
  }
});

it('a node sends little to the twelve nodes that share no group with it, and the usual amount to the other four', async () => {
  const { world } = cluster;
  const heard = new Map<string, Tag[]>();
  await world.runFor(5_000);
  world.network.onSent = (from, to, frame) => {
    if (from === 'n5' && cluster.nodes.has(to))
      heard.set(to, [...(heard.get(to) ?? []), ...messagesIn(frame).map(([tag]) => tag)]);
  };
  // Five idle seconds, then one second of puts.
  await cluster.count('put', 34, 660);
  world.network.onSent = null;
  for (const [tag, rarely, often] of [
    [Tag.ping, 5, 39],
    [Tag.claims, 3, 5],
    [Tag.marks, 1, 8],
  ] as const) {
    const counts = [...heard.values()].map((tags) => tags.filter((each) => each === tag).length);
    expect([counts.filter((count) => count <= rarely).length, counts.filter((count) => count >= often).length]).toEqual(
      [12, 4],
    );
  }
});

describe('a frozen node', () => {
  it('is detected by all nodes within three seconds, even if none needs it', async () => {
    const { world } = cluster;
    await world.runFor(5_000);
    expect(countSeeingUp('n5')).toBe(16);
    world.host('n5').pause(3_100);
    await world.runFor(3_000);
    expect(countSeeingUp('n5')).toBe(0);
  });

  it('is detected within about a second by every node that sends it a request, after any idle time', async () => {
    const {
      world,
      clients: [db],
      nodes,
    } = cluster;
    const asking = new Set<string>();
    await world.runFor(20_000);
    world.host('n5').pause(3_000);
    world.network.onSent = (from, to, frame) => {
      if (to === 'n5' && messagesIn(frame).some(([tag]) => tag === Tag.prepare)) asking.add(from);
    };
    const writes = Promise.all(
      Array.from({ length: 600 }, async (_, i) =>
        db?.transaction((tx) => {
          for (const side of ['left', 'middle', 'right']) tx.set([side, i], i);
        }),
      ),
    );
    await world.runFor(100);
    world.network.onSent = null;
    await world.runFor(1_100);
    expect(asking.size).toBeGreaterThan(8);
    for (const id of asking)
      expect(nodes.get(id)?.status['peers']).toContainEqual(expect.objectContaining({ id: 'n5', up: false }));
    await world.settle(writes);
  });
});
