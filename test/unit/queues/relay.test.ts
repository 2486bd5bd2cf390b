import { describe, expect, it } from 'vitest';
import { queue } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { forever, isEmpty, quiet, scenario, skewClock, upTo } from './helpers.ts';

const events = queue('events');

describe('a relay', () => {
  it('forwards in commit order despite skewed producers, broker failures and the death of the active relay', () =>
    scenario(async ({ db, cluster, until, random }) => {
      const behind = await cluster.connect();
      skewClock(routerOf(behind), -60_000);
      const produce = async (from) => {
        for (let i = from; i < from + 60; i += 2)
          await random
            .pick([db, behind])
            .transaction((tx) =>
              [i, i + 1].map((n) => tx.enqueue(events, n, { orderBy: random.pick(['a', 'b', undefined]) })),
            );
      };
      const broker = new Map();
      let [calls, repeated] = [0, 0];
      const startRelay = async () => {
        const own = await cluster.connect();
        own.relay(
          events,
          async (messages) => {
            const call = ++calls;
            for (const { id, message } of call % 4 === 0 ? messages.slice(0, 2) : messages) {
              if (broker.has(id)) repeated++;
              broker.set(id, message);
            }
            if (call === 6) await own.close();
            if (call === 9) await forever();
            if (call % 4 === 0) throw new Error('the broker is away');
          },
          { batchSize: 7, leaseMs: 1_000, timeoutMs: 300, ...quiet },
        );
      };
      await produce(0);
      await startRelay();
      await startRelay();
      await produce(60);
      await until(() => broker.size === 120);
      await produce(120);
      await until(() => isEmpty(db, events));
      expect([...broker.values()]).toEqual(upTo(180));
      expect(repeated).toBeGreaterThan(0);
      expect((await db.queues.status(events)).depth).toBe(0);
    }));

  it('respects delays and pauses, and hands over when it stops', () =>
    scenario(async ({ db, sleep }) => {
      const seen = [];
      const publish = (messages) => seen.push(...messages.map(({ message }) => message));
      const first = db.relay(events, publish);
      await db.enqueue(events, 'delayed', { delayMs: 2_000, orderBy: 'k' });
      await db.enqueue(events, 'behind it', { orderBy: 'k' });
      await db.enqueue(events, 'free');
      await sleep(1_000);
      expect(seen).toEqual(['free']);
      db.relay(events, publish);
      await sleep(1_500);
      expect(seen).toEqual(['free', 'delayed', 'behind it']);
      await first.stop();
      await db.queues.pause(events);
      await db.enqueue(events, 'paused');
      await sleep(1_000);
      expect(seen).toHaveLength(3);
      await db.queues.resume(events);
      await sleep(500);
      expect(seen).toHaveLength(4);
    }));
});
