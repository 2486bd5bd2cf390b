/** What all benchmark commands share: the description of the machine, cleanup, result files and the exit code. */
import type { Command, CommandOptions } from 'commander';
import { exitOnSignals } from '../cluster.ts';
import { writeFiles, type Pictures } from '../report/files.ts';
import { say } from '../report/table.ts';
import { describeMachine, machine, type Machine } from '../usage.ts';
import { Stage } from './stage.ts';
import { WarmUps } from './warm-up.ts';

const faultsShown = 20;

class Unavailable extends Error {}

/** Ends the command if there is a reason why it cannot run, such as a database that is not installed. */
export function requireAvailable(...reasons: (string | null)[]): void {
  const given = reasons.filter((reason) => reason !== null);
  if (given.length > 0) throw new Unavailable(given.join('\n'));
}

export class BenchmarkRun extends Stage {
  readonly machine: Machine = machine();
  readonly warmUps: WarmUps;
  readonly #faults: string[] = [];
  readonly #kind: string;
  readonly #settings: { readonly out: string };

  constructor(kind: string, settings: { readonly out: string; readonly steadySeconds?: number }) {
    super();
    this.warmUps = new WarmUps(settings.steadySeconds);
    this.#kind = kind;
    this.#settings = settings;
  }

  write(fields: object, pictures?: Pictures): void {
    const report = {
      format: 1,
      kind: this.#kind,
      machine: this.machine,
      settings: this.#settings,
      warmUps: this.warmUps.records,
      faults: this.#faults,
      ...fields,
    };
    say(`Written: ${writeFiles(this.#settings.out, this.#kind, report, pictures).join(', ')}`);
  }

  /** Prints the result of the verification. Any fault makes the command fail. */
  reportFaults(faults: readonly string[]): void {
    this.#faults.push(...faults.slice(0, faultsShown));
    if (faults.length === 0) return say('\nAll that was acknowledged is there.');
    say(`\n${faults.length} FAULTS:\n${faults.slice(0, faultsShown).join('\n')}`);
    process.exitCode = 1;
  }
}

/** Adds a command. The caller gives it a description and its own options. */
export function benchmark<Options>(
  program: Command,
  kind: string,
  measure: (options: Options, run: BenchmarkRun) => Promise<void>,
  commandOptions?: CommandOptions,
): Command {
  return program
    .command(kind, commandOptions)
    .option('--out <directory>', `output directory for ${kind}.json and any charts`, 'bench-results')
    .action(async (options: Options & { readonly out: string }) => {
      exitOnSignals();
      await using run = new BenchmarkRun(kind, options);
      say(`On ${describeMachine(run.machine)}.`);
      await measure(options, run).catch((error: unknown) => {
        if (!(error instanceof Unavailable)) throw error;
        say(error.message);
        process.exitCode = 1;
      });
    });
}
