/** The types of inputs, results and signals, as the compiler of a user sees them. */
import { expect, it } from 'vitest';
import { faultsOf } from './examples.ts';

const code = `
import { workflow, type WorkflowContext } from 'dtp-cluster';
import { z } from 'zod';

const plain = workflow('plain', async (wf, n: number) => {
  const yes: boolean | undefined = await wf.receive<boolean>('ok', { timeoutMs: 1 });
  // @ts-expect-error
  const sure: boolean = await wf.receive<boolean>('ok', { timeoutMs: 1 });
  // @ts-expect-error
  void wf.restart('1');
  if (!yes) return wf.restart(n + 1);
  // @ts-expect-error
  await wf.step('s', (step) => step.id, { undo: (step, text) => text.length, undoOnFailure: true });
  await wf.step('s', (step) => step.id, { undo: (step, text) => text?.length, undoOnFailure: sure });
  await wf.transaction('t', async () => 'text', { undo: (tx, text) => text.length });
  const time: number = await wf.cleanup(() => wf.now());
  const pair: [number, string] = await wf.all([() => wf.now(), async () => 'text']);
  const list: number[] = await wf.all([1, 2].map((each) => () => wf.step('s', () => each)));
  return wf.step('s', async () => 'text', { undo: (step, text) => text.length });
});
const declared = workflow('declared', async (wf: WorkflowContext<{ a: number; b: string }>, n: number) => {
  const a: number = await wf.receive('a');
  const one = await wf.receive(['a', 'b']);
  // @ts-expect-error
  await wf.receive('c');
  // @ts-expect-error
  await wf.call('c', plain, 'one');
  return one.channel === 'b' ? one.value.length : (await wf.call('c', plain, n)).length;
});
const checked = workflow('checked', async (wf, { n }) => n + (await wf.receive('more')), {
  schema: z.object({ n: z.number().default(1) }),
  signals: { more: z.number() },
});
[plain, declared, checked].forEach((each) => db.runWorkflow(each));
await db.transaction((tx) => {
  [tx.startWorkflow(checked, {}), tx.startWorkflow('named', 1), tx.signal('named', 'r', 'any', 1)];
  [tx.signal(plain, 'r', 'any', 1), tx.signal(declared, 'r', 'b', 'text'), tx.cancelWorkflow(checked, 'r')];
  // @ts-expect-error
  tx.startWorkflow(plain, 'one');
  // @ts-expect-error
  tx.signal(declared, 'r', 'a', 'text');
  // @ts-expect-error
  tx.signal(checked, 'r', 'less', 1);
  // @ts-expect-error
  tx.enqueue(plain, 1);
});
const end = await db.workflowResult(checked, 'r');
const count: number = end.status === 'compensated' ? 0 : end.result;
const status: 'completed' | 'compensated' = end.status;
const text: string = end.status === 'completed' ? end.result.toFixed() : end.error;
`;

it('types flow from the definition of a workflow', () => {
  expect(faultsOf([{ document: 'workflow-types', line: 1, code }])).toEqual([]);
});
