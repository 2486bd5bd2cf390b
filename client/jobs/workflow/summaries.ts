/** Runs as lists show them, and their pages by status. */
import { routerOf } from '../../router-of.ts';
import { peek, statusPage } from '../status-page.ts';
import type { Found, RunSource, StatusPage, StatusPageOptions } from '../status-page.ts';
import type { Handle } from '../../data/handle.ts';
import { outlineOf, type Named } from './requests.ts';
import { entryOf, labelOf, RunRows, runStatuses, unfinishedStatuses, versionOf, whyStuck } from './rows.ts';
import type { OpenStep, Run, RunName, StoredResult } from './rows.ts';

export interface RunSummary extends RunName {
  /** `running` includes a run that is in the queue for a worker. */
  readonly status: 'running' | 'waiting' | 'compensating' | 'stuck' | 'completed' | 'compensated' | 'terminated';
  /** Set if the run was cancelled, also if it has completed all the same. */
  readonly cancelled?: true;
  /** Null for a run that was started by name and has had no worker yet. */
  readonly version: number | null;
  /** When the run was started. */
  readonly startedAt: Date;
  /** A description of each open wait or retry. */
  readonly waitsFor: readonly string[];
  /** Why the run is stuck or has compensated, or the last error of a step that will be tried again. */
  readonly error: string | null;
}

export interface ListedRun extends RunSummary {
  /** Null while the run is unfinished. */
  readonly endedAt: Date | null;
  /** As in the result of a compensated or terminated run. */
  readonly possibleUndos?: readonly string[];
  /** As in the result of a compensated or terminated run. */
  readonly restored?: true;
}

export interface RunPageOptions extends StatusPageOptions<RunSummary['status']> {
  /** A workflow or its name. By default the runs of all workflows are listed. */
  workflow?: Named | undefined;
}

/** The waits, children and retries. Only some first attempts have a record, so none is shown. */
export const openOf = ({ open }: Run): OpenStep[] =>
  Object.values(open).filter(({ kind, error }) => kind !== 'step' || error !== undefined);

export function summaryOf({ workflow, id }: RunName, run: Run): RunSummary {
  const open = openOf(run);
  return {
    workflow,
    id,
    status: entryOf(run).status,
    ...(run.cancel && { cancelled: true }),
    version: versionOf(run) ?? null,
    startedAt: new Date(run.startMs),
    waitsFor: open.map(labelOf),
    error: whyStuck(run) ?? open.find(({ error }) => error !== undefined)?.error ?? null,
  };
}

async function read(db: Handle, workflow: string, id: string, at?: number): Promise<Found<ListedRun> | undefined> {
  const rows = new RunRows(routerOf(db), { workflow, id });
  const run = await peek<Run>(db, rows.run, at);
  if (run === undefined) return undefined;
  const summary = summaryOf(rows, run);
  if (run.endMs === undefined) return { run: { ...summary, endedAt: null }, timeMs: entryOf(run).timeMs };
  const result = await peek<StoredResult>(db, rows.listed('result'), at);
  if (result === undefined) return undefined;
  const failure = result.status !== 'completed' && {
    error: result.error,
    ...(result.possibleUndos && { possibleUndos: result.possibleUndos }),
    ...(result.restored && { restored: result.restored }),
  };
  return { run: { ...summary, status: result.status, endedAt: new Date(run.endMs), ...failure }, timeMs: run.endMs };
}

const isFinal = (status: RunSummary['status']): boolean => !unfinishedStatuses.some((each) => each === status);

const source: RunSource<ListedRun> = {
  feature: 'workflow',
  statuses: runStatuses,
  listOf: (status) => (isFinal(status) ? 'result' : status === 'stuck' ? 'parked' : 'state'),
  mayHave: (status, value) => !isFinal(status) || (value as StoredResult).status === status,
  read,
};

export async function runPage(db: Handle, options: RunPageOptions): Promise<StatusPage<ListedRun>> {
  const name = options?.workflow === undefined ? undefined : outlineOf(options.workflow).name;
  return statusPage(db, source, name, options);
}
