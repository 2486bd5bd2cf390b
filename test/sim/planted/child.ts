/** Runs inside the tree with the planted bugs, and makes the runs that runner.ts sends. The argument is the bug to load with. */
import type { HuntRun } from './hunt-run.ts';

export interface Order {
  /** Null: none. */
  readonly bug: string | null;
  readonly run: HuntRun;
  /** Allows as many events as an ordinary run has. */
  readonly isUnlimited?: boolean;
}

export interface Result {
  /** The first failure; null if the run is good. */
  readonly symptom: string | null;
  /** Processor time of the process since the previous result. */
  readonly seconds: number;
}

/** A tenth of the ordinary limit. A run that reaches it may only be large. */
const stepsMax = 500_000;

Object.assign(globalThis, { plantedBug: process.argv[2] });
const { failuresOf } = await import('./hunt-run.ts');
let before = 0;

async function make({ bug, run, isUnlimited }: Order): Promise<void> {
  Object.assign(globalThis, { plantedBug: bug });
  const [first] = await failuresOf(run, isUnlimited === true ? {} : { stepsMax }).catch((error) => [`exception: ${String(error)}`]);
  const { user, system } = process.cpuUsage();
  const result: Result = { symptom: first?.slice(0, 600) ?? null, seconds: (user + system - before) / 1e6 };
  before = user + system;
  process.send?.(result);
}

process.on('message', (order: Order) => void make(order));
process.on('disconnect', () => process.exit());
