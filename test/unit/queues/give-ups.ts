/** Each kind of work calls `book` for the payloads, in one transaction each, and resolves to the payloads that were given up. */
import { queue, saga, workflow, type Database, type Transaction, type WorkOptions } from '../../../client/index.ts';
import type { Worker } from '../../../client/index.ts';
import { collect } from './helpers.ts';

type Book = (tx: Transaction, payload: string) => unknown;
type Kind = (db: Database, payloads: string[], book: Book, options: WorkOptions) => Promise<string[]>;

const jobs = queue<string>('jobs');
const patiently = { timeoutMs: 90_000 };

async function ofQueue(db: Database, payloads: string[], work: () => Worker): Promise<string[]> {
  for (const payload of payloads) await db.enqueue(jobs, payload);
  const worker = work();
  await worker.idle(patiently).finally(() => worker.stop());
  return (await collect(db.queues.deadLetters(jobs))).map(({ message }) => message).sort();
}

async function ofSaga(db: Database, payloads: string[], action, options: WorkOptions): Promise<string[]> {
  const order = saga('order', [{ name: 'book', action }]);
  for (const id of payloads) await db.transaction((tx) => tx.startSaga(order, id, { id }));
  const worker = db.runSaga(order, options);
  const results = await Promise.all(payloads.map((id) => db.sagaResult(order, id, patiently)));
  await worker.stop();
  return payloads.filter((_id, i) => results[i].status === 'compensated');
}

async function ofWorkflow(db: Database, payloads: string[], fn, options: WorkOptions): Promise<string[]> {
  const order = workflow('order', fn);
  for (const id of payloads) await db.transaction((tx) => tx.startWorkflow(order, null, { id }));
  const worker = db.runWorkflow(order, options);
  const results = await Promise.all(payloads.map((id) => db.workflowResult(order, id, patiently)));
  await worker.stop();
  return payloads.filter((_id, i) => results[i].status === 'compensated');
}

export const giveUps: Record<string, Kind> = {
  job: (db, payloads, book, options) =>
    ofQueue(db, payloads, () => db.work(jobs, (job) => job.done((tx) => book(tx, job.message)), options)),
  batch: (db, payloads, book, options) =>
    ofQueue(db, payloads, () =>
      db.workBatches(jobs, (batch) => batch.done((tx) => book(tx, batch.messages[0])), { ...options, size: 1 }),
    ),
  saga: (db, payloads, book, options) =>
    ofSaga(db, payloads, (step) => step.done((tx) => book(tx, step.input)), options),
  'saga with its own transaction': (db, payloads, book, options) =>
    ofSaga(db, payloads, (step) => db.transaction((tx) => book(tx, step.input)), options),
  'transaction step': (db, payloads, book, options) =>
    ofWorkflow(db, payloads, (wf) => wf.transaction('book', (tx) => book(tx, wf.id)), options),
  'step with its own transaction': (db, payloads, book, options) =>
    ofWorkflow(db, payloads, (wf) => wf.step('book', () => db.transaction((tx) => book(tx, wf.id))), options),
};
