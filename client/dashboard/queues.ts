/** Reads queues, their jobs, and sagas. No read grows with their number of rows, and a message is sent only on request. */
import { escapeControls } from '../text/escape-controls.ts';
import { lacksWorker, limitText, notesOn, remarkOn } from '../cli/output/job-text.ts';
import { commandWith } from '../diagnosis/problem.ts';
import type { Database, JobInfo, JobState, QueueStatus, UnfinishedSaga } from '../index.ts';
import { namesOf } from '../jobs/queue/rows/rows.ts';
import { sagaKeys } from '../jobs/saga/state.ts';
import type { JobDetails, JobRow, Problem, QueueDetails, QueueRow, SagaDetails, SagaRow } from './model.ts';
import { clip, stackText, valueLine, valueText } from './text.ts';

const countUpTo = 10_000;
const rowsMax = 50;
/** Their states have to be read to tell the stuck ones. */
const sagasReadMax = 500;

const line = (text: string): string => clip(escapeControls(text));

function queueRow(status: QueueStatus): QueueRow {
  const { name, depth, running, delayed, deadLetters, oldestAgeMs, workers, paused, capped, limit } = status;
  const remarks = {
    limit: limit && limitText(limit),
    lacksWorker: lacksWorker(status),
    notes: notesOn(status).map(line),
  };
  return { name, depth, running, delayed, deadLetters, oldestAgeMs, workers, paused, capped, ...remarks };
}

export const readQueues = async (db: Database): Promise<QueueRow[]> =>
  (await db.queues.list({ countUpTo })).map(queueRow);

function jobRow(job: JobInfo): JobRow {
  const { id, state, attempts, dueAt, errors, progress } = job;
  const last = errors.at(-1);
  return {
    id,
    label: escapeControls(id),
    state,
    attempts,
    atMs: ((state === 'dead' ? last?.at : undefined) ?? dueAt).getTime(),
    remark: [remarkOn(job), progress !== undefined && `progress: ${valueLine(progress)}`].filter(Boolean).join(', '),
    lastError: line(last?.message ?? ''),
  };
}

/** Without a state, it lists the jobs that most need a look. */
export async function readQueue(db: Database, name: string, wanted: string | null): Promise<QueueDetails> {
  const status = await db.queues.status(name, { countUpTo });
  const { depth, running, delayed, deadLetters: dead } = status;
  const counts = { dead, waiting: Math.max(0, depth - running - delayed), running, delayed };
  const state = (wanted ?? Object.entries(counts).find(([, count]) => count > 0)?.[0] ?? 'waiting') as JobState;
  const jobs: JobRow[] = [];
  for await (const job of db.queues.jobs(name, { state, limit: rowsMax })) jobs.push(jobRow(job));
  const schedules = status.schedules
    .slice(0, rowsMax)
    .map((each) => ({
      name: line(each.name),
      rule: line(`${each.cron}, ${each.timeZone}${each.overlap === undefined ? '' : `, overlap: ${each.overlap}`}`),
      nextAtMs: each.next.getTime(),
    }));
  const listAll = jobs.length === rowsMax ? commandWith(`queue jobs --state ${state} --json`, name) : null;
  return { queue: queueRow(status), counts, state, jobs, schedules, listAll };
}

export async function readJob(db: Database, name: string, id: string): Promise<JobDetails | Problem> {
  const job = await db.queues.job(name, id, { timeoutMs: 10_000 });
  if (job === undefined) return { error: 'The queue has no such job. It may have finished.' };
  return {
    ...jobRow(job),
    enqueuedAtMs: job.enqueuedAt.getTime(),
    priority: job.priority,
    orderBy: job.orderBy && line(job.orderBy),
    message: valueText(job.message),
    errors: job.errors
      .toReversed()
      .map(({ at, message, stack }) => ({
        atMs: at.getTime(),
        message: clip(escapeControls(message), 1_000),
        stack: stackText(stack),
      })),
    command: commandWith(job.state === 'dead' ? 'queue retry' : 'queue cancel', name, id),
  };
}

export async function readSaga(db: Database, name: string): Promise<SagaDetails> {
  const groups: Record<UnfinishedSaga['status'], UnfinishedSaga[]> = { stuck: [], compensating: [], running: [] };
  let read = 0;
  for await (const each of db.unfinishedSagas(name)) {
    groups[each.status].push(each);
    if (++read === sagasReadMax) break;
  }
  const { stuck, compensating, running } = groups;
  const counts = { stuck: stuck.length, compensating: compensating.length, running: running.length };
  const workers = await db.count(sagaKeys(name).control('lease'));
  const unfinished = [...stuck, ...compensating, ...running]
    .slice(0, rowsMax)
    .map((each) => ({
      id: line(each.id),
      status: each.status,
      step: line(each.step),
      startedAtMs: each.startedAt.getTime(),
      cause: each.cause && line(`${each.cause.failedStep}: ${each.cause.error}`),
      lastError: line(each.lastError ?? ''),
      command: each.status === 'stuck' ? commandWith('saga skip', name, each.id) : null,
    }));
  const listAll = read > rowsMax ? commandWith('saga', name) : null;
  return { saga: { name, ...counts, workers, isCapped: read === sagasReadMax }, unfinished, listAll };
}

export async function readSagas(db: Database): Promise<SagaRow[]> {
  const rows: SagaRow[] = [];
  for (const name of await namesOf(db, 'saga')) rows.push((await readSaga(db, name)).saga);
  return rows;
}
