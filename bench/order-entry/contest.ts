/** Runs one application on several databases in turns, and reports the rates and the audits. */
import { number, say, table } from '../report/table.ts';
import type { BenchmarkRun } from '../runner/command.ts';
import { alternate, medianOf, ratiosOf, sumOf, withRange } from '../runner/rounds.ts';
import type { Contender, Turn } from './contender.ts';
import { isolations } from './sql.ts';

export type ContestOptions<Target> = Readonly<Record<'callers' | 'rounds' | 'seconds' | 'warmUp', number>> & {
  readonly target: readonly Target[];
};

/** PostgreSQL has no code to compile. */
const postgresWarmUpSeconds = 5;

function print(contenders: readonly Contender[], turns: readonly Turn[][]): void {
  const baseline = turns[contenders.findIndex(({ name }) => name === 'serializable')];
  const rates = turns.map((own, i) => [
    contenders[i]!.name,
    number(medianOf(own, 'perSecond')),
    baseline === undefined ? '–' : withRange(ratiosOf(own, baseline, 'perSecond')),
    ...(['serverMs', 'clientMs'] as const).map((field) => (sumOf(own, field) / sumOf(own, 'calls')).toFixed(2)),
  ]);
  say(`\n${table([['', 'calls/s', 'of serializable (range)', 'server ms a call', 'client ms a call'], ...rates])}`);
  for (const contender of contenders) {
    const rows = contender
      .figures()
      .map(({ kind, calls, runs, medianMs, p99Ms }) => [
        kind,
        number(calls),
        (runs / calls).toFixed(2),
        number(medianMs),
        number(p99Ms),
      ]);
    say(`\n${table([[contender.name, 'calls', 'runs a call', 'median ms', 'p99 ms'], ...rows])}`);
    for (const [failure, count] of contender.failures) say(`${failure}: ${count} calls`);
  }
}

export async function contest<Target extends string>(
  { target: chosen, callers, rounds, seconds, warmUp }: ContestOptions<Target>,
  run: BenchmarkRun,
  start: (target: Target) => Promise<Contender>,
): Promise<void> {
  const contenders: Contender[] = [];
  for (const target of chosen) {
    say(`Loading and warming up ${target}.`);
    const contender = await start(target);
    await contender.warmUp(
      callers,
      target in isolations ? Math.min(warmUp, postgresWarmUpSeconds) : warmUp,
      run.warmUps,
    );
    contenders.push(contender);
  }
  const turns = await alternate(contenders, { rounds }, (contender) => contender.turn(callers, seconds));
  print(contenders, turns);
  run.reportFaults((await Promise.all(contenders.map((contender) => contender.faults()))).flat());
  run.write({
    results: contenders.map((each, i) => ({
      name: each.name,
      turns: turns[i],
      kinds: each.figures(),
      failures: Object.fromEntries(each.failures),
    })),
  });
}
