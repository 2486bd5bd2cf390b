import { expect, it } from 'vitest';
import { open, workflow } from '../../../client/index.ts';
import { eventually } from '../harness.ts';

it.each([
  ['10000 steps', 0, 10_000],
  ['16 MiB', 500_000, 34],
])('a run is stuck at %s, and continues once its code restarts it', async (limit, bytes, fitting) => {
  await using db = await open(':memory:', { timeoutMs: 60_000 });
  let calls = 0;
  const loop = (length: number) =>
    workflow('loop', async (wf, isRestarted: boolean) => {
      if (isRestarted) return calls;
      for (let i = 0; i < length; i++) await wf.step('s', () => (calls++, new Uint8Array(bytes)));
      return wf.restart(true);
    });
  const id = await db.transaction((tx) => tx.startWorkflow('loop', false));
  const endless = db.runWorkflow(loop(Infinity), { onError() {} });
  await eventually('the run is stuck', async () => (await db.workflows.list().next()).value.status === 'stuck');
  await endless.stop();
  expect((await db.workflows.list().next()).value.error).toContain(`${limit}. Call wf.restart`);
  db.runWorkflow(loop(fitting));
  expect(await db.workflowResult('loop', id)).toEqual({ status: 'completed', result: fitting });
});
