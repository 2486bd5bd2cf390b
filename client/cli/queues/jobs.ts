/** The subcommands of `dtp queue` that show, remove and limit jobs. */
import { Option, type Command } from 'commander';
import { plural } from '../../diagnosis/problem.ts';
import { queue, type Database, type DeadLetter, type JobInfo, type JobState, type QueueLimit } from '../../index.ts';
import { jobStates } from '../../jobs/queue/admin/job-info.ts';
import { withConnectionOptions, withDatabase } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { limitText, remarkOn } from '../output/job-text.ts';
import { isOutputTaken } from '../output/output.ts';
import { machineReadable, readable, table, type Terminal } from '../output/terminal.ts';
import { confirm, yesOption, type ConfirmOptions } from './confirm.ts';
import { wholeNumber } from '../whole-number.ts';

interface Call {
  readonly db: Database;
  readonly name: string;
  /** The arguments after the name of the queue. */
  readonly rest: readonly string[];
  readonly options: ConfirmOptions & QueueLimit & { state?: JobState; limit?: number; none?: boolean };
  readonly terminal: Terminal;
  readonly finish: (code: number) => void;
}

/** Tables count no further, so that they appear soon whatever the depth. */
export const countUpTo = 100_000;
const rowsDefault = 100;

function print({ options, terminal, name }: Call, result: object, text: string): void {
  terminal.out(options.json === true ? machineReadable({ queue: name, ...result }) : escapeControls(text));
}

export function detailsOf(letter: DeadLetter, terminal: Terminal, more: readonly string[] = []): string[] {
  const errors = letter.errors.flatMap(({ at, message, stack }) => [
    `${at.toISOString()}  ${escapeControls(message)}`,
    ...(stack?.split('\n').filter((line) => line.startsWith('    at ')) ?? []),
  ]);
  const head = `${escapeControls(letter.id)}, enqueued ${letter.enqueuedAt.toISOString()}, attempts: ${letter.attempts}`;
  return [head, ...more, readable(letter.message, terminal), ...errors];
}

const stateText = (job: JobInfo): string =>
  [job.state, `due ${job.dueAt.toISOString()}`, remarkOn(job)].filter(Boolean).join(', ');

async function showJobs({ db, name, rest, options, terminal, finish }: Call): Promise<void> {
  for (const id of rest) {
    const job = await db.queues.job(name, id);
    if (job === undefined) {
      terminal.note(escapeControls(`Queue ${name} has no job ${id}. It may have finished.`));
      finish(exitCodes.absent);
      continue;
    }
    const more = [stateText(job)];
    if (job.orderBy !== null) more.push(`ordering key: ${escapeControls(job.orderBy)}`);
    if (job.progress !== undefined) more.push(`progress: ${readable(job.progress, terminal)}`);
    terminal.out(options.json === true ? machineReadable(job) : detailsOf(job, terminal, more).join('\n'));
  }
}

async function listJobs(call: Call): Promise<void> {
  if (call.rest.length > 0) return showJobs(call);
  const { db, name, options, terminal } = call;
  const { state, json = false, limit = json ? Infinity : rowsDefault } = options;
  const rows: (string | number)[][] = [];
  let count = 0;
  for await (const job of db.queues.jobs(name, { state, limit })) {
    const error = escapeControls(job.errors.at(-1)?.message ?? '');
    if (json) terminal.out(machineReadable(job));
    else rows.push([escapeControls(job.id), job.state, job.dueAt.toISOString(), job.attempts, remarkOn(job), error]);
    if (++count % 100 === 0 && !(await isOutputTaken())) return;
  }
  if (json) return;
  if (count === 0) return terminal.note(escapeControls(`Queue ${name} has no ${state ?? 'unfinished'} jobs.`));
  const head = ['id', 'state', 'due', 'attempts', 'why', 'last error'];
  for (const line of table(head, rows, { paint: terminal.paint })) terminal.out(line);
  if (count === limit) terminal.note(`Showing the first ${limit}. Use --limit or --state for others.`);
}

async function removeJobs(call: Call, action: 'cancel' | 'skip'): Promise<void> {
  const { db, name, options, terminal } = call;
  const ids = [...new Set(call.rest)];
  const jobs = await Promise.all(ids.map((id) => db.queues.job(name, id)));
  const present = jobs.filter((job): job is JobInfo => job !== undefined && job.state !== 'dead');
  const [fate, done] = action === 'cancel' ? ['be deleted', 'cancelled'] : ['become a dead letter', 'skipped'];
  const plan = present.map((job) => `Job ${job.id} of ${name} (${stateText(job)}) will ${fate}.`);
  if (plan.length > 0) await confirm(terminal, options, plan);
  for (const [i, id] of ids.entries()) {
    const isDone = present.includes(jobs[i] as JobInfo) && (await db.queues[action](name, id));
    const otherwise =
      jobs[i]?.state === 'dead'
        ? `Job ${id} is a dead letter, which dtp queue drop deletes.`
        : `No job ${id} was found in queue ${name}. It may have finished.`;
    print(call, { id, [done]: isDone }, isDone ? `Job ${id} is ${done}.` : otherwise);
  }
}

async function purge(call: Call): Promise<void> {
  const { db, name, options, terminal } = call;
  const { depth, running, delayed, capped } = await db.queues.status(name, { countUpTo });
  const isCapped = capped.includes('depth');
  if (depth === 0 && !isCapped) return print(call, { purged: 0 }, `Queue ${name} has no jobs.`);
  await confirm(terminal, options, [
    `Queue ${name} has ${isCapped ? 'at least ' : ''}${plural(depth, 'job')}: ${running} running, ${delayed} delayed.`,
    'All will be deleted, and so may jobs that arrive meanwhile. Dead letters and schedules stay.',
  ]);
  const purged = await db.queues.purge(name);
  print(call, { purged }, `Jobs deleted: ${purged}`);
}

async function setLimit(call: Call): Promise<void> {
  const { db, name, options, terminal } = call;
  const { jobs, perMs, running, none = false } = options;
  if ((jobs === undefined) !== (perMs === undefined)) throw new InputError('Give --jobs with --per-ms.', 'usage');
  if (none || (jobs ?? running) !== undefined) await db.queues.limit(name, none ? null : { jobs, perMs, running });
  const { limit, warnings, depth, workers } = await db.queues.status(name, { countUpTo: 1 });
  const notes = depth + workers === 0 ? [`Queue ${name} has no messages or workers. Check the name.`] : warnings;
  if (options.json !== true) for (const note of notes) terminal.note(escapeControls(note));
  print(call, { limit, warnings }, `Limit of queue ${name}: ${limit === null ? 'none' : limitText(limit)}.`);
}

async function unschedule(call: Call): Promise<void> {
  const { db, name, rest, options, terminal } = call;
  const { schedules } = await db.queues.status(name, { countUpTo: 1 });
  const present = schedules.filter((each) => rest.includes(each.name));
  const plan = present.map((each) => `Schedule ${each.name} (${each.cron}) of ${name} will be removed. Its jobs stay.`);
  if (plan.length > 0) await confirm(terminal, options, plan);
  for (const schedule of rest) {
    const removed = present.some((each) => each.name === schedule) && (await db.unschedule(queue(name), schedule));
    const text = removed ? `Schedule ${schedule} is removed.` : `Queue ${name} has no schedule ${schedule}.`;
    print(call, { schedule, removed }, text);
  }
}

export function registerJobs(parent: Command, terminal: Terminal, finish: Call['finish']): void {
  const command = (word: string, more: string, description: string, run: (call: Call) => Promise<void>): Command => {
    const own = parent.command(`${word} <queue> ${more}`);
    return withConnectionOptions(own.description(description)).action(() => {
      const [name = '', ...rest] = own.args;
      const options = own.opts<Call['options']>();
      return withDatabase(options, (db) => run({ db, name, rest, options, terminal, finish }));
    });
  };
  command('jobs', '[ids...]', 'list jobs, and why they wait', listJobs)
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(jobStates))
    .option('--limit <n>', `the most jobs to list (default: ${rowsDefault}, or all with --json)`, wholeNumber);
  command('job', '<ids...>', 'show jobs with their messages, progress and errors', showJobs);
  command('limit', '', 'show or replace the limit for all workers together', setLimit)
    .option('--jobs <n>', 'attempts that may start within --per-ms', wholeNumber)
    .option('--per-ms <ms>', 'the window for --jobs', wholeNumber)
    .option('--running <n>', 'jobs that may run at once', wholeNumber)
    .addOption(new Option('--none', 'remove the limit').conflicts(['jobs', 'perMs', 'running']));
  for (const destructive of [
    command('cancel', '<ids...>', 'delete waiting or running jobs', (call) => removeJobs(call, 'cancel')),
    command('skip', '<ids...>', 'make messages dead letters, to unblock a relay', (call) => removeJobs(call, 'skip')),
    command('purge', '', 'delete all jobs, but no dead letters', purge),
    command('unschedule', '<names...>', 'remove schedules', unschedule),
  ])
    destructive.option(...yesOption);
}
