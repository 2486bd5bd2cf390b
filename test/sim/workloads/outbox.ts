/**
 * Transactions number their events by a counter. A broker that drops repeated ids must receive every number that was
 * not skipped, in order.
 */
import { queue } from '../../../client/index.ts';
import { perform } from './attempt.ts';
import { Consumers, Flaky, patiently, unfinishedMessages, untilListable } from './consumers.ts';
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
        for (const { id, deduplicationId, message } of messages) {
          consumers.same(`the ids of event ${message}`, `${id} ${deduplicationId}`);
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
      const sent = await perform(client, 'publish', (terms) =>
        client.db.transaction(async (tx) => {
          const count = (await tx.get<number | undefined>('count')) ?? 0;
          tx.set('count', count + 1);
          return { number: count, id: tx.enqueue(events, count, { orderBy }) };
        }, terms),
      );
      if (sent === undefined || !client.random.chance(0.1)) return;
      await client.sleep(client.random.exponential(30));
      await perform(client, `skip ${sent.number}`, (terms) => client.db.queues.skip(events, sent.id, terms));
    },
    linger: (client) => consumers.linger(client),
    async rewind(copy) {
      const count = (await copy.db.get<number | undefined>('count')) ?? 0;
      const unfinished = await unfinishedMessages(copy, events);
      for (const [id, number] of broker) if (number >= count || unfinished.includes(number)) broker.delete(id);
    },
    async finish(client) {
      await consumers.drain(client, async () => (await client.db.queues.status(events)).depth);
      const count = (await patiently(() => client.db.get<number | undefined>('count'))) ?? 0;
      const skipped = new Set<unknown>();
      await patiently(async () => {
        for await (const { message } of client.db.queues.deadLetters(events)) skipped.add(message);
      });
      // A relay may have been publishing a message when it was skipped.
      const received = [...broker.values()].filter((number) => !skipped.has(number));
      const expected = Array.from({ length: count }, (_, i) => i).filter((number) => !skipped.has(number));
      if (received.join() !== expected.join())
        failures.push(`wrong-stream: of ${count} events the broker has ${received.join()}`);
    },
    check: () => ({ failures, observations: broker.size }),
  };
};
