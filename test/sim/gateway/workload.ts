/**
 * Callers append to lists through two gateways, and repeat their requests as AWS clients do. Responses are lost, attempts are
 * delayed past their successors, gateways are killed and paused, and the cluster has random faults.
 */
import assert from 'node:assert/strict';
import { Handler, type Request } from '../../../client/gateway/handler/handler.ts';
import { queue, type Database } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import type { ListOperation } from '../../../node/testing/checker/history.ts';
import { simulate, type Simulation } from '../../../node/testing/index.ts';
import { checkAppend } from '../checker/append.ts';
import { Recorder } from '../checker/recorder.ts';
import { send, tableNamed, type Answer } from './requests.ts';

type Item = { elements: { L: { S: string }[] } } | undefined;
type Counts = Record<'lost' | 'delayed' | 'killed' | 'refused' | 'committed', number>;

const keys = ['a', 'b', 'c'];
const TableName = 'lists';
const timeoutMs = 800;
const keyOf = (key: string): object => ({ TableName, Key: { id: { S: key } } });
const listOf = (item: unknown): string[] => (item as Item)?.elements.L.map(({ S }) => S) ?? [];
const readOf = (key: string, item: unknown): ListOperation => ({ type: 'read-list', key, list: listOf(item) });

/** The condition changes its value with each append, so that a delayed attempt can pass it after a later one has failed. */
const appending = (key: string, element: string, sign?: number): object => ({
  ...keyOf(key),
  UpdateExpression: 'SET #e = list_append(if_not_exists(#e, :none), :new), #s = :zero - if_not_exists(#s, :one)',
  ...(sign !== undefined && { ConditionExpression: '#s = :sign' }),
  ExpressionAttributeNames: { '#e': 'elements', '#s': 'sign' },
  ExpressionAttributeValues: {
    ':none': { L: [] },
    ':new': { L: [{ S: element }] },
    ':zero': { N: '0' },
    ':one': { N: '1' },
    ...(sign !== undefined && { ':sign': { N: String(sign) } }),
  },
});

class Run {
  readonly counts: Counts = { lost: 0, delayed: 0, killed: 0, refused: 0, committed: 0 };
  readonly #sim: Simulation;
  readonly #recorder: Recorder<ListOperation>;
  readonly #gateways = new Set<{ name: string; db: Database; handler: Handler }>();
  readonly #background: Promise<unknown>[] = [];
  #serial = 0;

  constructor(simulation: Simulation) {
    this.#sim = simulation;
    this.#recorder = new Recorder(simulation.now);
  }

  async run(): Promise<Counts> {
    const { db, cluster, random, sleep } = this.#sim;
    const own = new Handler(routerOf(db).environment, async () => db);
    assert.equal((await send(own, 'CreateTable', tableNamed(TableName))).result, 'ok');
    await Promise.all([this.#start(), this.#start()]);
    cluster.chaos('normal');
    const caller = async (process: number): Promise<void> => {
      for (let call = 0; call < 15; call++) {
        await (random.chance(0.2) ? this.#read(process) : this.#write(process));
        await sleep(random.between(0, 300));
      }
    };
    await Promise.all([1, 2, 3, 4].map(caller));
    await cluster.calm();
    for (const each of this.#background) await each;
    await sleep(5_000);
    const id = this.#recorder.begin(0);
    const rows = await db.getMany<{ elements: string[] } | undefined>(
      keys.map((key) => [TableName, key]),
      { timeoutMs: 60_000 },
    );
    const lists = rows.map((row) => row?.elements ?? []);
    this.#recorder.ok(
      id,
      keys.map((key, at) => ({ type: 'read-list', key, list: lists[at] as string[] })),
    );
    assert.deepEqual(checkAppend(this.#recorder.history()).anomalies, []);
    const jobs = new Set(lists.flat().filter((element) => element.startsWith('job')));
    assert.equal((await db.queues.status(queue('mails'))).depth, jobs.size, 'each committed transaction has one job');
    return this.counts;
  }

  async #start(): Promise<void> {
    const name = `g${this.#serial++}`;
    const db = await this.#sim.cluster.connect({ name, timeoutMs, connectTimeoutMs: 60_000 });
    this.#gateways.add({ name, db, handler: new Handler(routerOf(db).environment, async () => db) });
  }

  async #read(process: number): Promise<void> {
    const id = this.#recorder.begin(process);
    const read = this.#sim.random.chance(0.5) ? keys : [this.#sim.random.pick(keys)];
    const answer = await (read.length === 1
      ? this.#call('GetItem', keyOf(read[0] as string))
      : this.#call('TransactGetItems', { TransactItems: read.map((key) => ({ Get: keyOf(key) })) }));
    if (answer === null) return this.#recorder.fail(id);
    assert.equal(answer.result, 'ok');
    const responses = (answer['Responses'] ?? [answer]) as { Item?: unknown }[];
    this.#recorder.ok(
      id,
      read.map((key, at) => readOf(key, responses[at]?.Item)),
    );
  }

  async #write(process: number): Promise<void> {
    const { random } = this.#sim;
    const [first, second] = random.shuffled(keys) as [string, string];
    const isTransaction = random.chance(0.4);
    const element = `${isTransaction ? 'job' : 'single'}-${this.#serial++}`;
    const appends = (isTransaction ? [first, second] : [first]).map((key): ListOperation => ({
      type: 'append',
      key,
      element,
    }));
    const update = appending(first, element, random.pick([undefined, 1, -1]));
    const job = { TableName: 'dtp.queue.mails', Item: { message: { S: element } } };
    const TransactItems = [{ Update: update }, { Update: appending(second, element) }, { Put: job }];
    const token = isTransaction && random.chance(0.7) ? element : undefined;
    const invocation = random.chance(0.8) ? element : undefined;
    const id = this.#recorder.begin(process, appends);
    const answer = await this.#call(
      isTransaction ? 'TransactWriteItems' : 'UpdateItem',
      isTransaction ? { TransactItems, ClientRequestToken: token } : { ...update, ReturnValues: 'ALL_NEW' },
      { 'amz-sdk-invocation-id': invocation },
      (token ?? invocation) !== undefined,
    );
    if (answer === null || answer.result === 'OutcomeUnknown') return this.#recorder.unknown(id);
    assert.match(
      answer.result,
      /^(ok|ConditionalCheckFailedException|TransactionCanceledException)$/,
      JSON.stringify(answer),
    );
    this.counts[answer.result === 'ok' ? 'committed' : 'refused']++;
    if (answer.result !== 'ok') this.#recorder.fail(id);
    else this.#recorder.ok(id, isTransaction ? appends : [...appends, readOf(first, answer['Attributes'])]);
  }

  /** Null if the caller gives up. A client without a token repeats only status 500 and throttled requests. */
  async #call(
    operation: string,
    body: object,
    headers: Request['headers'] = {},
    repeatsLost = true,
  ): Promise<Answer | null> {
    const { random, sleep } = this.#sim;
    const attempt = (): Promise<Answer | null> => this.#attempt((handler) => send(handler, operation, body, headers));
    for (let attempts = 0; attempts < 5; attempts++) {
      let answer: Answer | null = null;
      const isDelayed = random.chance(0.2);
      if (isDelayed) {
        this.counts.delayed++;
        this.#background.push(sleep(random.between(0, random.pick([5, 2_000]))).then(attempt));
      } else if (random.chance(0.2)) {
        this.counts.lost++;
        await attempt();
      } else answer = await attempt();
      if (answer === null ? !repeatsLost : answer.status < 500 && answer.result !== 'ThrottlingException')
        return answer;
    }
    return null;
  }

  async #attempt(request: (handler: Handler) => Promise<Answer>): Promise<Answer | null> {
    const { cluster, random, sleep } = this.#sim;
    while (this.#gateways.size === 0) await sleep(100);
    const gateway = random.pick([...this.#gateways]);
    const fault = async (): Promise<void> => {
      await sleep(random.between(0, 4));
      if (!this.#gateways.has(gateway)) return;
      if (random.chance(0.3)) return cluster.pause(gateway.name, random.between(100, 2 * timeoutMs));
      this.#gateways.delete(gateway);
      this.counts.killed++;
      cluster.crashClient(gateway.db);
      await this.#start();
    };
    if (random.chance(0.05)) this.#background.push(fault());
    return Promise.race([request(gateway.handler), sleep(1.5 * timeoutMs).then(() => null)]);
  }
}

export async function runGateways(seed: number): Promise<Counts & { faults: number }> {
  const { result, faults } = await simulate({ seed, nodes: seed % 4 === 0 ? 5 : 3 }, (simulation) =>
    new Run(simulation).run(),
  );
  return { ...result, faults: Object.keys(faults).length };
}
