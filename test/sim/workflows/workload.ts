/**
 * Five orders with different fates run through a deployment, while workers are killed and paused in their steps. Even seeds have
 * three nodes and random faults. Odd seeds have one healthy node with a true clock, so they also check the length of sleeps.
 */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { Backup } from '../../../client/backup/backup.ts';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { DtpError, queue, type Transaction, type Worker } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { simulate, type Simulation } from '../../../node/testing/index.ts';
import { MemoryDisk } from '../memory-folder.ts';
import { onCopy } from '../restored/copy.ts';
import { definitions, fates, napMs, Outside, type Fate } from './shop.ts';

const leaseMs = 1_000;
const settings = { concurrency: 5, leaseMs, backoffMs: 20, backoffMaxMs: 300, maxAttempts: Infinity, onError() {} };
/** After the faults. It allows for the recovery of branches. */
const endingMsMax = 60_000;

const starts = queue<Fate>('starts');

interface Saved {
  readonly backup: Backup;
  readonly outside: Outside;
}

class Shop {
  readonly counts = { killed: 0, paused: 0 };
  readonly #sim: Simulation;
  #outside = new Outside();
  /** In an original and its copy, jobs start the runs, so a run has the same keys even if it starts after the backup. */
  #role: 'alone' | 'original' | 'copy' = 'alone';
  readonly #hasChaos: boolean;
  readonly #prepares: boolean;
  readonly #retirements: (() => unknown)[] = [];
  #version = 1;
  #hosts = 0;

  constructor(simulation: Simulation, hasChaos: boolean) {
    this.#sim = simulation;
    this.#hasChaos = hasChaos;
    this.#prepares = simulation.random.chance(0.5);
  }

  async run(): Promise<void> {
    const { cluster, sleep, random, now } = this.#sim;
    await Promise.all([this.#addProcess(), this.#addProcess()]);
    if (this.#hasChaos) cluster.chaos('normal');
    const customers = Promise.all(
      fates.map((fate) => this.#customer(fate).catch((error: unknown) => this.#excuse(error))),
    );
    customers.catch(() => {});
    for (const atMs = now() + random.between(1_000, 4_000); now() < atMs && !this.#outside.has('the bug');)
      await sleep(100);
    this.#version = 2;
    for (const retire of this.#retirements.splice(0)) void retire();
    await sleep(2_000);
    await cluster.calm();
    const endless = sleep(endingMsMax).then(() => 'a run never ended');
    const ended = customers.then(() =>
      Promise.all(fates.map((fate) => this.#persist(() => this.#sim.db.workflowResult('order', fate)))),
    );
    assert.notEqual(await Promise.race([ended, endless]), 'a run never ended');
    for (const fate of fates) await this.#persist(() => this.#check(fate));
    assert.equal(
      (await this.#persist(() => this.#sim.db.workflows.list().next())).value,
      undefined,
      'a run is left over',
    );
    assert.deepEqual(this.#outside.violations, []);
  }

  async runWithBackup(): Promise<Saved> {
    const { db, random } = this.#sim;
    this.#role = 'original';
    for (const fate of fates)
      await db.enqueue(starts, fate, { delayMs: random.between(0, fate === 'bug' ? 0 : 1_500) });
    const [saved] = await Promise.all([this.#backUp(), this.run()]);
    saved.outside.learnKeys(this.#outside);
    return saved;
  }

  /** The checker needs the seats as of the backup's timestamp, so it takes another backup if they have changed meanwhile. */
  async #backUp(): Promise<Saved> {
    const { db, sleep, random } = this.#sim;
    await sleep(random.between(0, 3_000));
    for (;;) {
      const outside = this.#outside.copy();
      const raw = new RawCluster(routerOf(db), { timeoutMs: 3_000 });
      const backup = await this.#persist(() => takeBackup(raw, new MemoryDisk().folder('backup')));
      if (isDeepStrictEqual(outside.seats, this.#outside.seats)) return { backup, outside };
    }
  }

  /** Resolves to the number of runs that the backup had unfinished. */
  async runOnCopy(outside: Outside): Promise<number> {
    const { db, cluster } = this.#sim;
    this.#role = 'copy';
    this.#outside = outside;
    // As the manual asks, the operator makes the joined database match the restored data, and forgets the old branches.
    const billing = cluster.database('billing');
    for (const { key, value } of await db.list<string[]>(['entries']).toArray())
      if (value.includes('pay')) billing.set(key[1] as string, Number(!value.includes('undo pay')));
    const participant = billing.participant(db, { prepare: this.#prepares });
    for (const { branch } of (await db.participants.list(participant)).open)
      await db.participants.forget(participant, branch);
    const unfinished: unknown[] = [];
    for await (const run of db.workflows.list()) unfinished.push(run);
    await this.run();
    return unfinished.length;
  }

  async #persist<R>(call: () => Promise<R>): Promise<R> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof DtpError) || (error.definite && !error.retryable)) throw error;
        await this.#sim.sleep(100);
      }
    }
  }

  async #addProcess(): Promise<void> {
    const { cluster, random } = this.#sim;
    let name = '';
    const db = await this.#persist(() => cluster.connect({ name: (name = `w${this.#hosts++}`), timeoutMs: 2_000 }));
    const billing = cluster.database('billing');
    const participant = billing.participant(db, { prepare: this.#prepares });
    db.participants.add(participant);
    let state: 'working' | 'retired' | 'dead' = 'working';
    const kill = (): void => {
      if (state === 'dead') return;
      if (state === 'working') void this.#addProcess();
      state = 'dead';
      this.counts.killed++;
      cluster.crashClient(db);
    };
    const risk = (): void => {
      if (state === 'dead' || this.counts.killed + this.counts.paused >= 5 || !random.chance(0.08)) return;
      // The delay lets the step's commit get under way.
      if (random.chance(0.5)) return void this.#sim.sleep(random.between(0, 15)).then(kill);
      this.counts.paused++;
      cluster.pause(name, leaseMs * random.between(0.8, 2));
    };
    const process = { version: this.#version, participant, risk, isDead: () => state === 'dead' };
    const workers: Worker[] = definitions(this.#sim, this.#outside, billing, process).map((each) =>
      db.runWorkflow(each, settings),
    );
    if (this.#role !== 'alone')
      workers.push(
        db.work(
          starts,
          ({ message, done }) => done((tx) => tx.startWorkflow('order', message, { id: message })),
          settings,
        ),
      );
    this.#retirements.push(async () => {
      await this.#sim.sleep(random.between(0, 1_000));
      if (state === 'dead') return;
      state = 'retired';
      await Promise.all([
        this.#addProcess(),
        ...workers.map((worker) => worker.stop({ graceMs: random.pick([0, 1_000]) })),
      ]);
    });
  }

  /** On a copy, customers repeat all their requests, and a run that has finished refuses them. */
  #excuse(error: unknown): void {
    const refusal = error instanceof assert.AssertionError ? error.actual : error;
    if (this.#role !== 'copy' || !(refusal instanceof DtpError) || refusal.details['run'] === undefined) throw error;
  }

  async #customer(fate: Fate): Promise<void> {
    const { db, sleep, random } = this.#sim;
    const commit = (fn: (tx: Transaction) => unknown) => this.#persist(() => db.transaction(fn, { timeoutMs: 1_000 }));
    const start = (tx: Transaction) => tx.startWorkflow('order', fate, { id: fate });
    if (this.#role === 'alone') await sleep(random.between(0, fate === 'bug' ? 0 : 1_500));
    else while ((await this.#persist(() => db.workflows.get('order', fate))) === undefined) await sleep(100);
    await commit(start);
    const signals = fate === 'unapproved' ? 0 : fate === 'cancelled' ? random.pick([0, 3, 3]) : 3;
    for (let i = 0; i < signals; i++) {
      // Aims some signals at the moment at which the run suspends.
      if (this.#role !== 'copy' && random.chance(0.6))
        while (!this.#outside.has(`wait ${i} of ${fate}`)) await sleep(2);
      const send = (tx: Transaction) => tx.signal('order', fate, 'approval', i, { id: `${i}` });
      await commit(send);
      if (random.chance(0.3)) await commit((tx) => [start(tx), send(tx)]);
      if (i > 0) continue;
      const aborted = commit((tx) => {
        tx.signal('order', fate, 'approval', 'aborted');
        tx.cancelWorkflow('order', fate);
        tx.startWorkflow('order', 'cancelled');
        tx.add('nothing', -1, { min: 0 });
      });
      await assert.rejects(aborted, { code: 'bound-crossed' });
    }
    if (fate === 'cancelled')
      await sleep(random.between(0, 800)).then(() => commit((tx) => tx.cancelWorkflow('order', fate)));
  }

  async #check(fate: Fate): Promise<void> {
    const { db, cluster } = this.#sim;
    const run = await db.workflows.get('order', fate);
    const [entries = [], packed = []] = await db.getMany<string[] | undefined>([
      ['entries', fate],
      ['entries', `parcel of ${fate}`],
    ]);
    const ships = fate === 'ships' || fate === 'bug';
    const error = ships ? null : fate === 'cancelled' ? 'The run was cancelled.' : fate;
    const all = [...(run?.version === 2 ? ['screen'] : []), 'pay', ...(fate === 'unapproved' ? [] : ['got 0,1,2'])];
    const done = fate === 'cancelled' ? all.slice(0, entries.length / 2) : all;
    const hasParcel = run?.steps.some(({ kind, status }) => kind === 'call' && status === 'completed');
    assert.deepEqual(
      {
        fate,
        error: run?.error,
        entries,
        packed,
        paid: cluster.database('billing').get(fate) ?? 0,
        hasSeat: this.#outside.seats.get(`order/${fate}/seat`) === 'held',
        isRecalled: this.#outside.seats.has(`parcel of ${fate}`),
      },
      {
        fate,
        error,
        entries: ships ? done : [...done, ...done.map((entry) => `undo ${entry}`).reverse()],
        packed: hasParcel ? ['pack'] : packed.length === 0 ? [] : ['pack', 'undo pack'],
        paid: Number(ships),
        hasSeat: ships,
        isRecalled: hasParcel === true && !ships,
      },
    );
    // Clocks count whole milliseconds.
    if (ships && !this.#hasChaos) assert.ok((run?.result as number) >= napMs - 1, 'a sleep ended early');
  }
}

/** Rejects if a guarantee is broken. */
export async function runShop(seed: number): Promise<{ killed: number; paused: number; faults: number }> {
  const hasChaos = seed % 2 === 0;
  const { result, faults } = await simulate({ seed, nodes: hasChaos ? 3 : 1 }, async (simulation) => {
    const shop = new Shop(simulation, hasChaos);
    await shop.run();
    return shop.counts;
  });
  return { ...result, faults: Object.values(faults).reduce((sum, count) => sum + count, 0) };
}

/** Also takes a backup at a random moment, and runs the shop to its end on the restored copy. Resolves to the backup's unfinished runs. */
export async function runRestoredShop(seed: number): Promise<number> {
  const hasChaos = seed % 2 === 0;
  const nodes = hasChaos ? 3 : 1;
  const { result } = await simulate({ seed, nodes }, (simulation) => new Shop(simulation, hasChaos).runWithBackup());
  return onCopy(result.backup, seed, nodes, (copy) => new Shop(copy, hasChaos).runOnCopy(result.outside));
}
