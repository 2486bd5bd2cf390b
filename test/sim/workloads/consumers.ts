/** What the workloads of queues, sagas and the outbox share: one consumer per client process, which dies with it. */
import { DtpError, type Queue, type Worker } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { undisturbedMs, type Client } from '../../../node/testing/client.ts';
import { longLatencyMs } from '../../../node/testing/plan/conditions.ts';
import type { SimClock } from '../../../node/testing/world/clock.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import type { SimRuntime } from '../../../node/testing/world/runtime.ts';
import type { Chronicle } from '../chronicle.ts';

/** A failure that a handler of the workload causes on purpose. */
export class Flaky extends Error {}

export interface ConsumerOptions {
  readonly leaseMs: number;
  readonly onError: (error: unknown) => void;
}

const mistakes = ['invalid-argument', 'value-unsupported', 'key-unsupported', 'transaction-too-large', 'not-allowed'];

const runtimeOf = ({ db }: Client): SimRuntime => routerOf(db).environment as SimRuntime;

export class Consumers {
  readonly failures: string[] = [];
  /** Short enough to expire within a run, and long enough for a renewal on the run's network. */
  readonly leaseMs: number;
  readonly #started = new WeakSet<Client>();
  readonly #seen = new Map<string, unknown>();
  readonly #hung = new WeakSet<Client>();
  readonly #start: (client: Client, options: ConsumerOptions) => Worker;

  readonly #chronicle: Chronicle;
  #activeAtMs = 0;

  constructor(random: Random, chronicle: Chronicle, start: (client: Client, options: ConsumerOptions) => Worker) {
    const { plan } = chronicle;
    this.#chronicle = chronicle;
    const delayMs = longLatencyMs(plan.conditions) + (plan.conditions.disk.flush?.tailMs ?? 0);
    this.leaseMs = Math.ceil(random.pick([100, 300, 1_000]) + 4 * delayMs);
    this.#start = start;
  }

  ensure(client: Client): void {
    this.noteActivity();
    if (this.#started.has(client)) return;
    this.#started.add(client);
    (runtimeOf(client).clock as SimClock).jump(client.random.pick([0, 0, 0, 0, 5_000, -5_000, 3_600_000, -3_600_000]));
    this.#start(client, { leaseMs: this.leaseMs, onError: (error) => this.#judge(client, error) });
  }

  /** Every report of a subject must have the same value, also on a restored copy. */
  same(subject: string, value: unknown): void {
    if ((this.#seen.get(subject) ?? value) !== value) this.failures.push(`identity-changed: ${subject}`);
    this.#seen.set(subject, value);
  }

  noteActivity(): void {
    this.#activeAtMs = this.#chronicle.nowMs;
  }

  /** Otherwise most messages would be left to the consumer that runs after the faults. */
  async linger(client: Client): Promise<void> {
    while (!client.over() && this.#chronicle.nowMs < this.#activeAtMs + 3 * this.leaseMs) await client.sleep(50);
  }

  /** May block the client's event loop, once, for about as long as its lease or longer. */
  async mayHang(client: Client, chance: number): Promise<void> {
    if (!client.hasty || client.over() || this.#hung.has(client) || !client.random.chance(chance)) return;
    this.#hung.add(client);
    runtimeOf(client).process.pause(this.leaseMs * client.random.between(0.7, 4));
    // The pause begins when the current turn ends.
    await client.sleep(1);
  }

  /** After the faults, one consumer must finish everything. */
  async drain(client: Client, left: () => Promise<number>): Promise<void> {
    const consumer = this.#start(client, { leaseMs: undisturbedMs, onError: (error) => this.#judge(client, error) });
    const pauseMs = 500;
    for (let waitedMs = 0; this.failures.length === 0 && (await patiently(left)) > 0; waitedMs += pauseMs) {
      if (waitedMs > undisturbedMs) return void this.failures.push(`queue-stuck: ${await left()} are never finished`);
      await client.sleep(pauseMs);
    }
    await consumer.stop();
  }

  #judge(client: Client, error: unknown): void {
    client.tell('consumer', String(error));
    const isIntended = error instanceof Flaky || (error as Error).name === 'PermanentError';
    if (isIntended || (error instanceof DtpError && !mistakes.includes(error.code))) return;
    this.failures.push(`consumer-error: ${(error as Error).stack}`);
  }
}

/** Some plans have a history too short for a list, or lose connections without any fault. */
export async function patiently<R>(read: () => Promise<R>): Promise<R> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (attempt === 20 || !(error instanceof DtpError) || !(error.retryable || error.code === 'history-gone'))
        throw error;
    }
  }
}

/** A new cluster takes a moment before it can list. Until then no consumer could work. */
export async function untilListable({ db }: Client): Promise<void> {
  await db.count([]);
}

export async function readAll<T>({ db }: Client, prefix: string): Promise<Map<unknown, T>> {
  // With tiny pages, a plain list can outlast the plan's history window in every attempt.
  const rows = await patiently(async () => {
    const snapshot = await db.snapshot();
    try {
      return await snapshot.list<T>([prefix]).toArray();
    } finally {
      await snapshot.close();
    }
  });
  return new Map(rows.map(({ key, value }) => [key[1], value]));
}

export async function unfinishedMessages<T>({ db }: Client, queue: Queue<T>): Promise<T[]> {
  const messages: T[] = [];
  for await (const { state, message } of db.queues.jobs(queue)) if (state !== 'dead') messages.push(message as T);
  return messages;
}
