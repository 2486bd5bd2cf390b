/** Every client produces and consumes. Each committed message must take effect exactly once, and no other at all. */
import { PermanentError, queue, type Job } from '../../../client/index.ts';
import type { Client } from '../../../node/testing/client.ts';
import { perform } from './attempt.ts';
import { Consumers, Flaky, patiently, readAll, unfinishedMessages, untilListable } from './consumers.ts';
import type { MakeWorkload } from './workload.ts';

interface Message {
  readonly number: number;
  /** With writes in `done`; without; or ending as a dead letter. */
  readonly kind: 'effect' | 'plain' | 'doomed';
  readonly order?: { readonly key: string; readonly index: number };
}

const jobs = queue<Message>('jobs');
const messagesMax = 100;
const retries = { maxAttempts: Infinity, maxLostLeases: Infinity, backoffMs: 20, backoffMaxMs: 100 };

async function deadNumbers({ db }: Client): Promise<number[]> {
  const numbers: number[] = [];
  for await (const { message } of db.queues.deadLetters(jobs)) numbers.push((message as Message).number);
  return numbers;
}

export const queues: MakeWorkload = (random, _nowMs, chronicle) => {
  const attempts = new Map<number, Set<number>>();
  const completing = new Set<number>();
  let count = 0;
  let observations = 0;
  const consumers = new Consumers(random, chronicle, (client, options) => {
    return client.db.work(jobs, (job) => handle(client, job), {
      ...options,
      ...retries,
      concurrency: client.hasty ? 3 : 16,
    });
  });
  const { failures } = consumers;

  async function handle(client: Client, job: Job<Message>): Promise<void> {
    const { number, kind, order } = job.message;
    const started = attempts.get(number) ?? new Set();
    if (started.has(job.attempt)) failures.push(`delivered-twice: attempt ${job.attempt} of message ${number}`);
    attempts.set(number, started.add(job.attempt));
    consumers.same(`the id of message ${number}`, job.id);
    consumers.noteActivity();
    client.tell('handles', `message ${number}, attempt ${job.attempt}`);
    if (client.hasty && client.random.chance(0.3)) await client.sleep(client.random.exponential(consumers.leaseMs / 3));
    // An earlier attempt that is still in `done` must fail, even though this one has not removed the message yet.
    for (let waits = 0; client.hasty && completing.has(number) && waits < 16; waits++)
      await client.sleep(consumers.leaseMs / 4);
    if (client.hasty && client.random.chance(0.1)) throw new Flaky();
    if (kind === 'doomed') throw new PermanentError('doomed');
    if (kind === 'plain') return;
    let meetsDeadline = client.hasty && client.random.chance(0.25);
    const write: Parameters<Job['done']>[0] = async (tx) => {
      await consumers.mayHang(client, 0.25);
      if (client.hasty && client.random.chance(0.3))
        await client.sleep(client.random.exponential(consumers.leaseMs / 3));
      tx.add(['effect', number], 1);
      if (order !== undefined)
        tx.set(['log', order.key], [...((await tx.get<number[] | undefined>(['log', order.key])) ?? []), order.index]);
      if (!meetsDeadline) return;
      // A commit that is sent just before the deadline has an unknown outcome.
      meetsDeadline = false;
      await client.sleep(Math.max(0, tx.attempt().remainingMs - (consumers.leaseMs / 8) ** client.random.float()));
    };
    const isShort = client.hasty && client.random.chance(0.15);
    const timeoutMs = meetsDeadline ? consumers.leaseMs >> 1 : isShort ? 1 + client.random.below(60) : undefined;
    completing.add(number);
    await job.done(write, { timeoutMs }).finally(() => completing.delete(number));
    if (Math.max(...started) > job.attempt)
      failures.push(`stale-done: attempt ${job.attempt} of message ${number} committed`);
  }

  return {
    setUp: untilListable,
    async act(client) {
      const { db, random: chance } = client;
      consumers.ensure(client);
      if (count >= messagesMax) return client.sleep(20);
      const isRepeated = count > 0 && chance.chance(0.1);
      // Every fifth message has a caller's id, and may be enqueued again.
      const number = isRepeated ? 5 * chance.below(Math.ceil(count / 5)) : count++;
      const hasId = number % 5 === 0;
      const kind = hasId ? 'effect' : chance.pick(['effect', 'effect', 'effect', 'plain', 'plain', 'doomed'] as const);
      const key = !hasId && kind === 'effect' && chance.chance(0.5) ? chance.pick(['a', 'b', 'c']) : undefined;
      const options = {
        orderBy: key,
        id: hasId ? `m${number}` : undefined,
        priority: chance.pick([0, 0, 1]),
        delayMs: chance.pick([0, 0, 30]),
      };
      await perform(client, `enqueue ${number}`, (terms) =>
        db.transaction(async (tx) => {
          tx.set(['sent', number], kind);
          if (key === undefined) return tx.enqueue(jobs, { number, kind }, options);
          const index = (await tx.get<number | undefined>(['count', key])) ?? 0;
          tx.set(['count', key], index + 1);
          return tx.enqueue(jobs, { number, kind, order: { key, index } }, options);
        }, terms),
      );
    },
    linger: (client) => consumers.linger(client),
    async rewind(copy) {
      const sent = await readAll(copy, 'sent');
      for (const number of attempts.keys()) if (!sent.has(number)) attempts.delete(number);
      for (const { number } of await unfinishedMessages(copy, jobs)) attempts.delete(number);
    },
    async finish(client) {
      await consumers.drain(client, async () => (await client.db.queues.status(jobs)).depth);
      const sent = await readAll<Message['kind']>(client, 'sent');
      const effects = await readAll<number>(client, 'effect');
      const dead = await patiently(() => deadNumbers(client));
      for (let number = 0; number < count; number++) {
        const kind = sent.get(number);
        const found = [attempts.has(number), effects.get(number) ?? 0, dead.filter((each) => each === number).length];
        const expected = [kind !== undefined, Number(kind === 'effect'), Number(kind === 'doomed')];
        if (found.join() !== expected.join())
          failures.push(
            `wrong-effect: message ${number} was handled, applied and dead ${found.join()}, not ${expected.join()}`,
          );
      }
      for (const [key, log] of await readAll<number[]>(client, 'log'))
        if (log.some((index, i) => index !== i)) failures.push(`out-of-order: key ${String(key)} has ${log.join()}`);
      observations = sent.size;
    },
    check: () => ({ failures, observations }),
  };
};
