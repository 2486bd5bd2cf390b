/** Clients cancel, replace, limit and purge the jobs that they also work on. Half of them work in batches. */
import { PermanentError, queue, RetryLater } from '../../../client/index.ts';
import type { Job, QueueWorkOptions, Transaction, Worker } from '../../../client/index.ts';
import type { Client } from '../../../node/testing/client.ts';
import { perform } from './attempt.ts';
import { Consumers, Flaky, readAll, untilListable } from './consumers.ts';
import type { MakeWorkload } from './workload.ts';

interface Message {
  /** Unique for a job that may be cancelled. A name that is replaced has a rising revision. */
  readonly name: string;
  readonly revision?: number;
  readonly isDoomed?: boolean;
}

type Handle = (
  all: readonly Job<Message>[],
  done: Job['done'],
  fail: (job: Job<Message>, error: Error) => void,
) => Promise<void>;

const jobs = queue<Message>('jobs');
const retries = { maxAttempts: Infinity, maxLostLeases: Infinity, backoffMs: 20, backoffMaxMs: 100 };

function start(client: Client, options: QueueWorkOptions, handle: Handle): Worker {
  const { db, random } = client;
  const common = { ...options, ...retries, concurrency: client.hasty ? 2 : 8 };
  const raise = (_job: Job, error: Error): never => {
    throw error;
  };
  if (random.chance(0.5)) return db.work(jobs, (job) => handle([job], job.done, raise), common);
  return db.workBatches(jobs, (batch) => handle(batch.jobs, batch.done, batch.fail), {
    ...common,
    size: 3,
    waitMs: 10,
  });
}

function randomFailure({ hasty, random }: Client): Error | undefined {
  if (!hasty || !random.chance(0.2)) return undefined;
  return random.chance(0.5) ? new Flaky() : new RetryLater({ delayMs: 30 });
}

const append = async (tx: Transaction, key: string[], item: unknown): Promise<void> =>
  tx.set(key, [...((await tx.get<unknown[] | undefined>(key)) ?? []), item]);

/** Acts as the operator of a queue whose dead letters hold ordering keys. Resolves to its depth before that. */
async function dropHolders({ db }: Client): Promise<number> {
  const { depth, heldBack } = await db.queues.status(jobs);
  for (const { id } of heldBack) await db.queues.drop(jobs, id);
  return depth;
}

/** Each job ends in exactly one way: done, dead or cancelled. The last revision of a replaced one runs, and none runs twice. */
export const jobEdits: MakeWorkload = (random, _nowMs, chronicle) => {
  const ids: [name: string, id: string][] = [];
  const running: [name: string, id: string][] = [];
  const confirmed = new Set<string>();
  let count = 0;
  let observations = 0;
  const onDeadLetter: QueueWorkOptions['onDeadLetter'] = (tx, { message }) =>
    append(tx, ['ends', (message as Message).name], 'dead');
  const consumers: Consumers = new Consumers(random, chronicle, (client, options) =>
    start(client, { ...options, onDeadLetter }, async (all, done, fail) => {
      consumers.noteActivity();
      for (const { id, message } of all) if (message.revision === undefined) running.push([message.name, id]);
      if (client.hasty) await client.sleep(client.random.exponential(consumers.leaseMs / 6));
      const messages = all.flatMap((job) => {
        const error = job.message.isDoomed === true ? new PermanentError() : randomFailure(client);
        if (error !== undefined) fail(job, error);
        return error === undefined ? [job.message] : [];
      });
      if (messages.length === 0) return;
      const write = async (tx: Transaction): Promise<void> => {
        await consumers.mayHang(client, 0.1);
        if (client.hasty) await client.sleep(client.random.exponential(consumers.leaseMs / 6));
        await Promise.all(messages.map(({ name, revision }) => append(tx, ['ends', name], revision ?? 'done')));
      };
      await done(write, { timeoutMs: client.hasty && client.random.chance(0.2) ? consumers.leaseMs >> 2 : undefined });
      for (const { name } of messages) confirmed.add(name);
    }),
  );
  const { failures } = consumers;

  async function cancel(client: Client, [name, id]: [string, string]): Promise<void> {
    const isMissed = await perform(client, `cancel ${name}`, (terms) =>
      client.db.transaction(async (tx) => {
        if (await tx.cancel(jobs, id)) await append(tx, ['ends', name], 'cancelled');
        return !(await tx.has(['ends', name]));
      }, terms),
    );
    if (isMissed === true) failures.push(`job-not-found: ${name} is unfinished, but could not be cancelled`);
  }

  return {
    setUp: untilListable,
    async act(client) {
      const { db, random: chance } = client;
      consumers.ensure(client);
      await client.sleep(chance.exponential(consumers.leaseMs / 8));
      if (count++ >= 100) return client.sleep(20);
      if (ids.length > 0 && chance.chance(0.3))
        return cancel(client, (chance.chance(0.6) ? running.pop() : undefined) ?? chance.pick(ids.slice(-8)));
      const last = ids.at(-1 - chance.below(8));
      if (last !== undefined && chance.chance(0.15))
        return void (await perform(client, `drop ${last[0]}`, (terms) => db.queues.drop(jobs, last[1], terms)));
      const options = {
        orderBy: chance.pick([undefined, undefined, 'a', 'b']),
        priority: chance.pick([0, 0, 1]),
        delayMs: chance.pick([0, 0, 50]),
      };
      const isReplaced = chance.chance(0.5);
      const name = isReplaced ? `r${chance.below(2) + (count >> 4)}` : `j${count}`;
      const message = { name, isDoomed: chance.chance(0.15) };
      const ownId = chance.chance(0.3) ? name : undefined;
      const id = await perform(client, `enqueue ${name}`, (terms) =>
        db.transaction(async (tx) => {
          const revision = isReplaced ? ((await tx.get<number | undefined>(['sent', name])) ?? 0) + 1 : 0;
          tx.set(['sent', name], revision);
          if (!isReplaced) return tx.enqueue(jobs, message, { ...options, id: ownId });
          return tx.enqueue(jobs, { name, revision }, { ...options, id: name, ifPresent: 'replace' });
        }, terms),
      );
      if (id !== undefined && !isReplaced) ids.push([name, id]);
    },
    linger: (client) => consumers.linger(client),
    async finish(client) {
      await consumers.drain(client, () => dropHolders(client));
      const ends = await readAll<(string | number)[]>(client, 'ends');
      for (const [key, revision] of await readAll<number>(client, 'sent')) {
        const name = key as string;
        const found = ends.get(key) ?? [];
        const isRising = found.every((each, i) => each > (found[i - 1] ?? 0));
        if (revision > 0 && (found.at(-1) !== revision || !isRising))
          failures.push(`wrong-revisions: ${name} ran as ${found.join()}, and the last one is ${revision}`);
        if (revision === 0 && (found.length !== 1 || (confirmed.has(name) && found[0] !== 'done')))
          failures.push(
            `wrong-end: ${name} ended as [${found.join()}]${confirmed.has(name) ? ', and done resolved' : ''}`,
          );
        observations++;
      }
    },
    check: () => ({ failures, observations }),
  };
};

/** The clients' timers drift by less than this. */
const driftMax = 0.002;

/**
 * No window has more starts than the limit. No more jobs run at once than the limit, counting those whose commit proves that their
 * claim was valid. No job commits after a purge that began after its enqueue.
 */
export const jobLimits: MakeWorkload = (random, originalNowMs, chronicle) => {
  let nowMs = originalNowMs;
  const limit = { jobs: random.pick([3, 6]), perMs: random.pick([200, 500]), running: random.pick([2, 3]) };
  const starts: number[] = [];
  const spans: { fromMs: number; toMs: number }[] = [];
  const enqueued: string[] = [];
  const purged = new Set<string>();
  let count = 0;
  const consumers: Consumers = new Consumers(random, chronicle, (client, options) =>
    start(client, options, async (all, done) => {
      const fromMs = nowMs();
      starts.push(...all.map(() => fromMs));
      consumers.noteActivity();
      await consumers.mayHang(client, 0.1);
      await client.sleep(client.random.pick([1, 1, 150]));
      const error = randomFailure(client);
      if (error !== undefined) throw error;
      const toMs = nowMs();
      const gone = all.filter(({ id }) => purged.has(id));
      await done();
      spans.push(...all.map(() => ({ fromMs, toMs })));
      for (const { id } of gone) consumers.failures.push(`survived-purge: job ${id} committed`);
    }),
  );
  const { failures } = consumers;

  return {
    async setUp(client) {
      await untilListable(client);
      await client.db.queues.limit(jobs, limit);
    },
    async act(client) {
      consumers.ensure(client);
      const turn = count++;
      if (turn >= 40) return client.sleep(20);
      if (turn === 20) {
        const before = [...enqueued];
        const removed = await perform(client, 'purge', (terms) => client.db.queues.purge(jobs, terms));
        return before.forEach((id) => removed !== undefined && purged.add(id));
      }
      const options = { orderBy: client.random.pick([undefined, undefined, 'a']) };
      const id = await perform(client, 'enqueue', (terms) =>
        client.db.enqueue(jobs, { name: '' }, { ...options, ...terms }),
      );
      if (id !== undefined) enqueued.push(id);
      await client.sleep(client.random.exponential(100));
    },
    linger: (client) => consumers.linger(client),
    async finish(client) {
      await consumers.drain(client, async () => (await client.db.queues.status(jobs)).depth);
    },
    rewind(_copy, copyNowMs) {
      nowMs = copyNowMs;
      starts.length = spans.length = 0;
      purged.clear();
      return Promise.resolve();
    },
    check() {
      const crowded = starts.find((ms, i) => (starts[i + limit.jobs] ?? Infinity) - ms < limit.perMs * (1 - driftMax));
      if (crowded !== undefined)
        failures.push(`rate-exceeded: over ${limit.jobs} jobs started within ${limit.perMs} ms of ${crowded}`);
      const runningAt = (ms: number): number => spans.filter(({ fromMs, toMs }) => fromMs <= ms && ms < toMs).length;
      const busy = starts.find((ms) => runningAt(ms) > limit.running);
      if (busy !== undefined) failures.push(`too-many-running: ${runningAt(busy)} jobs at ${busy}`);
      return { failures, observations: starts.length + purged.size };
    },
  };
};
