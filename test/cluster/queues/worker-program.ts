/** A worker process for the tests that kill it. Its argument is what `open` takes. It prints a line for each job that it starts. */
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { open, PermanentError, queue, saga, type StepContext } from '../../../client/index.ts';

const db = await open(process.argv[2]);
const options = {
  concurrency: 4,
  leaseMs: 2_000,
  maxLostLeases: Infinity,
  maxAttempts: Infinity,
  backoffMs: 50,
  onError: () => {},
};

const record = (entry: string) => async (step: StepContext<unknown>) => {
  await delay(30);
  if (entry === 'ship' && step.input === 'fails') throw new PermanentError('no stock');
  await step.done(async (tx) => {
    const key = ['entries', step.sagaId];
    tx.set(key, [...((await tx.get<string[] | undefined>(key)) ?? []), entry]);
  });
};
const steps = ['reserve', 'charge', 'ship'].map((name) => ({
  name,
  action: record(name),
  compensate: record(`undo ${name}`),
}));

db.runSaga(saga('order', steps), options);
db.work(
  queue<number>('jobs'),
  async (job) => {
    process.stdout.write(`${job.message}\n`);
    // However fast the other jobs are, the first worker dies in the middle of this one.
    if (job.message === 0 && job.attempt === 1) await once(job.signal, 'abort');
    await delay(30);
    await job.done((tx) => tx.add(['effect', job.message], 1));
  },
  options,
);
