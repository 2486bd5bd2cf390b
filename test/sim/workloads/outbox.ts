/** Transactions number their events by a counter. A broker that drops repeated ids must receive every number, in order. */
import { queue } from '../../../client/index.ts';
import { perform } from './attempt.ts';
import { Consumers, Flaky, patiently, untilListable } from './consumers.ts';
import type { MakeWorkload } from './workload.ts';

const events = queue<number>('events');
const eventsMax = 100;

export const outbox: MakeWorkload = (random, _nowMs, chronicle) => {
  const broker = new Map<string, number>();
  const consumers = new Consumers(random, chronicle, (client, options) =>
    client.db.relay(
      events,
      async (messages) => {
        consumers.noteActivity();
        await consumers.mayHang(client, 0.05);
        for (const { id, message } of messages) {
          if (client.hasty && client.random.chance(0.1))
            await client.sleep(client.random.exponential(options.leaseMs / 3));
          if (client.hasty && client.random.chance(0.1)) throw new Flaky();
          broker.set(id, message);
        }
      },
      { ...options, batchSize: client.random.pick([4, 30]) },
    ),
  );
  const { failures } = consumers;
  let begun = 0;

  return {
    setUp: untilListable,
    async act(client) {
      consumers.ensure(client);
      if (begun++ >= eventsMax) return client.sleep(20);
      const orderBy = client.random.pick([undefined, undefined, 'a', 'b']);
      await perform(client, 'publish', (terms) =>
        client.db.transaction(async (tx) => {
          const count = (await tx.get<number | undefined>('count')) ?? 0;
          tx.set('count', count + 1);
          tx.enqueue(events, count, { orderBy });
        }, terms),
      );
    },
    linger: (client) => consumers.linger(client),
    async finish(client) {
      await consumers.drain(client, async () => (await client.db.queues.status(events)).depth);
      const count = (await patiently(() => client.db.get<number | undefined>('count'))) ?? 0;
      const received = [...broker.values()];
      if (received.length !== count || received.some((number, i) => number !== i))
        failures.push(`wrong-stream: of ${count} events the broker has ${received.join()}`);
    },
    check: () => ({ failures, observations: broker.size }),
  };
};
