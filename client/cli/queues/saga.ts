/** `dtp saga`: lists sagas, shows a result, aborts a saga, or skips its step. */
import type { Command } from 'commander';
import type { Database, ListedSaga, UnfinishedSaga } from '../../index.ts';
import { checkName } from '../../jobs/queue/queue.ts';
import { resultKey, sagaStatuses, stateKey, unfenced, type SagaResult, type SagaState } from '../../jobs/saga/state.ts';
import { withConnectionOptions, withDatabase } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { machineReadable, table, type Terminal } from '../output/terminal.ts';
import { confirm, yesOption, type ConfirmOptions } from './confirm.ts';
import { printByStatus, withStatusOptions, type StatusOptions } from './status-pages.ts';

const head = ['saga', 'id', 'status', 'step', 'started', 'failures', 'last error', 'compensates because'];
const rowsMax = 1_000;

const owedLines = (names: readonly string[] = []): string[] =>
  names.length > 0 ? [`possibly owed undos: ${names.join(', ')}`] : [];

const causeText = ({ cause, possibleUndos }: ListedSaga): string =>
  cause === null ? '' : [`${cause.failedStep}: ${cause.error}`, ...owedLines(possibleUndos)].join('; ');

function listedRow(listed: ListedSaga): string[] {
  const { saga, id, startedAt } = listed;
  const progress = 'step' in listed ? [listed.step, listed.lastError ?? ''] : [listed.endedAt?.toISOString() ?? ''];
  return [saga, id, startedAt?.toISOString() ?? '', ...progress, causeText(listed)];
}

function rowOf(unfinished: UnfinishedSaga): (string | number)[] {
  const { saga, id, status, step, startedAt, failures, lastError } = unfinished;
  const cells = [saga, id, status, step, startedAt.toISOString(), failures, lastError ?? '', causeText(unfinished)];
  return cells.map((cell) => (typeof cell === 'string' ? escapeControls(cell) : cell));
}

type Options = ConfirmOptions & StatusOptions<ListedSaga['status']> & Readonly<{ stuck?: boolean; reason?: string }>;

const help = `
Examples:
  dtp saga --stuck
  dtp saga --status compensated      the newest sagas with a status
  dtp saga abort checkout order-17   compensate the finished steps
  dtp saga skip checkout order-17    take the current action or compensation as done
  dtp saga result checkout order-17  how it ended, and which steps may still need an undo`;

function linesOf(result: SagaResult): string[] {
  if (result.status === 'completed') return ['completed'];
  return [
    `compensated because of ${result.failedStep}: ${result.error}`,
    ...owedLines(result.possibleUndos),
    ...(result.restored ? ['It was restored from a backup. Check what the original did.'] : []),
  ];
}

async function operate(
  db: Database,
  words: [string, string, string],
  options: Options,
  terminal: Terminal,
): Promise<void> {
  const [action, name, id] = words;
  const print = (isDone: boolean, text: string): void => {
    const result = { saga: name, id, [action === 'abort' ? 'aborted' : 'skipped']: isDone };
    terminal.out(options.json === true ? machineReadable(result) : escapeControls(`Saga ${name} ${id} ${text}`));
  };
  const key = stateKey(checkName('saga', name), checkName('id', id));
  const state = await db.get<SagaState | undefined>(key);
  if (state === undefined) return print(false, 'was not found. It may have finished.');
  const { steps, step, cause, aborted, job } = unfenced(state);
  const current = `the ${cause === undefined ? 'action' : 'compensation'} of step ${steps[step]}`;
  if (action === 'abort' && (cause ?? aborted) !== undefined) return print(false, 'already compensates.');
  await confirm(terminal, options, [
    `Saga ${name} ${id} is at ${current}.`,
    action === 'abort'
      ? `Its finished steps will be compensated. So far: ${steps.slice(0, step).join(', ') || 'none'}. ` +
        'The current step may have taken effect too. If it is not compensated, dtp saga result will name it.'
      : 'That will be taken as done, and will not run again.',
  ]);
  const isDone = await db.transaction(async (tx) => {
    if (action === 'abort') return tx.abortSaga(name, id, { reason: options.reason });
    // The user has agreed to skip this step only.
    return (await tx.get<SagaState | undefined>(key))?.job === job && tx.skipSagaStep(name, id);
  });
  const result = action === 'abort' ? 'is aborted. Its workers compensate it.' : `skips ${current}.`;
  print(isDone, isDone ? result : 'has moved on meanwhile. Nothing was changed.');
}

/** Resolves to the number of sagas that it has printed. */
function listByStatus(db: Database, saga: string | undefined, options: Options, terminal: Terminal): Promise<number> {
  const status = options.status as ListedSaga['status'];
  const progress = status === 'completed' || status === 'compensated' ? ['ended'] : ['step', 'last error'];
  const columns = ['saga', 'id', 'started', ...progress, 'compensation'];
  return printByStatus(
    { status, read: (page) => db.sagaPage({ ...page, saga }), head: columns, rowOf: listedRow },
    options,
    terminal,
  );
}

export function registerSaga(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const list = async (db: Database, name: string | undefined, options: Options): Promise<void> => {
    if (options.status !== undefined) {
      if ((await listByStatus(db, name, options, terminal)) > 0 && options.status === 'stuck') finish(exitCodes.absent);
      return;
    }
    const stuck: UnfinishedSaga[] = [];
    const others: UnfinishedSaga[] = [];
    let count = 0;
    for await (const saga of db.unfinishedSagas(name)) {
      if (saga.status === 'stuck') finish(exitCodes.absent);
      else if (options.stuck === true) continue;
      count++;
      const group = saga.status === 'stuck' ? stuck : others;
      if (options.json === true) terminal.out(machineReadable(saga));
      else if (group.length < rowsMax) group.push(saga);
    }
    if (options.json === true) return;
    if (count === 0) return terminal.out(`There are no ${options.stuck === true ? 'stuck' : 'unfinished'} sagas.`);
    const rows = [...stuck, ...others].slice(0, rowsMax).map(rowOf);
    for (const line of table(head, rows, { paint: terminal.paint })) terminal.out(line);
    if (count > rowsMax) terminal.note(`Showing ${rowsMax} of ${count} sagas; --json lists all.`);
  };
  const showResult = async (db: Database, name: string, id: string, options: Options): Promise<void> => {
    const result = await db.get<SagaResult | undefined>(resultKey(checkName('saga', name), checkName('id', id)));
    if (result === undefined) {
      terminal.note(
        escapeControls(`Saga ${name} ${id} has no result. It is unfinished or unknown, or its result has expired.`),
      );
      finish(exitCodes.absent);
    } else if (options.json === true) terminal.out(machineReadable(result));
    else for (const line of linesOf(result)) terminal.out(escapeControls(line));
  };
  // Not subcommands, because "abort", "skip" or "result" alone is the name of a saga.
  const command = program
    .command('saga')
    .summary('list sagas, abort one, or skip its step')
    .description(
      'List unfinished sagas, stuck ones first. A saga is stuck if a compensation keeps failing, or no worker can run its step.',
    )
    .usage('[options] [name] | abort <saga> <id> | skip <saga> <id> | result <saga> <id>')
    .argument('[name]', 'only sagas of this name; needs only the permission for it')
    .argument('[saga]', 'after abort, skip or result: the name of the saga')
    .argument('[id]', 'and its id')
    .option('--stuck', 'only stuck sagas')
    .option('--reason <text>', 'for abort: the error in the result')
    .option(...yesOption)
    .addHelpText('after', help);
  withConnectionOptions(withStatusOptions(command, sagaStatuses)).action(() => {
    const [first, name, id] = command.args;
    const options = command.opts<Options>();
    if ((name ?? options.yes ?? options.reason) === undefined)
      return withDatabase(options, (db) => list(db, first, options));
    if (first === 'result' && name !== undefined && id !== undefined)
      return withDatabase(options, (db) => showResult(db, name, id, options));
    if ((first !== 'abort' && first !== 'skip') || name === undefined || id === undefined)
      throw new InputError('Give one name, or result, abort or skip with the name and the id of a saga.', 'usage');
    return withDatabase(options, (db) => operate(db, [first, name, id], options, terminal));
  });
}
