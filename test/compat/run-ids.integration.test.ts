/** An undo may know only its step's id, which contains the run's id. So a restored job must generate the id of its own release. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../client/index.ts';
import { succeed } from '../cluster/embedded-programs.ts';
import { eventually } from '../cluster/harness.ts';
import { fifthRelease, load, released, sixthRelease } from './released.ts';

const quiet = { onError() {}, backoffMs: 60_000 };

/** Each job starts a run, and enqueues a job that starts another. Resolves to the ids of the runs. */
async function runJobs(dtp, db): Promise<string[]> {
  const jobs = dtp.queue('jobs');
  const ids = [];
  const start = (tx, message: string): string => {
    if (message !== 'further') tx.enqueue(jobs, 'further');
    return tx.startWorkflow('bill', message);
  };
  const worker = db.work(jobs, async (job) => void ids.push(await job.done((tx) => start(tx, job.message))));
  await worker.idle().finally(() => worker.stop());
  return ids.sort();
}

it.each([fifthRelease, sixthRelease])('the jobs in a backup of %s generate their former run ids', async (commit) => {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-ids-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const old = await load(await released(commit), 'client/index.js');
  const original = await old.open(':memory:', { timeoutMs: 60_000 });
  const jobs = old.queue('jobs');
  await original.schedule(jobs, 'tick', { cron: '* * * * * *', message: 'occurrence', overlap: 'skip' });
  const worker = original.work(jobs, () => new Promise(() => {}), quiet);
  await eventually('the occurrence runs', async () => (await original.queues.status(jobs)).running === 1);
  await original.unschedule(jobs, 'tick');
  await worker.stop({ graceMs: 0 });
  await original.enqueue(jobs, 'plain');
  await original.backup(path.join(directory, 'backup'));
  const expected = await runJobs(old, original).finally(() => original.close());

  const restored = await current.open(':memory:', { timeoutMs: 60_000 });
  onTestFinished(() => restored.close());
  await restored.restore(path.join(directory, 'backup'));
  expect(expected).toHaveLength(4);
  expect(await runJobs(current, restored)).toEqual(expected);

  const data = path.join(directory, 'data');
  await (await current.open(data)).close();
  await succeed(directory, 'restore-keys backup --prefix [] --other-cluster --no-pause-work --data data');
  const repaired = await current.open(data, { timeoutMs: 60_000 });
  expect(await runJobs(current, repaired).finally(() => repaired.close())).toEqual(expected);
});
