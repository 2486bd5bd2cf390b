/** A directory that was copied by hand has no marks of a restore, so its first start warns of unfinished work. */
import { execSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { open, saga, workflow, type Database } from '../../../client/index.ts';

const run = workflow('w', () => {});
const earlier = workflow('a', () => {});
const order = saga('order', [{ name: 'charge', action() {} }]);
const startRun = (db) => db.transaction((tx) => tx.startWorkflow(run, null));
const startSaga = (db) => db.transaction((tx) => tx.startSaga(order, null));

async function finishSome(db) {
  const workers = [db.runWorkflow(earlier), db.runSaga(order)];
  await db.workflowResult(earlier, await db.transaction((tx) => tx.startWorkflow(earlier, null)));
  await db.sagaResult(order, await startSaga(db));
  await Promise.all(workers.map((worker) => worker.stop()));
}

function scene() {
  const cwd = mkdtempSync(path.join(tmpdir(), 'dtp-copied-'));
  const emit = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => {
    emit.mockRestore();
    rmSync(cwd, { recursive: true });
  });
  /** Gives the number of warnings. */
  const visit = async (name: string, use: (db: Database) => unknown = () => {}) => {
    emit.mockClear();
    const db = await open(path.join(cwd, name));
    await Promise.resolve(db)
      .then(use)
      .finally(() => db.close());
    return emit.mock.calls.filter((call: unknown[]) => call[2] === 'DTP_COPIED_WORK').length;
  };
  return { visit, sh: (command: string) => execSync(command, { cwd }) };
}

it.each([
  ['cp -a a b', 'rm -r a && mv b a', startSaga],
  ['cp -a a b', 'rm a/n1/journal/* && cp -a b/. a', startRun],
  ['tar cf b.tar a', 'rm -r a && tar xf b.tar', (db) => finishSome(db).then(() => startRun(db))],
])('warns once after %s, and %s', async (save, goBack, begin) => {
  const { visit, sh } = scene();
  await visit('a', begin);
  sh(save);
  expect(await visit('a')).toBe(0);
  sh(goBack);
  expect([await visit('a'), await visit('a')]).toEqual([1, 0]);
});

it('warns of a copy that was made and written back without a start in between', async () => {
  const { visit, sh } = scene();
  await visit('a', startRun);
  await visit('a', () => sh('mkdir b && cp -a a/n1/data a/n1/journal b'));
  sh('rm -f a/n1/journal/* && cp -a b/data b/journal a/n1');
  expect(await visit('a')).toBe(1);
});

it.each([
  ['a rename and new rights', startRun, 'mv a b && chmod -R go-rwx b'],
  ['a compaction', (db) => startRun(db).then(() => db.compact()), 'mv a b'],
  ['a directory without a stamp', startRun, 'cp -a a b && : > b/n1/data/created'],
  ['a stamp that a power loss left as zeros', startRun, 'mv a b && head -c 28 /dev/zero > b/n1/data/created'],
  ['a copy whose work has finished', finishSome, 'cp -a a b'],
])('does not warn of %s', async (_what, begin, command) => {
  const { visit, sh } = scene();
  await visit('a', begin);
  sh(command);
  expect(await visit('b')).toBe(0);
});

it('the stamp keeps its rights, so that the other users of the directory can read it', async () => {
  const { visit, sh } = scene();
  await visit('a');
  sh('chmod 660 a/n1/data/created');
  await visit('a');
  expect(String(sh('ls -l a/n1/data/created'))).toMatch(/^-rw-rw----/);
});
