/** `dtp queue`, `dtp saga`, and queues in a backup. */
import path from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { connect, PermanentError, queue, saga } from '../../../client/index.ts';
import { eventually, useClusters } from '../harness.ts';

const makeCluster = useClusters();
const mails = queue<string>('mails');
const letters = queue<string>('letters');
const quiet = { onError: () => {} };
const refuse = () => Promise.reject(new PermanentError('refused\u001b[2J'));
const trip = (compensate: () => unknown) =>
  saga('trip', [
    { name: 'hotel', action: () => 1, compensate },
    { name: 'car', action: refuse },
  ]);

let cluster;
beforeAll(async () => {
  cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
});

it('shows, retries and drops dead letters, and pauses a queue', async () => {
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  await db.transaction((tx) => ['a', 'b', 'c'].map((id) => tx.enqueue(mails, `to ${id}`, { id })));
  await db.schedule(mails, 'digest', { cron: '0 0 29 2 *', timeZone: 'Europe/Berlin', message: 'digest' });
  db.work(mails, refuse, quiet);
  await eventually('all are dead letters', async () => (await db.queues.status(mails)).deadLetters === 3);

  expect((await cluster.dtp('queue', 'dead', 'mails')).stdout).toMatch(
    /^a .* attempts: 1 {2}refused\\u001b\[2J\nb .*\nc .*\n$/,
  );
  expect((await cluster.dtp('queue', 'dead', 'mails', 'b')).stdout).toMatch(/'to b'\n.*refused.*\n {4}at /);
  expect(await cluster.dtp('queue', 'drop', 'mails', 'a', 'x')).toMatchObject({
    code: 1,
    stdout: 'Dead letters dropped: 1\n',
  });
  expect(await cluster.dtp('queue', 'drop', 'mails')).toMatchObject({ code: 64 });
  expect(await cluster.dtp('queue', 'pause', 'mails')).toMatchObject({ code: 0 });
  expect((await cluster.dtp('queue', 'retry', 'mails', '--all', '--json')).stdout).toBe(
    '{"queue":"mails","retried":2}\n',
  );
  expect((await cluster.dtp('queue')).stdout).toMatch(
    /^mails +2 +[\d.]+ s +0 +0 +0 +1 +paused\n[^]*digest +0 0 29 2 \* +Europe\/Berlin/m,
  );
  expect(await cluster.dtp('queue', 'resume', 'mails')).toMatchObject({ code: 0 });
  await eventually('both have failed again', async () => (await db.queues.status(mails)).deadLetters === 2);
});

it('lists a stuck saga, and a restored cluster finishes it and the jobs that were running', async () => {
  const restored = await makeCluster({ nodes: 1 });
  await restored.start();
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  const id = await db.transaction((tx) => {
    for (const message of ['first', 'second']) tx.enqueue(letters, message, { orderBy: 'bob' });
    return tx.startSaga(trip(refuse), null);
  });
  db.runSaga(trip(refuse), { backoffMs: 10, backoffMaxMs: 2_000, leaseMs: 5_000, ...quiet });
  db.work(letters, () => new Promise(() => {}), { leaseMs: 5_000, ...quiet });
  await eventually('the saga is stuck', async () => (await db.unfinishedSagas().next()).value.status === 'stuck');
  await eventually('a job is running', async () => (await db.queues.status(letters)).running === 1);
  expect(await cluster.dtp('saga')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/trip +\w+ +stuck +hotel .*car: refused/),
  });

  const backup = path.join(cluster.directory, 'all');
  expect(await cluster.dtp('backup', backup)).toMatchObject({ code: 0 });
  expect(await restored.dtp('restore-cluster', backup)).toMatchObject({ code: 0 });
  await using copy = await connect({ nodes: restored.urls, timeoutMs: 30_000 });
  const seen: string[] = [];
  copy.work(letters, (job) => seen.push(job.message));
  copy.runSaga(trip(() => {}));
  expect(await copy.sagaResult('trip', id)).toMatchObject({ status: 'compensated' });
  await eventually('both jobs have run', () => seen.length === 2);
  expect(seen).toEqual(['first', 'second']);
  expect(await copy.queues.status(mails)).toEqual({ ...(await db.queues.status(mails)), workers: expect.any(Number) });
  expect(await restored.dtp('saga')).toMatchObject({ code: 0, stdout: 'There are no unfinished sagas.\n' });
});

it('lists, limits, cancels, skips and purges jobs, and asks first', async () => {
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  const purge = queue<string>('purge');
  const run = async (line: string) => (await cluster.dtp('queue', ...line.split(' '))).stdout;
  await db.transaction((tx) => ['a', 'b', 'c', 'd'].map((id) => tx.enqueue(purge, `to ${id}`, { id, orderBy: 1 })));
  await db.schedule(purge, 'leap', { cron: '0 0 29 2 *', message: '' });
  expect(await run('limit purge --jobs 5 --per-ms 1000')).toBe('Limit of queue purge: 5 per 1 s.\n');
  expect(await run('list purge')).toMatch(/^purge +4 .* active, no worker, 5 per 1 s$/m);
  expect(await run('jobs purge')).toMatch(/^a +waiting .* has no worker\s+b +waiting .* behind an earlier job/m);
  expect(await run('job purge b')).toMatch(/ordering key: 1\n'to b'/);
  const unconfirmed = { code: 64, stderr: expect.stringMatching(/has 4 jobs[^]*pass --yes/) };
  expect(await cluster.dtp('queue', 'purge', 'purge')).toMatchObject(unconfirmed);
  expect(await cluster.dtp('queue', 'cancel', 'purge', 'b', 'x', '--yes')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^Job b is cancelled.\nNo job x was found/),
  });
  expect(await run('skip purge a --yes --json')).toBe('{"queue":"purge","id":"a","skipped":true}\n');
  expect(await run('unschedule purge leap --yes --json')).toBe('{"queue":"purge","schedule":"leap","removed":true}\n');
  expect(await run('purge purge --yes --json')).toBe('{"queue":"purge","purged":2}\n');
});

it('aborts a saga, and skips its compensation', async () => {
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  const skip = saga('skip', [{ name: 'pay', action: () => 1, compensate: refuse, compensateOnFailure: true }]);
  await db.transaction((tx) => tx.startSaga(skip, null, { id: 'o1' }));
  expect((await cluster.dtp('saga', 'skip')).stdout).toMatch(/^skip +o1 +running +pay/m);
  const aborted = await cluster.dtp('saga', 'abort', 'skip', 'o1', '--reason', 'fraud', '--yes', '--json');
  expect(aborted.stdout).toBe('{"saga":"skip","id":"o1","aborted":true}\n');
  db.runSaga(skip, quiet);
  await eventually('the compensation fails', async () => (await db.unfinishedSagas(skip).next()).value.failures > 0);
  expect((await cluster.dtp('saga', 'skip', 'skip', 'o1', '--yes')).stdout).toContain(
    'skips the compensation of step pay',
  );
  expect(await db.sagaResult(skip, 'o1')).toEqual({ status: 'compensated', failedStep: 'pay', error: 'fraud' });
});

it('prints the result of a saga with the step that may have taken effect', async () => {
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  const pay = saga('pay', [{ name: 'charge', action: () => Promise.reject(new Error('no answer')), compensate() {} }]);
  await db.transaction((tx) => tx.startSaga(pay, null, { id: 'o2' }));
  expect(await cluster.dtp('saga', 'result', 'pay', 'o2')).toMatchObject({ code: 1, stdout: '' });
  db.runSaga(pay, { ...quiet, maxAttempts: 1 });
  await db.sagaResult(pay, 'o2');
  expect((await cluster.dtp('saga', 'result', 'pay', 'o2')).stdout).toBe(
    'compensated because of charge: no answer\npossibly owed undos: charge\n',
  );
});
