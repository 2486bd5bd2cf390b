/** Which restores mark unfinished work as restored, with real embedded databases. */
import * as fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { open, PermanentError, queue, workflow, type Database } from '../../../client/index.ts';

const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-'));
afterAll(() => fs.rmSync(directory, { recursive: true }));

const orders = queue<null>('orders');
const order = workflow('order', () => Promise.reject(new PermanentError('not paid')));

async function opened(options = {}, location = ':memory:'): Promise<Database> {
  const db = await open(location, options);
  onTestFinished(() => db.close());
  return db;
}

/** A database with a run, and with a job that starts another one. */
function withWork() {
  const backup = { target: fs.mkdtempSync(path.join(directory, 'series-')), onError() {} };
  const fill = (db: Database) =>
    db.transaction((tx) => [tx.startWorkflow(order, null, { id: 'waiting' }), tx.enqueue(orders, null)]);
  return { backup, fill };
}

/** Of those two runs. */
async function marksIn(db: Database): Promise<unknown[]> {
  await db.work(orders, (job) => job.done((tx) => tx.startWorkflow(order, null, { id: 'of job' }))).idle();
  db.runWorkflow(order, { onError() {} });
  return Promise.all(['waiting', 'of job'].map(async (id) => (await db.workflowResult(order, id)).restored));
}

async function marksOfRestore(target: string, options = {}): Promise<unknown[]> {
  const db = await opened();
  await db.restore(target, { drill: true, pauseWork: false, ...options });
  return marksIn(db);
}

const marked = [true, true];
const unmarked = [undefined, undefined];

it('deployments with clean ends mark nothing, unlike a restore of a state that the database has left', async () => {
  const { backup, fill } = withWork();
  const first = await opened({ backup });
  await fill(first);
  await first.flushBackup();
  expect(await marksOfRestore(backup.target)).toEqual(marked);
  const { version } = await first.set('a', 1);
  await first.set('a', 2);
  await first.close();
  expect(await marksOfRestore(backup.target, { at: version })).toEqual(marked);
  const second = await opened({ backup });
  await second.set('a', 3);
  await second.close();
  expect(await marksOfRestore(backup.target, { run: 1 })).toEqual(marked);
  expect(await marksIn(await opened({ backup }))).toEqual(unmarked);
});

it.each([
  ['closed', unmarked],
  ['left open', marked],
])('the backup of a database that was %s after db.backup gives the marks %j', async (how, marks) => {
  const { backup, fill } = withWork();
  const db = await opened();
  await fill(db);
  const schedule = await db.backup(backup.target, { continuous: true });
  await (how === 'closed' ? db.close() : schedule.stop());
  expect(await marksOfRestore(backup.target)).toEqual(marks);
});

it.each([
  ['only reads', 'the option', unmarked],
  ['runs a worker', 'the option', marked],
  ['has run a worker and is closed', 'the option', unmarked],
  ['only reads', 'db.backup', unmarked],
  ['runs a worker', 'db.backup', marked],
  ['has another backup', 'db.backup', marked],
])('while a second handle %s, the end of the backup of %s gives the marks %j', async (other, how, marks) => {
  const { backup, fill } = withWork();
  const location = fs.mkdtempSync(path.join(directory, 'data-'));
  const db = await opened(how === 'db.backup' ? {} : { backup }, location);
  await fill(db);
  if (how === 'db.backup') await db.backup(backup.target, { continuous: true });
  const second = await opened(other === 'has another backup' ? { backup: withWork().backup } : {}, location);
  for (const each of other.includes('worker') ? [db, second] : [db])
    each.work(queue('mails'), () => {}, { onError() {} });
  if (other.includes('closed')) await second.close();
  await db.close();
  expect(await marksOfRestore(backup.target)).toEqual(marks);
});

it('a clean end keeps the marks of an earlier restore', async () => {
  const { backup, fill } = withWork();
  const db = await opened();
  await fill(db);
  await (await db.backup(backup.target, { continuous: true })).stop();
  await (await opened({ backup })).close();
  expect(await marksOfRestore(backup.target)).toEqual(marked);
});

it('an interrupted restore goes on as it has begun, although the series has gone on', async () => {
  const { backup, fill } = withWork();
  const first = await opened({ backup });
  await fill(first);
  await first.close();
  const copy = await opened();
  const onProgress = ({ what }): void => {
    if (what === 'restoring') throw new Error('interrupted');
  };
  await expect(copy.restore(backup.target, { drill: true, pauseWork: false, onProgress })).rejects.toThrow(
    'interrupted',
  );
  await opened({ backup });
  await copy.restore(backup.target, { drill: true, pauseWork: false, run: 1 });
  expect(await marksIn(copy)).toEqual(unmarked);
});
