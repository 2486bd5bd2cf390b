/** A restore that pauses the work: no worker gets a restored job until the pause is ended. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { isPauseRequested } from '../../../client/backup/restore/pause.ts';
import { closeForRestore, restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { listBackups, queue, saga, workflow } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { runDtp } from '../../cluster/harness.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { project } from '../cli/project.ts';
import { runInProcess } from '../cli/in-process.ts';
import { opened } from '../embedded/helpers.ts';
import { inCluster } from './scene.ts';

const [mails, held, digests] = ['mails', 'held', 'digests'].map((name) => queue(name));
const quiet = { onError() {} };

function application() {
  const ran = [];
  const trip = saga('trip', [{ name: 'book', action: () => void ran.push('saga') }]);
  const signup = workflow('signup', (wf) => wf.step('greet', () => void ran.push('workflow')));
  const start = (db) => [
    ...[mails, held, digests].map((each) => db.work(each, () => void ran.push(each.name), quiet)),
    db.runSaga(trip, quiet),
    db.runWorkflow(signup, quiet),
  ];
  return { ran, trip, signup, start };
}

function backupWithWork({ trip, signup }) {
  return inCluster(async ({ db, raw }) => {
    await db.queues.pause(held);
    await db.schedule(digests, 'often', { cron: '* * * * * *', message: 0 });
    await db.transaction((tx) => {
      for (const each of [mails, held]) tx.enqueue(each, 0);
      tx.startSaga(trip, 0);
      tx.startWorkflow(signup, 0);
    });
    return takeBackup(raw, new MemoryDisk().folder('b'));
  });
}

function caughtWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.filter((call: unknown[]) => call[2] === 'DTP_WORK_PAUSED').map(([text]) => text);
}

/** Aborts the restore at its nth request. */
function interruptedAt(db, n) {
  const abort = new AbortController();
  let requests = 0;
  const router = routerOf(db);
  const count = (peer) => {
    const ask = peer.ask.bind(peer);
    peer.ask = (...args) => {
      if (++requests === n) queueMicrotask(() => abort.abort());
      return ask(...args);
    };
  };
  router.liveNodes(0, '').forEach(count);
  return new RawCluster(router, { timeoutMs: 60_000, signal: abort.signal });
}

it.each([
  ['a bulk load', 1],
  ['transactions', 3],
])('%s pauses all work, and resumeAll starts what was running before', async (_name, nodes) => {
  const app = application();
  const backup = await backupWithWork(app);
  await inCluster(
    async ({ db, raw, cluster, sleep }) => {
      await db.get('a');
      if (nodes > 1) cluster.crash('n3');
      await closeForRestore(raw, {});
      const workers = app.start(await cluster.connect());
      expect(await restoreCluster(raw, backup, { drill: true })).toMatchObject({ paused: 5 });
      await sleep(5_000);
      expect([app.ran, (await db.queues.status(digests)).depth, await isPauseRequested(raw)]).toEqual([[], 0, false]);
      expect(await db.queues.resumeAll()).toBe(4);
      await sleep(3_000);
      expect(new Set(app.ran)).toEqual(new Set(['mails', 'digests', 'saga', 'workflow']));
      await Promise.all(workers.map((worker) => worker.stop()));
    },
    { nodes },
  );
});

it.each([{ pauseWork: true }, { drill: true }])(
  'an interrupted restore with %o is continued with the pause, also without the option',
  async (purpose) => {
    const backup = await backupWithWork(application());
    let isOver = false;
    for (let n = 1; !isOver; n += 4)
      await inCluster(async ({ db, raw, cluster }) => {
        await closeForRestore(raw, purpose);
        const interrupted = interruptedAt(await cluster.connect(), n);
        isOver = await restoreCluster(interrupted, backup).then(
          () => true,
          () => false,
        );
        const seen = await db.queues.status(mails, { timeoutMs: 200 }).catch((error) => error.code);
        expect(seen === 'unavailable' || seen.paused, `request ${n}`).toBe(true);
        await restoreCluster(raw, backup);
        expect(await db.queues.resumeAll(), `request ${n}`).toBe(4);
      });
  },
);

it('open, restore-cluster, restore-keys and restore pause the work that they bring back', async () => {
  const { db, dtp, file, directory } = await project();
  await db.enqueue(mails, 0, { priority: 3 });
  await db.backup(file('series'), { continuous: true }).then(async (stream) => {
    await db.flushBackup();
    await stream.stop();
  });
  await db.checkpoint('n1', 'point');
  const state = async (each) => {
    const { paused, depth } = await each.queues.status(mails);
    return { paused, depth };
  };
  const waiting = { paused: true, depth: 1 };

  const onNote = vi.fn();
  const warnings = caughtWarnings();
  const drill = await opened(':memory:', { backup: { target: file('series'), drill: true, onNote, ...quiet } });
  expect([await state(drill), onNote.mock.calls.join()]).toEqual([waiting, expect.stringContaining('resumeAll')]);
  expect(warnings()).toHaveLength(1);

  const restored = await runInProcess(['restore-cluster', file('series'), '--drill', '--data', file('copy')]);
  expect([await state(await opened(file('copy'))), restored.stdout]).toEqual([
    waiting,
    expect.stringContaining('--all'),
  ]);

  const handler = vi.fn();
  const worker = db.work(mails, handler);
  await worker.idle();
  await dtp('restore-keys', file('series'), '--prefix', '[]', '--overwrite', '--delete-new');
  expect([await state(db), handler.mock.calls.length]).toEqual([waiting, 1]);
  await worker.stop();
  expect((await dtp('queue', 'resume', '--all')).stdout).toBe('Queues, sagas and workflows resumed: 1\n');

  await db.close();
  await runDtp(['restore', '--data', directory, '--from', 'point', '--accept-loss'], file(''));
  expect(await state(await opened(directory))).toEqual(waiting);
});

it('an earlier moment is paused however it is chosen, and the newest state is not', async () => {
  const { db, file } = await project();
  const warnings = caughtWarnings();
  const isPaused = async (source: string, options = {}): Promise<boolean> => {
    const copy = await opened(':memory:');
    const before = warnings().length;
    const { paused = 0 } = await copy.restore(source, options);
    const hints = warnings()
      .slice(before)
      .map((text) => text.includes('resume --all'));
    expect(hints).toEqual(paused > 0 && !('pauseWork' in options) ? [true] : []);
    const status = await copy.queues.status(mails);
    await copy.close();
    return status.paused;
  };
  await db.enqueue(mails, 0);
  const stream = await db.backup(file('stream'), { continuous: true });
  const monday = await db.backup(file('monday'));
  const first = await db.backup(file('hourly'), { keep: 2 });
  const { version: earlier } = await db.set('a', 1);
  const { version: newest } = await db.set('a', 2);
  await db.backup(file('tuesday'), { since: file('monday') });
  const second = await db.backup(file('hourly'), { keep: 2 });
  await stream.stop();
  await db.backup(file('rescue'), { at: earlier });
  const [base] = await listBackups(file('stream'));

  expect(await isPaused(file('stream'), { at: earlier })).toBe(true);
  expect(await isPaused(file('rescue'))).toBe(true);
  expect(await isPaused(base.backup)).toBe(true);
  expect(await isPaused(file('hourly'), { at: earlier })).toBe(true);
  expect(await isPaused(first.backup)).toBe(true);
  expect(await isPaused(file('tuesday'), { at: monday.instant })).toBe(true);
  expect(await isPaused(file('stream'), { pauseWork: true })).toBe(true);

  for (const source of [file('stream'), file('hourly'), second.backup, file('tuesday')])
    expect([source, await isPaused(source)]).toEqual([source, false]);
  expect(await isPaused(file('stream'), { at: newest })).toBe(false);
  expect(await isPaused(file('stream'), { at: earlier, drill: true, pauseWork: false })).toBe(false);

  const deployed = await opened(':memory:', { backup: { target: file('stream') } });
  expect((await deployed.queues.status(mails)).paused).toBe(false);
  await deployed.set('a', 3).then(() => deployed.close());
  expect(await isPaused(file('stream'), { run: 1 })).toBe(true);
});
