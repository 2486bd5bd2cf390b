/**
 * Moves money between the cluster and two simulated databases. Clients are killed, paused and cut off at the steps of `tx.join`,
 * databases and nodes crash, and an impatient operator recovers branches of live transactions.
 */
import { drawLine } from '../../../client/backup/restore/new-timeline.ts';
import { commitProtocols, DtpError, featurePrefix, type Database } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { simulate, type SimulatedDatabase, type Simulation } from '../../../node/testing/index.ts';

const accounts = 6;
const opening = 100;
const durationMs = 12_000;
/** After the last fault, including the transactions' deadline. */
const recoveryMs = 30_000;
const patiently = { timeoutMs: 60_000 };

type Fate = 'acknowledged' | 'rejected' | 'unknown';

export interface JointBankResult {
  readonly failures: string[];
  readonly fates: Record<Fate, number>;
  readonly kills: number;
}

interface Teller {
  readonly db: Database;
  readonly name: string;
  isAlive: boolean;
}

class Bank {
  readonly fates = new Map<string, Fate>();
  readonly failures: string[] = [];
  readonly databases: readonly SimulatedDatabase[];
  kills = 0;
  isOver = false;
  readonly #simulation: Simulation;
  readonly #tellers: Teller[] = [];
  #hired = 0;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.databases = ['billing', 'stock'].map((name) => simulation.cluster.database(name));
  }

  async hire(): Promise<void> {
    const { cluster, random } = this.#simulation;
    const name = `teller${++this.#hired}`;
    const options = { name, connectTimeoutMs: 60_000, ...(random.chance(0.3) && { cacheBytes: 0 }) };
    const teller = { db: await cluster.connect(options), name, isAlive: true };
    this.#tellers.push(teller);
    void this.#work(teller);
  }

  /** Arms one fault at a step of the protocol, or a few milliseconds after it. */
  arm(): void {
    const { cluster, random, sleep } = this.#simulation;
    const database = random.pick(this.databases);
    const kill = (teller: Teller): void => {
      if (!teller.isAlive || this.isOver) return;
      teller.isAlive = false;
      this.kills++;
      cluster.crashClient(teller.db);
      void this.hire();
    };
    const faults: ((teller: Teller) => unknown)[] = [
      kill,
      async (teller) => {
        cluster.pause(teller.name, 1_500);
        await sleep(1_400);
        if (random.chance(0.7)) kill(teller);
      },
      async (teller) => {
        const cut = cluster.partition(cluster.nodes, [teller.name], random.pick(['both', 'one-way'] as const));
        await sleep(random.between(500, 3_000));
        cut.heal();
      },
      async () => {
        database.crash();
        if (random.chance(0.5)) await sleep(random.between(20, 150));
        database.restart();
      },
    ];
    const step = random.pick(['begin', 'prepare', 'prepare', 'commit', 'commit', 'rollback'] as const);
    const strike = async (): Promise<void> => {
      if (step === 'prepare' && random.chance(0.7)) await sleep(random.exponential(5));
      const alive = this.#tellers.filter(({ isAlive }) => isAlive);
      if (!this.isOver && alive.length > 0) await random.pick(faults)(random.pick(alive));
    };
    database.once(random.pick(['before', 'after'] as const), step, () => void strike());
  }

  async #work(teller: Teller): Promise<void> {
    const { random, sleep } = this.#simulation;
    const participants = this.databases.map((database) => database.participant(teller.db, { lockTimeoutMs: 300 }));
    while (!this.isOver && teller.isAlive) {
      const id = `transfer ${this.fates.size}`;
      const amount = 1 + random.below(9);
      const [own, ...others] = [0, 1, 2].map(() => `account ${random.below(accounts)}`) as [string, string, string];
      const order = random.shuffled(participants);
      this.fates.set(id, 'unknown');
      try {
        await teller.db.transaction(
          async (tx) => {
            tx.set(own, (await tx.get<number>(own)) - 2 * amount);
            tx.add(id, 1);
            for (const [index, participant] of order.entries()) {
              const sql = await tx.join(participant);
              await sql.add(others[index] as string, amount);
              await sql.add(id, 1);
            }
          },
          { protocol: random.pick(commitProtocols), timeoutMs: random.pick([40, 1_000, 2_000, 2_000]) },
        );
        this.fates.set(id, 'acknowledged');
      } catch (error) {
        const isExpected = error instanceof DtpError || (error as Error).name === 'SimulatedDatabaseError';
        if (!isExpected) this.failures.push(`${id} failed with ${String(error)}`);
        if (!(error instanceof DtpError) || error.definite) this.fates.set(id, 'rejected');
      }
      await sleep(random.exponential(60));
    }
  }

  async audit(db: Database): Promise<void> {
    const ids = [...this.fates.keys()];
    const counts = await db.getMany<number | undefined>(ids, patiently);
    ids.forEach((id, index) => {
      const applied = [counts[index], ...this.databases.map((each) => each.get<number>(id))].map((count) => count ?? 0);
      const fate = this.fates.get(id) as Fate;
      const allowed = { acknowledged: ['1,1,1'], rejected: ['0,0,0'], unknown: ['1,1,1', '0,0,0'] }[fate];
      if (!allowed.includes(applied.join()))
        this.failures.push(`${id} is ${fate}, and applied ${applied.join()} times`);
    });
    const balances = await db.getMany<number>(accountNames, patiently);
    for (const database of this.databases)
      balances.push(...accountNames.map((name) => database.get<number>(name) ?? 0));
    const total = balances.reduce((sum, balance) => sum + balance);
    if (total !== accounts * opening) this.failures.push(`the total is ${total} instead of ${accounts * opening}`);
    for (const { name, prepared, locked } of this.databases)
      if (prepared.length + locked.length > 0)
        this.failures.push(`${name} still holds ${[...prepared, ...locked].join()}`);
    for (const { key, value } of await db.list({ startsWith: featurePrefix('participant') }, patiently).toArray())
      if ((key[0] as readonly unknown[])[3] !== 'kept')
        this.failures.push(`the record of ${String(key.at(-1))} is left: ${JSON.stringify(value)}`);
  }
}

const accountNames = Array.from({ length: accounts }, (_, index) => `account ${index}`);

export async function runJointBank(seed: number): Promise<JointBankResult> {
  const { result } = await simulate({ seed, nodes: seed % 4 === 0 ? 5 : 3 }, async (simulation) => {
    const { db, cluster, random, sleep, now } = simulation;
    const bank = new Bank(simulation);
    const participants = bank.databases.map((database) => database.participant(db));
    await db.transaction((tx) => accountNames.forEach((name) => tx.set(name, opening)));
    db.participants.add(...participants);
    await Promise.all([bank.hire(), bank.hire(), bank.hire()]);
    if (seed % 2 === 0) cluster.chaos('normal');
    const endMs = now() + durationMs;
    const recoverEarly = async (): Promise<void> => {
      for (; now() < endMs; await sleep(random.exponential(250))) await db.participants.recover();
    };
    const operator = recoverEarly();
    for (; now() < endMs; await sleep(random.exponential(300))) bank.arm();
    bank.isOver = true;
    await cluster.calm();
    await operator;
    await sleep(recoveryMs);
    await bank.audit(db);
    const fates = { acknowledged: 0, rejected: 0, unknown: 0 };
    for (const fate of bank.fates.values()) fates[fate]++;
    return { failures: bank.failures, fates, kills: bank.kills };
  });
  return result;
}

export async function tryJointBank(seed: number): Promise<string[]> {
  return (await runJointBank(seed)).failures;
}

/** A transaction commits, and the cluster is restored to a time before it. The missing record must not be taken for an abort. */
export async function tryJointRestore(seed: number): Promise<string[]> {
  const { result } = await simulate({ seed }, async ({ db, cluster, sleep }) => {
    const billing = cluster.database('billing');
    const client = await cluster.connect();
    billing.once('before', 'commit', () => billing.crash());
    await client.transaction(async (tx) => (await tx.join(billing.participant(client))).add('account', 1));
    cluster.crashClient(client);
    const participant = billing.participant(db);
    // This client learns the earlier timeline, and must notice the new one without a reconnect.
    db.participants.add(participant);
    await db.participants.list();
    const [node] = await db.status();
    await drawLine(routerOf(db), String(node?.reachable === true && node['line']), {});
    await db.deleteAll({ startsWith: featurePrefix('participant') });
    billing.restart();
    await sleep(recoveryMs);
    const states = (await db.participants.recover()).open.map(({ state }) => state).join();
    if (billing.prepared.length !== 1) return ['a branch of the earlier timeline was finished'];
    return states === 'other-timeline' ? [] : [`the branch of the earlier timeline is listed as "${states}"`];
  });
  return result;
}
