/** `npm run bench -- participants`: what `tx.join` costs, and how soon the branches of a dead client are finished. */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { connect, open } from '../../client/index.ts';
import { exitOnSignals, LocalCluster } from '../cluster.ts';
import { whole, wholes } from '../options.ts';
import { writeFiles } from '../report/files.ts';
import { spreadOf } from '../report/spread.ts';
import { milliseconds, number, table } from '../report/table.ts';
import { describeMachine, machine, processorMs } from '../usage.ts';
import { Bank } from './bank.ts';
import { contendersOf, type Contender } from './contenders.ts';
import { SqlServers, type SqlPorts } from './sql-servers.ts';
import { Teller, type Step } from './teller.ts';

interface Options {
  readonly callers: readonly number[];
  readonly rounds: number;
  readonly turnMs: number;
  readonly deaths: number;
  readonly out: string;
}

const say = (line: string): void => void process.stdout.write(`${line}\n`);

interface Turn {
  readonly rate: number;
  /** Per transaction, of this process and all servers. */
  readonly processorUs: number;
}

/** The rate includes the background cleanup of the turn's own transactions, except for its last batch. */
async function turnOf(contender: Contender, callers: number, turnMs: number): Promise<Turn> {
  const [usedMs, startMs] = [processorMs(process.pid), performance.now()];
  let done = 0;
  const call = async (account: number): Promise<void> => {
    for (; performance.now() < startMs + turnMs; done++) await contender.run(account);
  };
  await Promise.all(Array.from({ length: callers }, (_, account) => call(account)));
  const rate = (1_000 * done) / (performance.now() - startMs);
  await sleep(contender.against === undefined ? 0 : 250);
  return { rate, processorUs: (1_000 * (processorMs(process.pid) - usedMs)) / done };
}

async function compare(contenders: readonly Contender[], callers: number, options: Options): Promise<object> {
  const rates = new Map(contenders.map(({ name }) => [name, [] as number[]]));
  const costs = new Map(contenders.map(({ name }) => [name, [] as number[]]));
  for (let round = 0; round < options.rounds; round++) {
    for (const contender of round % 2 === 0 ? contenders : contenders.toReversed()) {
      const { rate, processorUs } = await turnOf(contender, callers, options.turnMs);
      rates.get(contender.name)?.push(rate);
      costs.get(contender.name)?.push(processorUs);
    }
  }
  const rows = contenders.map(({ name, against }) => {
    const own = rates.get(name) ?? [];
    const others = rates.get(against ?? '');
    const ratio = others && spreadOf(own.map((rate, round) => rate / (others[round] as number)));
    const text = ratio ? `${ratio.median.toFixed(2)} (${ratio.lower.toFixed(2)} to ${ratio.upper.toFixed(2)})` : '';
    return [name, number(spreadOf(own).median), text, number(spreadOf(costs.get(name) ?? []).median)];
  });
  say(`\n${table([[`${callers} callers`, 'transactions/s', 'ratio (quartiles)', 'processor µs'], ...rows])}`);
  return { callers, rates: Object.fromEntries(rates), processorUs: Object.fromEntries(costs) };
}

/** Only the background recovery of the surviving client acts, with default settings. */
async function recoveryMs(bank: Bank, nodes: string[], ports: SqlPorts, step: Step, nth: number): Promise<number> {
  const teller = new Teller({ nodes, ports, name: `death${nth}`, step, dies: true, others: 0 });
  await teller.reached;
  const diedAtMs = performance.now();
  while ((await bank.countPrepared()) > 0) await sleep(100);
  return performance.now() - diedAtMs;
}

async function measure(options: Options): Promise<void> {
  exitOnSignals();
  const here = machine();
  const servers = await SqlServers.start();
  const cleanUp: (() => Promise<void>)[] = [() => servers.stop()];
  try {
    await servers.allowPreparedTransactions();
    const cluster = await LocalCluster.start();
    cleanUp.push(() => cluster.stop());
    const callersMax = Math.max(...options.callers);
    const bank = new Bank(await connect({ nodes: cluster.urls }), servers.ports, callersMax + 2);
    cleanUp.push(() => bank.close());
    const embedded = await open(path.join(cluster.directory, 'embedded'));
    cleanUp.push(() => embedded.close());
    await bank.create(Math.max(1_000, callersMax));
    say(`On ${describeMachine(here)}: three nodes; ${servers.versions.join('; ')}`);
    const contenders = await contendersOf(bank, embedded);
    for (const contender of contenders) await turnOf(contender, callersMax, 3 * options.turnMs);
    const comparisons = [];
    for (const callers of options.callers) comparisons.push(await compare(contenders, callers, options));
    const deaths = [];
    for (let nth = 0; nth < options.deaths; nth++) {
      const step = nth % 2 === 0 ? 'all prepared' : 'decided';
      const ms = await recoveryMs(bank, cluster.urls, servers.ports, step, nth);
      say(`Client killed at "${step}": its last branch was finished after ${milliseconds(ms)}.`);
      deaths.push({ step, ms });
    }
    const { total } = await bank.read();
    if (total !== 0) throw new Error(`the balances add up to ${total} instead of 0`);
    const report = { format: 1, kind: 'participants', machine: here, comparisons, deaths };
    say(`Written: ${writeFiles(options.out, 'participants', report, null).join(', ')}`);
  } finally {
    for (const step of cleanUp.reverse()) await step();
  }
}

export function registerParticipants(command: Command): void {
  command
    .command('participants')
    .description('tx.join against separate commits and hand-written two-phase commit; recovery after a client dies')
    .option('--callers <counts>', 'at once', wholes(1, 64), [1, 16])
    .option('--rounds <n>', 'of all contenders', whole(1, 1_000), 6)
    .option('--turn-ms <n>', 'of each contender in a round', whole(100, 60_000), 1_000)
    .option('--deaths <n>', 'clients that are killed', whole(0, 100), 4)
    .option('--out <directory>', 'where participants.json is written', 'bench-results')
    .action(measure);
}
