/** Runs teller-main.ts: a client process that makes transfers, and reports when one of them reaches a step of the protocol. */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { SqlPorts } from './sql-servers.ts';

export const steps = [
  'begun',
  'before prepare',
  'one prepared',
  'all prepared',
  'decision sent',
  'decided',
  'one committed',
  'all committed',
  'before forget',
  'forgotten',
] as const;

export type Step = (typeof steps)[number];

export interface TellerOptions {
  readonly nodes: readonly string[];
  readonly ports: SqlPorts;
  /** Starts the id of each transfer. */
  readonly name: string;
  readonly step: Step;
  /** It sends itself SIGKILL at the step. Otherwise that transfer waits there for `finish`. */
  readonly dies: boolean;
  /** Further callers, which are at arbitrary steps meanwhile. */
  readonly others: number;
  readonly timeoutMs?: number | undefined;
}

export class Teller {
  readonly acknowledged: string[] = [];
  /** Transfers whose error said that nothing was written. */
  readonly rejected: string[] = [];
  readonly reached: Promise<void>;
  /** Resolves to the signal or the exit code. */
  readonly ended: Promise<string | number>;
  readonly #child: ChildProcess;

  constructor(options: TellerOptions) {
    const program = new URL('./teller-main.js', import.meta.url);
    this.#child = fork(program, [JSON.stringify(options)], {
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
      // A teller ends before optimized code would repay its compilation.
      execArgv: ['--no-opt'],
    });
    this.ended = once(this.#child, 'close').then(([code, signal]) => (signal ?? code) as string | number);
    this.reached = new Promise((resolve, reject) => {
      createInterface(this.#child.stdout as NodeJS.ReadableStream).on('line', (line) => {
        const [event, id = ''] = line.split(' ');
        if (event === 'reached') resolve();
        else (event === 'acknowledged' ? this.acknowledged : this.rejected).push(id);
      });
      void this.ended.then((ending) => reject(new Error(`the teller ended with ${ending} before "${options.step}"`)));
    });
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  /** The teller continues, and exits after a later transfer has succeeded. */
  finish(): void {
    this.#child.send('finish');
  }
}
