/** Runs the steps on one database, and measures their cost or their effect on a light client. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Load } from '../load/client.ts';
import { milliseconds, number, say } from '../report/table.ts';
import { assertVerified, figuresIn, underLoad, type WindowFigures } from '../runner/windows.ts';
import { epochMs, processorMsOf, processorMsWith } from '../usage.ts';
import { isRead, type StepName, type Steps } from './steps.ts';

export interface Side {
  readonly steps: Steps;
  readonly pids: readonly number[];
  /** Whether the servers have done the work that they put off after a write, such as a checkpoint. */
  readonly isSettled: () => Promise<boolean>;
  readonly light?: Load | undefined;
}

export interface Result {
  readonly answer: number | undefined;
  readonly seconds: number;
  /** Processor time per row. */
  readonly serversUs: number;
  readonly clientUs: number;
  readonly light?: Pick<WindowFigures, 'calls' | 'errors' | 'p99Ms'>;
}

export type Results = Partial<Record<StepName, Result>>;

const pollMs = 500;
const idlePolls = 6;
/** The resolution of the servers' processor time. */
const tickMs = 10;
export const lightCallsPerSecond = 50;

/** The processor time per millisecond that the servers use while they are only polled. */
async function idleShareOf({ pids, isSettled }: Side): Promise<number> {
  // The first poll compiles its code.
  await isSettled();
  const beganMs = performance.now();
  const beforeMs = processorMsOf(pids);
  for (let poll = 0; poll < idlePolls; poll++) await sleep(pollMs).then(isSettled);
  return (processorMsOf(pids) - beforeMs) / (performance.now() - beganMs);
}

async function costOf(side: Side, name: StepName, rows: number, idleShare: number): Promise<Result> {
  const beganMs = performance.now();
  const serversBeforeMs = processorMsOf(side.pids);
  const clientBeforeMs = processorMsWith([]);
  const answer = await side.steps[name]();
  const seconds = (performance.now() - beganMs) / 1_000;
  const clientMs = processorMsWith([]) - clientBeforeMs;
  const endedMs = performance.now();
  if (!isRead(name)) while (!(await side.isSettled())) await sleep(pollMs);
  const serversMs = processorMsOf(side.pids) - serversBeforeMs - idleShare * (performance.now() - endedMs);
  return {
    answer,
    seconds,
    serversUs: (1_000 * Math.max(tickMs, serversMs)) / rows,
    clientUs: (1_000 * clientMs) / rows,
  };
}

/** The light client keeps the nodes from settling, and its calls would count as the cost of the step. */
async function besideLight({ steps }: Side, name: StepName, light: Load): Promise<Result> {
  const fromMs = epochMs();
  const [loop, answer] = await underLoad(light, { callers: 64, perSecond: lightCallsPerSecond }, steps[name]);
  const toMs = epochMs();
  await assertVerified(light);
  const { calls, errors, p99Ms } = figuresIn(loop, [0, Infinity]);
  return { answer, seconds: (toMs - fromMs) / 1_000, serversUs: NaN, clientUs: NaN, light: { calls, errors, p99Ms } };
}

export function describe({ seconds, serversUs, clientUs, light }: Result): string[] {
  const cost = light
    ? `${light.errors} of ${light.calls + light.errors} failed, p99 ${milliseconds(light.p99Ms)}`
    : `${number(serversUs)} + ${number(clientUs)}`;
  return [seconds.toFixed(2), cost];
}

export async function measure(title: string, side: Side, names: readonly StepName[], rows: number): Promise<Results> {
  const { light } = side;
  const idleShare = light ? 0 : await idleShareOf(side);
  const results: Results = {};
  for (const name of names) {
    const result = await (light && !isRead(name)
      ? besideLight(side, name, light)
      : costOf(side, name, rows, idleShare));
    say(`${title}: ${name}: ${describe(result).join(' s, ')}`);
    results[name] = result;
  }
  return results;
}
