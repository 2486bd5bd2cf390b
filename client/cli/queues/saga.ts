/** `dtp saga`: lists unfinished sagas. */
import type { Command } from 'commander';
import type { UnfinishedSaga } from '../../index.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { exitCodes } from '../exit-codes.ts';
import { escapeControls } from '../output/escape-controls.ts';
import { machineReadable, table, type Terminal } from '../output/terminal.ts';

const head = ['saga', 'id', 'status', 'step', 'started', 'failures', 'last error', 'compensates because'];
const rowsMax = 1_000;

function rowOf({ saga, id, status, step, startedAt, failures, lastError, cause }: UnfinishedSaga): (string | number)[] {
  const why = cause === null ? '' : `${cause.failedStep}: ${cause.error}`;
  const cells = [saga, id, status, step, startedAt.toISOString(), failures, lastError ?? '', why];
  return cells.map((cell) => (typeof cell === 'string' ? escapeControls(cell) : cell));
}

export function registerSaga(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('saga')
    .summary('list unfinished sagas')
    .description(
      'List unfinished sagas, stuck ones first. A saga is stuck if a compensation keeps failing, or no worker can run its step.',
    )
    .argument('[name]', 'only sagas of this name; needs only the permission for it')
    .option('--stuck', 'only stuck sagas');
  withConnectionOptions(command).action(
    (name: string | undefined, options: ConnectionOptions & { readonly stuck?: boolean }) =>
      withDatabase(options, async (db) => {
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
      }),
  );
}
