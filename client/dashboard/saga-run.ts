/** One run of a saga, in the form of a workflow's run. A saga does not store the times of its steps. */
import { commandWith } from '../diagnosis/problem.ts';
import type { Database, SagaResult } from '../index.ts';
import { abortOf, entryOf, isStuck, resultKey, stateKey, unfenced, type SagaState } from '../jobs/saga/state.ts';
import { escapeControls } from '../text/escape-controls.ts';
import { decodeValue } from '../wire/values/values.ts';
import type { RunStepView, RunTimeline } from './model.ts';
import { stackText, valueLine } from './text.ts';
import { doubtsOf } from './workflows.ts';

const untimed = { startMs: null, endMs: null };

function stepView(name: string, status: string, note = ''): RunStepView {
  const rest = { kind: 'step', dueAtMs: null, attempts: 1, stack: '', child: null };
  return { name: escapeControls(name), status, note: escapeControls(note), ...untimed, ...rest };
}

const completedStep = (name: string, result: unknown): RunStepView =>
  stepView(name, 'completed', result === undefined ? '' : valueLine(result));

export async function readSagaRun(db: Database, name: string, id: string): Promise<RunTimeline | null> {
  const [stored, result] = (await db.getMany([stateKey(name, id), resultKey(name, id)])) as [SagaState?, SagaResult?];
  const common = {
    workflow: name,
    id,
    ...untimed,
    version: null,
    parent: null,
    note: '',
    input: '',
    result: '',
    omittedSteps: 0,
  };
  const command = commandWith('saga result', name, id);
  if (result?.status === 'completed') {
    const steps = Object.entries(result.results).map(([step, value]) => completedStep(step, value));
    return { ...common, status: result.status, command, steps };
  }
  if (result !== undefined) {
    const steps = [stepView(result.failedStep, 'failed', result.error)];
    return { ...common, status: result.status, note: escapeControls(doubtsOf(result)), command, steps };
  }
  if (stored === undefined) return null;
  const state = unfenced(stored);
  const cause = state.cause ?? abortOf(state);
  const job = await db.queues.job({ feature: 'saga', name }, state.job);
  const steps = state.steps.map((step, position): RunStepView => {
    if (position === state.step) {
      const status = state.cause !== undefined ? 'compensating' : state.failures > 0 ? 'retrying' : 'running';
      const stack = state.lastError === null ? '' : stackText(job?.errors.at(-1)?.stack);
      return { ...stepView(step, status, state.lastError ?? ''), attempts: state.failures, stack };
    }
    if (step === cause?.failedStep) return stepView(step, 'failed', cause.error);
    if (position < state.step) return completedStep(step, state.results[step]);
    return stepView(step, Object.hasOwn(state.results, step) ? 'compensated' : 'not started');
  });
  return {
    ...common,
    status: entryOf(state).status,
    startMs: state.startedAt.getTime(),
    note: escapeControls(doubtsOf(state) + (cause === undefined ? '' : `${cause.failedStep}: ${cause.error}`)),
    input: valueLine(decodeValue(state.input)),
    command: isStuck(state) ? commandWith('saga skip', name, id) : command,
    steps,
  };
}
