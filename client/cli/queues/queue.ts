/** `dtp queue`: the state of queues, their dead letters, and pausing. */
import type { Command } from 'commander';
import type { Database, DeadLetter, QueueStatus } from '../../index.ts';
import { reportingProgress, type Progress } from '../../partial-work.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { duration } from '../../text/duration.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { lacksWorker, limitText, notesOn } from '../output/job-text.ts';
import { isOutputTaken } from '../output/output.ts';
import { machineReadable, table, type Terminal } from '../output/terminal.ts';
import { countUpTo, detailsOf, registerJobs } from './jobs.ts';

const help = `
Examples:
  dtp queue                     all queues
  dtp queue list mails          one queue; needs only the permission for it
  dtp queue dead mails          its dead letters
  dtp queue dead mails 0abc     one dead letter, with its message and errors
  dtp queue retry mails --all
  dtp queue jobs mails --state delayed
  dtp queue cancel mails 0abc
  dtp queue limit mails --jobs 5 --per-ms 1000
  dtp queue pause mails
  dtp queue resume --all        after a drill, or a restore of an earlier moment`;

function statusLines(queues: readonly QueueStatus[], terminal: Terminal): string[] {
  if (queues.length === 0) return ['There are no queues.'];
  const head = ['queue', 'depth', 'oldest', 'running', 'delayed', 'dead', 'workers', 'state'];
  const rows = queues.map((status) => {
    const { name, oldestAgeMs, running, workers, paused, limit, capped } = status;
    const count = (field: (typeof capped)[number]): string | number =>
      capped.includes(field) ? `${status[field]}+` : status[field];
    const state = [paused ? 'paused' : 'active', lacksWorker(status) && 'no worker', limit && limitText(limit)];
    const counts = [count('depth'), duration(oldestAgeMs), running, count('delayed'), count('deadLetters'), workers];
    return [escapeControls(name), ...counts, state.filter(Boolean).join(', ')];
  });
  const schedules = queues.flatMap(({ name: queue, schedules: own }) =>
    own.map(({ name, cron, timeZone, next }) => [queue, name, cron, timeZone, next.toISOString()].map(escapeControls)),
  );
  const scheduleHead = ['queue', 'schedule', 'cron', 'time zone', 'next'];
  const { paint } = terminal;
  return [
    ...table(head, rows, { paint }),
    ...queues
      .filter(({ stuck }) => stuck > 0)
      .map(({ name, stuck }) =>
        escapeControls(
          `Queue ${name} has messages that its workers' schema does not accept: ${stuck}. Their onError names them.`,
        ),
      ),
    ...queues.flatMap((status) => notesOn(status).map((note) => escapeControls(`Queue ${status.name}: ${note}`))),
    ...(schedules.length > 0 ? ['', ...table(scheduleHead, schedules, { paint })] : []),
  ];
}

function summaryOf({ id, attempts, errors }: DeadLetter): string {
  const last = errors.at(-1);
  return escapeControls(`${id}  ${last?.at.toISOString()}  attempts: ${attempts}  ${last?.message}`);
}

/** The ids are collected first, so that a message that fails again is not retried twice. */
async function deadIds(db: Database, name: string): Promise<string[]> {
  const ids: string[] = [];
  for await (const { id } of db.queues.deadLetters(name)) ids.push(id);
  return ids;
}

export function registerQueue(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const queue = program.command('queue').summary('show and control queues, jobs and dead letters');
  queue.description('Show and control queues, their jobs and their dead letters.').addHelpText('after', help);
  const command = (spec: string, description: string, isDefault = false): Command =>
    withConnectionOptions(queue.command(spec, { isDefault }).description(description));
  const missing = (name: string, id: string): void => {
    terminal.note(escapeControls(`Queue ${name} has no dead letter ${id}.`));
    finish(exitCodes.absent);
  };

  const show = async (names: string[], options: ConnectionOptions): Promise<void> => {
    const bound = options.json === true ? {} : { countUpTo };
    const queues = await withDatabase(options, (db) =>
      names.length === 0 ? db.queues.list(bound) : Promise.all(names.map((name) => db.queues.status(name, bound))),
    );
    const lines = options.json === true ? queues.map((each) => machineReadable(each)) : statusLines(queues, terminal);
    for (const line of lines) terminal.out(line);
  };
  command('list [queues...]', 'show depth, oldest message, running jobs, dead letters and schedules', true).action(
    show,
  );
  registerJobs(queue, terminal, finish);

  command('dead <queue> [id]', 'list dead letters, or show one with its message and errors').action(
    (name: string, id: string | undefined, options: ConnectionOptions) =>
      withDatabase(options, async (db) => {
        if (id !== undefined) {
          const letter = await db.queues.deadLetter(name, id);
          if (letter === undefined) return missing(name, id);
          return terminal.out(options.json === true ? machineReadable(letter) : detailsOf(letter, terminal).join('\n'));
        }
        let count = 0;
        for await (const letter of db.queues.deadLetters(name)) {
          terminal.out(options.json === true ? machineReadable(letter) : summaryOf(letter));
          if (++count % 100 === 0 && !(await isOutputTaken())) return;
        }
        if (count === 0 && options.json !== true) terminal.note(escapeControls(`Queue ${name} has no dead letters.`));
      }),
  );

  const actions = [
    ['retry', 'retried', 'enqueue dead letters again'],
    ['drop', 'dropped', 'delete dead letters'],
  ] as const;
  for (const [action, done, description] of actions) {
    command(`${action} <queue> [ids...]`, description)
      .option('--all', 'all dead letters of the queue')
      .action(async (name: string, ids: string[], options: ConnectionOptions & { readonly all?: boolean }) => {
        if ((options.all === true) === ids.length > 0) throw new InputError('Give either ids or --all.', 'usage');
        let count = 0;
        const takeAll = async (db: Database): Promise<void> => {
          for (const id of options.all === true ? await deadIds(db, name) : ids) {
            if (await db.queues[action](name, id)) count++;
            else if (options.all !== true) missing(name, id);
          }
        };
        const progress = (): Progress => ({
          hasChanged: count > 0,
          summary: `Dead letters ${done}: ${count}`,
          counts: { [done]: count },
          howToResume: 'repeat the command for the others',
        });
        await withDatabase(options, (db) => reportingProgress(() => takeAll(db), progress));
        terminal.out(
          options.json === true ? machineReadable({ queue: name, [done]: count }) : `Dead letters ${done}: ${count}`,
        );
      });
  }

  const switches = [
    [
      'pause',
      'paused',
      'start no more jobs; producers can still enqueue',
      'pause all queues, schedules, sagas and workflows',
    ],
    ['resume', 'active', 'start jobs again', 'undo pause --all, or the pause of a restore'],
  ] as const;
  for (const [action, state, description, ofAll] of switches) {
    command(`${action} [queue]`, description)
      .option('--all', ofAll)
      .action(async (name: string | undefined, options: ConnectionOptions & { all?: boolean }) => {
        if ((name === undefined) !== (options.all === true))
          throw new InputError('give either a queue or --all', 'usage');
        if (name === undefined) {
          const count = await withDatabase(options, (db) => db.queues[`${action}All`]());
          const text = `Queues, sagas and workflows ${action}d: ${count}`;
          return terminal.out(options.json === true ? machineReadable({ [`${action}d`]: count }) : text);
        }
        const { depth, workers } = await withDatabase(options, async (db) => {
          await db.queues[action](name);
          return db.queues.status(name, { countUpTo: 1 });
        });
        // A queue exists from its first use, so a mistyped name is no error.
        if (depth + workers === 0)
          terminal.note(escapeControls(`Queue ${name} has no messages or workers. Check the name.`));
        const json = machineReadable({ queue: name, paused: action === 'pause' });
        terminal.out(options.json === true ? json : escapeControls(`Queue ${name} is ${state}.`));
      });
  }
}
