/** The names of workflows and sagas, and pages of their runs by status. */
import { within } from '../admin/usage.ts';
import { rightsOf } from '../admin/own-rights.ts';
import type { Database, FinishedSaga, UnfinishedSaga } from '../index.ts';
import { featureOf, featurePrefix } from '../keys/feature-keys.ts';
import { decodeKey } from '../keys/keys.ts';
import { encodePrefix } from '../keys/prefix.ts';
import { routerOf } from '../router-of.ts';
import { escapeControls } from '../text/escape-controls.ts';
import { endOfPart } from '../wire/placement/families.ts';
import type { RunKind, RunPage, RunRow, RunSource } from './model.ts';
import { firstKeys } from '../ranges/skip-scan.ts';
import { clip } from './text.ts';
import { doubtsOf, runRow } from './workflows.ts';

const runsPerPage = 25;
const runsPerStatus = 5;
const emptyPagesMax = 20;
/** Those that most need a look come first. */
const statusesOf = {
  workflow: ['stuck', 'running', 'waiting', 'compensating', 'compensated', 'terminated', 'completed'],
  saga: ['stuck', 'running', 'compensating', 'compensated', 'completed'],
} as const;

export async function listRunSources(db: Database): Promise<{ sources: RunSource[] }> {
  const router = routerOf(db);
  const { readable } = await rightsOf(router, {});
  const sources: RunSource[] = [];
  for (const kind of ['workflow', 'saga'] as const) {
    const all = encodePrefix(featurePrefix(kind));
    const prefixes = within([all], readable);
    const { keys } = await firstKeys(router, {
      prefixes,
      endOfGroup: (key) => `${key.slice(0, endOfPart(key, all.length))}\xff`,
    });
    const names: (string | null)[] = keys.flatMap((key) => featureOf(decodeKey(key))?.name ?? []);
    if (names.length > 1 && prefixes.includes(all)) names.unshift(null);
    sources.push(...names.map((name) => ({ kind, name, statuses: statusesOf[kind] })));
  }
  return { sources };
}

/** Without a status, it lists the newest runs of each. */
export async function pageOfRuns(
  db: Database,
  kind: RunKind,
  query: Partial<Record<string, string>>,
): Promise<RunPage> {
  const { name, status, cursor = null } = query;
  const read = async (wanted: string, limit: number, from: string | null): Promise<RunPage> => {
    // The calls check the status.
    const options = { status: wanted as UnfinishedSaga['status'], limit, cursor: from };
    const page = await (kind === 'saga'
      ? db.sagaPage({ ...options, saga: name })
      : db.workflows.page({ ...options, workflow: name }));
    const runs = page.runs.map((run) => ('saga' in run ? sagaRow(run) : runRow(run)));
    return { runs, next: page.next ?? null, isScanning: page.isScanning };
  };
  if (status === undefined) {
    const pages = await Promise.all(statusesOf[kind].map((each) => read(each, runsPerStatus, null)));
    return { runs: pages.flatMap(({ runs }) => runs), next: null, isScanning: false };
  }
  // An empty page would look like the end of the list. The scan goes on only if the user has asked for it.
  const mayGoOn = ({ next, isScanning }: RunPage): boolean => next !== null && (!isScanning || cursor !== null);
  let page = await read(status, runsPerPage, cursor);
  for (let i = 1; i < emptyPagesMax && page.runs.length === 0 && mayGoOn(page); i++)
    page = await read(status, runsPerPage, page.next);
  return page;
}

function sagaRow(run: UnfinishedSaga | FinishedSaga): RunRow {
  const cause = run.cause === null ? '' : `${run.cause.failedStep}: ${run.cause.error}`;
  const note = 'step' in run ? `${run.step}${run.lastError === null ? '' : `: ${run.lastError}`}` : cause;
  return {
    workflow: run.saga,
    id: run.id,
    status: run.status,
    startMs: run.startedAt?.getTime() ?? null,
    endMs: 'endedAt' in run ? (run.endedAt?.getTime() ?? null) : null,
    note: clip(escapeControls(doubtsOf(run) + note)),
  };
}
