/** A transaction whose batch another member aborts keeps its only attempt, with the present client and with released ones. */
import { expect, it } from 'vitest';
import { SimulatedCluster } from '../../bench/runner/simulated.ts';
import { connect, type DtpError } from '../../client/index.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { routerOf } from '../../client/router-of.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { messagesIn } from '../../node/testing/frames.ts';
import { nodeIds } from '../../node/testing/plan/shape.ts';
import { fifthRelease, fourthRelease, load, released, seventhRelease, sixthRelease } from './released.ts';
import { testedReleases } from './tested-releases.ts';

it.each(['present', ...testedReleases(fourthRelease, fifthRelease, sixthRelease, seventhRelease)])(
  'a stale read costs no other transfer an attempt, with the client of %s',
  async (release) => {
    const library =
      release === 'present'
        ? { connect }
        : await load<{ connect: typeof connect }>(await released(release), 'client/index.js');
    const settings = { partitions: 64 };
    const store = { journalSegmentBytes: 2 ** 18 };
    const cluster = new SimulatedCluster(nodeIds(6), { seed: 'batches', settings, store });
    const { world } = cluster;
    await cluster.start(1_000);
    const db = await world.settle(cluster.connect('c1', {}, library.connect));
    const rival = await world.settle(cluster.connect('c2'));
    const groupOf = (tag: number) => routerOf(rival).groupOf(routerOf(rival).partitionOf(encodeKey(`{${tag}}`)));
    const farTag = [...Array(100).keys()].find((tag) => groupOf(tag).every((id) => !groupOf(0).includes(id)))!;
    const pairs = Array.from({ length: 6 }, (_, i) => [`{0}${i}`, `{${farTag}}${i}`] as const);
    await world.runFor(300);

    let letCommit!: () => void;
    const mayCommit = new Promise<void>((resolve) => (letCommit = resolve));
    const outcomes = pairs.map((keys) =>
      db
        .transaction(
          async (tx) => {
            await tx.getMany([...keys]);
            await mayCommit;
            for (const key of keys) tx.set(key, 'transfer');
          },
          { maxAttempts: 1 },
        )
        .then(
          () => 'committed',
          (error: DtpError) => error.code,
        ),
    );
    await world.runFor(50);
    // The coordinator sees the stale read in its own group. The other one aborts the batch.
    await world.settle(Promise.all([rival.set(pairs[0]![0], 'rival'), rival.set(pairs[1]![1], 'rival')]));
    await world.runFor(50);
    let resends = 0;
    world.network.onReceived = (_host, _from, frame) => {
      resends += messagesIn(frame).filter(
        (message) => message[0] === Tag.failed && message[2] === 'number-void',
      ).length;
    };
    letCommit();

    expect(await world.settle(Promise.all(outcomes))).toEqual(['conflict', 'conflict', ...Array(4).fill('committed')]);
    expect(resends).toBe(4);
    expect(db.stats.retries).toBe(0);
    expect(await world.settle(rival.getMany(pairs.flat()))).toEqual([
      'rival',
      undefined,
      undefined,
      'rival',
      ...Array(8).fill('transfer'),
    ]);
  },
);
