/** A simulated node, with short forms of the calls on the run `r`. */
import type { Workflow, WorkOptions } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { quiet, scenario } from '../queues/helpers.ts';

export const dayMs = 86_400_000;
export const completed = (result?: unknown) => ({ status: 'completed', result });
export const compensated = (error: unknown = 'The run was cancelled.') => ({ status: 'compensated', error });
export const raise = (error: unknown) => (): never => {
  throw error;
};

/** Collects the warnings that the client gives from now on. */
export function warningsOf(db): string[] {
  const warnings = [];
  routerOf(db).environment.warn = (text) => void warnings.push(text);
  return warnings;
}

export function withRun(fn: (tools) => Promise<void>, options = {}) {
  return scenario((simulation) => {
    const { db, until } = simulation;
    const work = (definition: Workflow, settings?: WorkOptions) =>
      db.runWorkflow(definition, { ...quiet, backoffMs: 50, concurrency: 4, ...settings });
    const start = (definition: Workflow | string, input?: unknown, id = 'r') =>
      db.transaction((tx) => tx.startWorkflow(definition, input, { id }));
    return fn({
      ...simulation,
      work,
      start,
      async launch(definition: Workflow, input?: unknown) {
        await start(definition, input);
        return work(definition);
      },
      send: (channel: string, value: unknown, id?: string) =>
        db.transaction((tx) => tx.signal('w', 'r', channel, value, { id })),
      cancel: () => db.transaction((tx) => tx.cancelWorkflow('w', 'r')),
      result: (id = 'r') => db.workflowResult('w', id, { timeoutMs: 60_000 }),
      async reaches(status: string) {
        await until(async () => (await db.workflows.get('w', 'r'))?.status === status, 60_000);
        return db.workflows.get('w', 'r');
      },
    });
  }, options);
}
