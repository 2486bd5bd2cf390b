/** The first worker of a run or saga fixes its rules. What 0.7.0 began ends as it does under 0.7.0, which leaves the rest alone. */
import { describe, expect, it } from 'vitest';
import * as current from '../../client/index.ts';
import { collect, forever, scenario } from '../unit/queues/helpers.ts';
import { load, released, seventhRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const old = await load(await released(seventhRelease), 'client/index.js');
const oldClient = await simulatedClientOf(seventhRelease);
const settings = { onError() {}, backoffMs: 10, backoffMaxMs: 100, concurrency: 4, leaseMs: 1_000 };
const lost = () => Promise.reject(new Error('no answer'));

/** Each would end differently under the current rules. `call` and `undone` record a step's id and key. */
const programs = {
  'catches its cancellation':
    ({ call }) =>
    async (wf) => {
      await wf.step('welcome', call());
      await wf.receive('never').catch(() => {});
      await wf.step('charge', call());
    },
  'leaves a branch waiting':
    ({ call }) =>
    (wf) =>
      Promise.race([
        wf.sleep('hold', 1e9).finally(() => wf.cleanup(() => wf.step('release', call()))),
        wf.step('ask', call()).then(() => wf.sleep('think', 500)),
      ]),
  'loses ten answers':
    ({ call, undone }) =>
    async (wf) => {
      await wf.step('hold', call(), undone());
      await wf.step('charge', call(lost), undone());
    },
  'fails beside lost answers':
    ({ call, undone, refuse }) =>
    (wf) =>
      Promise.all([wf.step('charge', call(lost), undone()), wf.step('book', call(refuse))]),
  'fails after its child':
    ({ call, undone, refuse }) =>
    async (wf) => {
      await wf.step('hold', call(), undone());
      await wf.call('pay', 'child', null);
      await wf.step('ship', call(refuse));
    },
  'listens in the background, and restarts':
    ({ call }) =>
    async (wf, again) => {
      void wf.receive('note').catch(() => {});
      await wf.step('first', call());
      await wf.step('second', call());
      if (!again) await wf.restart(true);
    },
  'updates a row that arrives later':
    ({ call, db }) =>
    async (wf) => {
      await wf.step('hold', call());
      await wf.step(
        'mark',
        call(({ attempt }) => (attempt < 3 ? db.update('order', {}) : undefined)),
      );
    },
  'has parallel branches':
    ({ call, all }) =>
    (wf) =>
      all(wf, [() => wf.step('price', call()).then(() => wf.step('pay', call()))]),
};
const sagas = {
  'loses ten answers': ({ call }) => [
    { name: 'hold', action: call(), compensate: call() },
    { name: 'charge', action: call(lost), compensate: call() },
  ],
  'updates a row that arrives later': ({ call, db }) => [
    { name: 'hold', action: call() },
    { name: 'mark', action: call(({ attempt }) => (attempt < 3 ? db.update('order', {}) : undefined)) },
  ],
};

/** 0.7.0 works until it has begun `limit` calls, and `next` does the rest. The last of those calls is cut off, or is allowed to end. */
async function outcomeOf(kind, program, next, limit = Infinity, isCutOff = false) {
  const calls = new Set();
  let count = 0;
  let result;
  const work = (dtp, db, onCall) => {
    const call = (then) => async (step) => {
      calls.add(`${step.id} ${step.idempotencyKey}`);
      await onCall();
      return then?.(step);
    };
    const tools = {
      call,
      db,
      undone: () => ({ undo: call() }),
      refuse: () => Promise.reject(new dtp.PermanentError('full')),
      all: (wf, branches) => wf.all?.(branches) ?? Promise.all(branches.map((branch) => branch())),
    };
    if (kind === 'saga') return [db.runSaga(dtp.saga('w', program(tools)), settings)];
    const child = dtp.workflow('child', (wf) => wf.step('charge', call(), tools.undone()));
    return [dtp.workflow('w', program(tools)), child].map((each) => db.runWorkflow(each, settings));
  };
  await scenario(
    async ({ cluster, db, sleep }) => {
      const oldDb = await oldClient.connect(cluster);
      const tools = { call: () => () => {} };
      await oldDb.transaction((tx) =>
        kind === 'saga'
          ? tx.startSaga(old.saga('w', program(tools)), null, { id: 'r' })
          : tx.startWorkflow('w', null, { id: 'r' }),
      );
      const handOver = async () => {
        await Promise.all(workers.map((worker) => worker.stop({ graceMs: isCutOff ? 0 : 1_000 })));
        work(next, next === old ? oldDb : db, () => {});
      };
      const workers = work(old, oldDb, () => {
        if (++count !== limit) return undefined;
        void handOver();
        return isCutOff ? forever() : undefined;
      });
      if (program === programs['catches its cancellation'])
        await sleep(2_000).then(() => db.transaction((tx) => tx.cancelWorkflow('w', 'r')));
      result = await db[`${kind}Result`]('w', 'r', { timeoutMs: 20_000 });
    },
    { seed: 1 },
  );
  return { count, ending: { result, calls: [...calls].sort() } };
}

describe.each([
  ['workflow', programs],
  ['saga', sagas],
])('a %s that 0.7.0 began', (kind, all) => {
  it.each(Object.keys(all))('ends with the same steps, undos and keys if it %s', async (name) => {
    const { count, ending } = await outcomeOf(kind, all[name], old);
    for (const limit of new Set([1, 2, 3, count].filter((each) => each <= count))) {
      // A saga's worker stores nothing before its first action has ended.
      for (const isCutOff of kind === 'saga' && limit === 1 ? [false] : [false, true])
        expect({ limit, isCutOff, ...(await outcomeOf(kind, all[name], current, limit, isCutOff)).ending }).toEqual({
          limit,
          isCutOff,
          ...ending,
        });
    }
  });
});

it('gives a run that 0.7.0 has only started the current rules, and its workers leave that run alone', () =>
  scenario(async ({ cluster, db, sleep }) => {
    const oldDb = await oldClient.connect(cluster);
    const seen = [];
    const definition = (dtp) =>
      dtp.workflow('w', async (wf) => {
        if (dtp === old) seen.push(wf.id);
        if (wf.id === 'fresh') return;
        await wf.receive('go');
        await wf.receive('never').catch(() => {});
        await wf.step('charge', () => seen.push('charge'));
      });
    const start = (id) => oldDb.transaction((tx) => tx.startWorkflow(definition(old), null, { id }));
    await start('r');
    const first = db.runWorkflow(definition(current), settings);
    await first.idle().then(() => first.stop());
    oldDb.runWorkflow(definition(old), { ...settings, onError: (error) => seen.push(error) });
    await oldDb.transaction((tx) => tx.signal('w', 'r', 'go', null));
    await db.transaction((tx) => tx.startWorkflow(definition(current), null, { id: 'fresh' }));
    await sleep(5_000);
    await oldDb.transaction((tx) => tx.cancelWorkflow('w', 'r'));
    expect(await db.workflows.get('w', 'r')).toMatchObject({ status: 'running', version: 1, unreadSignals: 1 });
    expect(seen).toEqual(['fresh']);
    await sleep(40_000);
    expect((await db.workflows.get('w', 'r')).error).toContain('Start a newer worker');
    db.runWorkflow(definition(current), settings);
    expect((await oldDb.workflowResult('w', 'r')).status).toBe('compensated');
    expect([(await oldDb.workflows.get('w', 'r')).version, seen.includes('charge')]).toEqual([1, false]);
  }));

it.each(['answers', 'is skipped'])('keeps 0.7.0 from giving up a current saga, until its action %s', (end) =>
  scenario(async ({ cluster, db, sleep, until }) => {
    const oldDb = await oldClient.connect(cluster);
    let attempts = 0;
    const definition = (dtp, action) => dtp.saga('s', [{ name: 'charge', action, compensate() {} }]);
    const failing = () => (attempts++, lost());
    await db.transaction((tx) => tx.startSaga(definition(current, failing), null, { id: 'r' }));
    const first = db.runSaga(definition(current, failing), settings);
    await until(() => attempts > 0).then(() => first.stop());
    const before = attempts;
    const second = oldDb.runSaga(definition(old, failing), settings);
    await sleep(3_000).then(() => second.stop());
    expect([attempts, await collect(db.unfinishedSagas())]).toMatchObject([before, [{ step: 'charge' }]]);
    if (end === 'is skipped') await oldDb.transaction((tx) => tx.skipSagaStep('s', 'r', { result: end }));
    db.runSaga(
      definition(current, () => 'answers'),
      settings,
    );
    expect(await oldDb.sagaResult('s', 'r')).toEqual({ status: 'completed', results: { charge: end } });
  }),
);

it('keeps 0.7.0 from beginning an action of a current saga that it could give up', () =>
  scenario(async ({ cluster, db, sleep, until }) => {
    const oldDb = await oldClient.connect(cluster);
    const actions = [];
    const definition = (dtp, hold) =>
      dtp.saga('s', [
        { name: 'hold', action: hold },
        { name: 'charge', action: () => void actions.push(dtp === old ? 'old' : 'current'), compensate() {} },
      ]);
    let stopped;
    const own = definition(current, () => void (stopped = first.stop()));
    await db.transaction((tx) => tx.startSaga(own, null, { id: 'r' }));
    const first = db.runSaga(own, settings);
    await until(() => stopped !== undefined).then(() => stopped);
    const second = oldDb.runSaga(definition(old, lost), settings);
    await sleep(3_000).then(() => second.stop());
    db.runSaga(own, settings);
    expect([(await oldDb.sagaResult('s', 'r')).status, actions]).toEqual(['completed', ['current']]);
  }));
