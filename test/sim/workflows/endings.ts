/**
 * Runs that catch every error get a cancellation, a termination, both or a failure at a random moment, while their workers are
 * stopped, killed and paused. Even seeds have three nodes and random faults. In the others, a worker that has stopped has handed over its
 * runs. Only the left branch undoes the steps that have failed.
 */
import assert from 'node:assert/strict';
import { DtpError, PermanentError, workflow } from '../../../client/index.ts';
import type { Database, Transaction, Worker, Workflow, WorkflowContext } from '../../../client/index.ts';
import { simulate, type Simulation } from '../../../node/testing/index.ts';

const settings = { concurrency: 4, leaseMs: 1_000, backoffMs: 20, backoffMaxMs: 300, onError() {} };
const branches = ['left', 'right'];
const fates = [
  'cancelled',
  'cancelled twice',
  'cancelled in a handover',
  'terminated',
  'cancelled and terminated',
  'failed',
];

/** What the outside world has seen of one run. */
class Observed {
  readonly begun = new Set<string>();
  readonly undone = new Set<string>();
  readonly cleaned = new Set<string>();
  /** The state when the first cancellation or termination was acknowledged. */
  atEnding?: { readonly begun: readonly string[]; readonly transactions: unknown; readonly hadNoWorker: boolean };
}

class Endings {
  readonly #sim: Simulation;
  readonly #runs = new Map(fates.map((fate) => [fate, new Observed()]));
  readonly #hasChaos: boolean;
  #hosts = 0;

  constructor(simulation: Simulation, hasChaos: boolean) {
    this.#sim = simulation;
    this.#hasChaos = hasChaos;
  }

  async run(): Promise<void> {
    const { cluster, sleep, random } = this.#sim;
    await this.#commit((tx) => fates.map((id) => tx.startWorkflow('trip', null, { id })));
    if (this.#hasChaos) cluster.chaos('normal');
    const others = fates.filter((fate) => !fate.includes('handover'));
    await Promise.all([
      this.#replaceWorkers(),
      ...others.map((fate) => sleep(random.between(0, 2_500)).then(() => this.#end(fate, false))),
      sleep(5_000).then(() => cluster.calm()),
    ]);
    for (const fate of fates) await this.#check(fate);
    assert.equal((await this.#sim.db.workflows.list().next()).value, undefined, 'a run is left over');
  }

  #definition(isDead: () => boolean): Workflow {
    const { sleep, random } = this.#sim;
    const call = (seen: Set<string>, name: string) => async (): Promise<void> => {
      seen.add(name);
      await sleep(random.between(0, 300));
      if (isDead()) await new Promise(() => {});
      if (random.chance(0.15)) throw new Error('no answer');
    };
    const travel = async (wf: WorkflowContext, branch: string): Promise<void> => {
      const { begun, undone, cleaned } = this.#runs.get(wf.id) as Observed;
      const count = (tx: Transaction): void => void [tx.add([wf.id, branch], 1), tx.add([wf.id, 'transactions'], 1)];
      try {
        for (const name of [1, 2, 3].map((i) => `${branch} ${i}`)) {
          await wf
            .step(`book ${name}`, call(begun, `book ${name}`), {
              undo: call(undone, `book ${name}`),
              undoOnFailure: branch === 'left',
            })
            .catch(() => {});
          await Promise.allSettled([wf.step(`mail ${name}`, call(begun, `mail ${name}`))]);
          await wf.transaction(`count ${name}`, count, { undo: (tx) => tx.add([wf.id, branch], -1) }).catch(() => {});
        }
        await wf.receive('never');
      } finally {
        await wf.cleanup(async () => {
          await wf.sleep(`drain ${branch}`, 100);
          await wf.step(`close ${branch}`, call(cleaned, branch));
        });
      }
    };
    const fail = (wf: WorkflowContext): Promise<never> =>
      wf.receive('fail').then(() => Promise.reject(new PermanentError('no')));
    return workflow('trip', (wf) => wf.all([() => fail(wf), ...branches.map((branch) => () => travel(wf, branch))]));
  }

  async #addWorker(): Promise<{ name: string; db: Database; worker: Worker; state: { isDead: boolean } }> {
    let name = '';
    const db = await this.#persist(() =>
      this.#sim.cluster.connect({ name: (name = `w${this.#hosts++}`), timeoutMs: 2_000 }),
    );
    const state = { isDead: false };
    return {
      name,
      db,
      state,
      worker: db.runWorkflow(
        this.#definition(() => state.isDead),
        settings,
      ),
    };
  }

  async #replaceWorkers(): Promise<void> {
    const { cluster, sleep, random } = this.#sim;
    const first = await this.#addWorker();
    await sleep(random.between(0, 800));
    await first.worker.stop();
    await this.#end('cancelled in a handover', !this.#hasChaos);
    for (let i = 0; i < 2; i++) {
      const { name, db, worker, state } = await this.#addWorker();
      await sleep(random.between(0, 1_000));
      const fault = random.pick(['kill', 'pause', 'stop']);
      state.isDead = fault === 'kill';
      if (fault === 'kill') cluster.crashClient(db);
      else if (fault === 'pause') cluster.pause(name, settings.leaseMs * random.between(0.8, 2));
      else await worker.stop({ graceMs: 0 });
    }
    await this.#addWorker();
  }

  async #end(fate: string, hadNoWorker: boolean): Promise<void> {
    const { db, sleep, random } = this.#sim;
    const seen = this.#runs.get(fate) as Observed;
    if (fate === 'failed')
      return void (await this.#commit((tx) => tx.signal('trip', fate, 'fail', null, { id: 'once' })));
    await this.#commit((tx) =>
      fate === 'terminated' ? tx.terminateWorkflow('trip', fate) : tx.cancelWorkflow('trip', fate),
    );
    seen.atEnding = {
      begun: [...seen.begun],
      transactions: await this.#persist(() => db.get([fate, 'transactions'])),
      hadNoWorker,
    };
    await sleep(random.between(0, 1_000));
    if (fate === 'cancelled twice') await this.#commit((tx) => tx.cancelWorkflow('trip', fate));
    if (fate !== 'cancelled and terminated') return;
    await this.#commit((tx) => tx.terminateWorkflow('trip', fate)).catch((error: unknown) => {
      if (!(error instanceof DtpError) || error.details['run'] !== 'finished') throw error;
    });
  }

  async #check(fate: string): Promise<void> {
    const { db } = this.#sim;
    const { begun, undone, cleaned, atEnding } = this.#runs.get(fate) as Observed;
    const result = await db.workflowResult('trip', fate, { timeoutMs: 60_000 }).catch((error: unknown) => {
      if (!(error instanceof DtpError) || error.details['run'] !== 'terminated') throw error;
      return { ...(error.details as { owedUndos: string[]; possibleUndos: string[] }), status: 'terminated' } as const;
    });
    const isTerminated = result.status === 'terminated';
    assert.ok(
      result.status === 'compensated' ? /cancelled|failed/.test(fate) : fate.includes(result.status),
      `${fate}: it is ${result.status}`,
    );
    // A failure takes effect only when a worker has received its signal.
    if (atEnding !== undefined)
      assert.equal(
        await db.get([fate, 'transactions']),
        atEnding.transactions,
        `${fate}: a later transaction step committed`,
      );
    const possibleUndos = ('possibleUndos' in result && result.possibleUndos) || [];
    if (fate === 'failed') assert.deepEqual(possibleUndos, [], 'a failed run has given up a step with an undo');
    const owed = [...(isTerminated ? result.owedUndos : []), ...possibleUndos];
    for (const name of isTerminated ? [] : possibleUndos)
      assert.ok(name.includes('right') && !undone.has(name), `${fate}: ${name} is owed although it is undone`);
    for (const name of begun)
      assert.ok(
        name.startsWith('mail') || undone.has(name) || owed.includes(name),
        `${fate}: ${name} is neither undone nor owed`,
      );
    for (const name of [...undone, ...(isTerminated ? result.owedUndos : [])])
      assert.ok(name.startsWith('count') || begun.has(name), `${fate}: ${name} never began, but is undone or owed`);
    for (const branch of branches) {
      // The commit before one step of a branch can precede the cancellation.
      const late = [...begun].filter((name) => name.includes(branch) && atEnding?.begun.includes(name) === false);
      assert.ok(late.length <= (atEnding?.hadNoWorker ? 0 : 1), `${fate}: ${late.join(' and ')} began afterwards`);
      const owedCount = owed.filter((name) => name.startsWith(`count ${branch}`)).length;
      assert.equal(
        (await db.get([fate, branch])) ?? 0,
        owedCount,
        `${fate}: the owed transactions of ${branch} are wrong`,
      );
      assert.ok(isTerminated || begun.size === 0 || cleaned.has(branch), `${fate}: ${branch} did not clean up`);
    }
  }

  #commit(fn: (tx: Transaction) => unknown): Promise<unknown> {
    return this.#persist(() => this.#sim.db.transaction(fn, { timeoutMs: 1_000 }));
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
}

/** Rejects if a guarantee is broken. */
export async function runEndings(seed: number): Promise<void> {
  const hasChaos = seed % 2 === 0;
  await simulate({ seed, nodes: hasChaos ? 3 : 1 }, (simulation) => new Endings(simulation, hasChaos).run());
}
