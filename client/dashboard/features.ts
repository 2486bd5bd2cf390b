/** Reads queues, their dead letters, and the branches that are in doubt in other databases. */
import { escapeControls } from '../cli/output/escape-controls.ts';
import { commandWith } from '../diagnosis/problem.ts';
import type { Database, QueueStatus } from '../index.ts';
import { needsAttention } from '../layers/join/survey.ts';
import { emptySurvey, type Survey } from '../wire/messages/survey.ts';
import type { BranchRow, Features, QueueDetails, QueueRow } from './model.ts';
import { clip, problemOf, valueLine } from './text.ts';

const branchesMax = 100;
const deadLettersMax = 20;

function queueRow(status: QueueStatus): QueueRow {
  const { name, depth, running, delayed, deadLetters, oldestAgeMs, workers, paused } = status;
  return { name, depth, running, delayed, deadLetters, oldestAgeMs, workers, paused };
}

async function branchesOf(db: Database): Promise<BranchRow[]> {
  const { open, failures } = await db.participants.list();
  const [failure] = failures;
  if (failure !== undefined) throw failure.error;
  return open.filter(needsAttention).slice(0, branchesMax);
}

/** Never rejects: a user may have the right to read only one of the two. */
export async function readFeatures(db: Database): Promise<Features> {
  const [queues, branches] = await Promise.all([
    db.queues.list().then((all) => all.map(queueRow), problemOf),
    branchesOf(db).catch(problemOf),
  ]);
  return { atMs: Date.now(), queues, branches };
}

/** Stands in for a node's survey if the nodes are of 0.3.0, or the user lacks the operate right. */
export function surveyIn({ queues, branches }: Features): Survey {
  const open = 'error' in branches ? [] : branches;
  const participants = [...new Set(open.map(({ participant }) => participant))].map((name) => {
    const own = open.filter(({ participant }) => participant === name);
    const damaged = own.filter(({ state }) => state === 'damaged').length;
    return { name, damaged, overdue: own.length - damaged };
  });
  const figures = ('error' in queues ? [] : queues).map(({ name, deadLetters }) => ({
    name,
    deadLetters,
    waitMs: 0,
    stuck: 0,
  }));
  return { ...emptySurvey, queues: figures, participants };
}

export async function readQueue(db: Database, name: string): Promise<QueueDetails> {
  const queue = queueRow(await db.queues.status(name));
  const deadLetters: QueueDetails['deadLetters'][number][] = [];
  for await (const { id, attempts, errors, message } of db.queues.deadLetters(name)) {
    const last = errors.at(-1);
    const count = deadLetters.push({
      id: escapeControls(id),
      attempts,
      failedAtMs: last?.at.getTime() ?? null,
      error: clip(escapeControls(last?.message ?? '')),
      message: valueLine(message),
      retry: commandWith('queue retry', name, id),
    });
    if (count === deadLettersMax) break;
  }
  return { queue, deadLetters };
}
