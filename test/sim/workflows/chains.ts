/**
 * Chains of messages, runs, children and sagas, each of which pays and then starts the next. Retries repeat parts of a chain.
 * The program itself counts the undone links, and names each effect by those counts.
 */
import { hash } from 'node:crypto';
import { PermanentError, queue, saga, StepFailed, workflow } from '../../../client/index.ts';
import type { Database, Saga, Transaction, Workflow } from '../../../client/index.ts';
import type { Simulation } from '../../../node/testing/index.ts';

export interface Link {
  /** Only a run can start a child. */
  readonly kind: 'message' | 'run' | 'child' | 'saga';
  /** `retried`: with an id, in a separate transaction of a handler or step that then fails. */
  readonly start: 'generated id' | 'chosen id' | 'retried';
  /** How many times a run or saga fails before it completes. */
  readonly failures?: number;
  /** A run that fails is terminated, and not compensated. */
  readonly terminates?: boolean;
}

/** `links` begins with the link that gets this input. */
interface Task {
  readonly path: string;
  readonly links: readonly Link[];
}

/** `id` is a step's readable id. */
type Pay = (effect: string, key: string, id?: string) => void;

const tasks = queue<Task>('links');
const keepResultMs = 1_000;
/** Ids are usually free again by the next attempt. */
const settings = { concurrency: 4, leaseMs: 600, backoffMs: 1_300, backoffMaxMs: 1_300, onError() {} };
const attemptsOfRetried = 3;

const undoneKey = ({ path }: Task): string[] => ['undone', path];
const countUndone = async (tx: Transaction, task: Task): Promise<number> =>
  (await tx.get<number | undefined>(undoneKey(task))) ?? 0;
const effectOf = ({ path }: Task, undone: number): string => `${path} #${undone}`;
const fails = ({ links }: Task, undone: number): boolean => undone < (links[0].failures ?? 0);
const idOf = ({ path, links }: Task): string | undefined =>
  links[0].start === 'generated id' ? undefined : hash('sha256', path).slice(0, 16);

function nextOf(task: Task, undone: number): Task | undefined {
  const links = task.links.slice(1);
  return links.length === 0 ? undefined : { path: `${effectOf(task, undone)}/${links[0].kind}`, links };
}

/** The first link is retried, and the last one is undone at least once. */
export function randomChain(random: Simulation['random']): Link[] {
  const links: Link[] = [];
  const length = random.pick([2, 3, 4]);
  while (links.length < length) {
    const isLast = links.length === length - 1;
    const kinds: Link['kind'][] = isLast ? ['run', 'saga'] : ['message', 'run', 'saga'];
    if (['run', 'child'].includes(links.at(-1)?.kind)) kinds.push('child');
    const kind = random.pick(kinds);
    const isRetried = links.length === 0 || (kind !== 'child' && random.chance(0.15));
    links.push({
      kind,
      start: isRetried ? 'retried' : random.pick(['generated id', 'chosen id'] as const),
      failures: random.pick(isLast ? [1, 2] : [0, 0, 0, 1]),
      terminates: random.chance(0.3),
    });
  }
  return links;
}

export async function startChain(db: Database, path: string, links: readonly Link[]): Promise<void> {
  await db.enqueue(tasks, { path, links: [{ kind: 'message', start: 'generated id' }, ...links] });
}

export class ChainWorkers {
  readonly #db: Database;
  readonly #pay: Pay;
  readonly #run: Workflow<Task>;
  readonly #saga: Saga<Task>;

  constructor(db: Database, pay: Pay) {
    this.#db = db;
    this.#pay = pay;
    this.#run = this.#defineRun();
    this.#saga = this.#defineSaga();
  }

  start(): void {
    this.#db.runWorkflow(this.#run, settings);
    this.#db.runSaga(this.#saga, settings);
    this.#db.work(
      tasks,
      (job) => {
        this.#pay(effectOf(job.message, 0), job.idempotencyKey);
        return this.#continue(nextOf(job.message, 0), job);
      },
      settings,
    );
  }

  #defineRun(): Workflow<Task> {
    return workflow(
      'link',
      async (wf, task: Task) => {
        const noteUndone = (tx: Transaction): void => void tx.add(undoneKey(task), 1);
        const undone = await wf.transaction('count', (tx) => countUndone(tx, task), { undo: noteUndone });
        await wf.step('pay', (step) => this.#pay(effectOf(task, undone), step.idempotencyKey, step.id));
        const next = nextOf(task, undone);
        if (next?.links[0].kind === 'child') {
          await wf.call('next', this.#run, next, { id: idOf(next), undo() {} }).catch((error: unknown) => {
            if (!(error instanceof StepFailed)) throw error;
          });
        } else if (next?.links[0].start === 'retried') await wf.step('next', (step) => this.#retry(next, step.attempt));
        else if (next !== undefined) await wf.transaction('next', (tx) => this.#start(tx, next));
        if (!fails(task, undone)) return;
        if (task.links[0].terminates !== true) throw new PermanentError('sold out');
        await wf.transaction('terminate', (tx) => {
          noteUndone(tx);
          void tx.terminateWorkflow('link', wf.id);
        });
      },
      { keepResultMs },
    );
  }

  #defineSaga(): Saga<Task> {
    return saga<Task>(
      'link',
      [
        {
          name: 'count',
          action: (step) => step.done((tx) => countUndone(tx, step.input)),
          compensate: (step) => step.done((tx) => tx.add(undoneKey(step.input), 1)),
        },
        {
          name: 'pay',
          action: (step) => {
            const undone = step.results['count'] as number;
            this.#pay(effectOf(step.input, undone), step.idempotencyKey, step.uniqueId);
            return this.#continue(nextOf(step.input, undone), step);
          },
        },
        {
          name: 'ship',
          action({ input, results }) {
            if (fails(input, results['count'] as number)) throw new PermanentError('sold out');
          },
        },
      ],
      { keepResultMs },
    );
  }

  async #continue(
    next: Task | undefined,
    job: { attempt: number; done(fn: (tx: Transaction) => void): Promise<unknown> },
  ): Promise<void> {
    if (next?.links[0].start === 'retried') await this.#retry(next, job.attempt);
    else if (next !== undefined) await job.done((tx) => this.#start(tx, next));
  }

  async #retry(task: Task, attempt: number): Promise<void> {
    await this.#db.transaction((tx) => this.#start(tx, task));
    if (attempt < attemptsOfRetried) throw new Error('not shipped yet');
  }

  #start(tx: Transaction, task: Task): void {
    const id = idOf(task);
    const { kind } = task.links[0];
    if (kind === 'run') tx.startWorkflow(this.#run, task, { id });
    else if (kind === 'saga') tx.startSaga(this.#saga, task, { id });
    else tx.enqueue(tasks, task, id === undefined ? {} : { id, deduplicateMs: keepResultMs });
  }
}
