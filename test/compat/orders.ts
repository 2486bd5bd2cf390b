/** Orders that each cause a job and a workflow run. Every release places orders, and works on those of all. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type * as present from '../../client/index.ts';
import { eventually } from '../cluster/harness.ts';

export interface Side {
  readonly library: typeof present;
  readonly db: present.Database;
  /** A worker of 0.4.0 claims a run that it cannot continue, reports that, and returns it. */
  readonly claimsNewerRuns?: boolean;
}

const pauseMs = 250;
const isDeclined = (order: number) => order % 5 === 0;
/** These runs wait until the end, so they live through everything that happens meanwhile. */
const needsApproval = (order: number) => order % 3 === 0;
const count = (effect: string, order: number) => (tx: present.Transaction) => tx.add([effect, order], 1);

export class Orders {
  /** Failed calls, and all that workers have reported. */
  readonly errors: unknown[] = [];
  /** How often each release has placed an order, completed a job and executed a step. */
  readonly #activity = new Map<string, number>();
  readonly #keysOfCharges = new Map<number, Set<string>>();
  readonly #workers: Pick<ReturnType<present.Database['work']>, 'idle' | 'stop'>[] = [];
  readonly #producers: Promise<unknown>[];
  readonly #sides: Side[];
  #placed = 0;
  #isOn = true;

  constructor(sides: Record<string, Side>) {
    this.#sides = Object.values(sides);
    this.#producers = Object.entries(sides).map(([name, side]) =>
      this.#run(name, side).catch((error: unknown) => this.errors.push(error)),
    );
  }

  /** Resolves when each release has done each kind of work again. */
  async progress(): Promise<void> {
    for (const [what, before] of [...this.#activity])
      await eventually(what, () => this.errors.length > 0 || this.#activity.get(what)! > before);
    expect(this.errors).toEqual([]);
  }

  /** Resolves to the number of orders, once all their jobs and runs have ended with exactly their effects. */
  async finish(db: present.Database): Promise<number> {
    this.#isOn = false;
    await Promise.all(this.#producers);
    const orders = Array.from({ length: this.#placed }, (_, i) => i + 1);
    for (const order of orders.filter(needsApproval)) {
      const sender = this.#sides[order % this.#sides.length]!;
      await sender.db.transaction((tx) => tx.signal('fulfil', String(order), 'approval', true));
    }
    for (const order of orders) {
      const { status } = await db.workflowResult('fulfil', String(order));
      expect(status, `run ${order}`).toBe(isDeclined(order) ? 'compensated' : 'completed');
      expect(this.#keysOfCharges.get(order)?.size, `idempotency keys of run ${order}`).toBe(1);
    }
    for (const worker of this.#workers) await worker.idle();
    await this.stop();
    const expected = {
      placed: orders,
      mailed: orders,
      reserved: orders,
      released: orders.filter(isDeclined),
      shipped: orders.filter((order) => !isDeclined(order)),
    };
    for (const [effect, ofOrders] of Object.entries(expected))
      expect(await db.list([effect]).toArray()).toMatchObject(ofOrders.map((n) => ({ key: [effect, n], value: 1 })));
    expect(await db.queues.status('receipts')).toMatchObject({ depth: 0, deadLetters: 0 });
    expect(this.errors).toEqual([]);
    return orders.length;
  }

  async stop(): Promise<void> {
    this.#isOn = false;
    await Promise.all([...this.#producers, ...this.#workers.splice(0).map((worker) => worker.stop())]);
  }

  #counter(what: string): () => void {
    this.#activity.set(what, 0);
    return () => void this.#activity.set(what, this.#activity.get(what)! + 1);
  }

  async #run(name: string, { library, db, claimsNewerRuns }: Side): Promise<void> {
    const onOrder = this.#counter(`${name} places an order`);
    const onJob = this.#counter(`${name} completes a job`);
    const onStep = this.#counter(`${name} executes a step`);
    const receipts = library.queue<number>('receipts');
    const fulfil = library.workflow('fulfil', async (wf, order: number) => {
      await wf.transaction('reserve', count('reserved', order), { undo: count('released', order) });
      await (needsApproval(order) ? wf.receive('approval') : wf.sleep('pack', 1_000));
      await wf.step('charge', async ({ idempotencyKey }) => {
        this.#keysOfCharges.set(order, (this.#keysOfCharges.get(order) ?? new Set<string>()).add(idempotencyKey));
        await sleep(pauseMs).then(onStep);
      });
      if (isDeclined(order)) throw new library.PermanentError('declined');
      await wf.transaction('ship', count('shipped', order));
    });
    const onError = (cause: unknown): void => {
      if (!claimsNewerRuns || !String(cause).includes('Start a newer worker'))
        this.errors.push({ worker: name, cause });
    };
    const options = { concurrency: 4, onError };
    const mail = async (job: present.Job<number>) => {
      await sleep(pauseMs);
      await job.done(count('mailed', job.message)).then(onJob);
    };
    this.#workers.push(db.work(receipts, mail, options), db.runWorkflow(fulfil, options));
    for (; this.#isOn; await sleep(pauseMs)) {
      const order = ++this.#placed;
      await db.transaction((tx) => {
        tx.add(['placed', order], 1);
        tx.enqueue(receipts, order, order % 3 === 1 ? { orderBy: order % 7 } : {});
        tx.startWorkflow(fulfil, order, { id: String(order) });
      });
      onOrder();
    }
  }
}
