/** `npm run bench -- ledger`: the nodes' processor time for a write in the ledger or the audit log, against an ordinary one. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { connect, type Database } from '../../client/index.ts';
import { exitOnSignals, LocalCluster } from '../cluster.ts';
import { whole } from '../options.ts';
import { spreadOf } from '../report/spread.ts';
import { number, table } from '../report/table.ts';
import { describeMachine, machine, processorMs } from '../usage.ts';

interface Options {
  readonly callers: number;
  readonly writes: number;
  readonly keys: number;
  readonly rounds: number;
  readonly baseline?: string;
  readonly audit?: boolean;
}

interface Contender {
  readonly name: string;
  readonly cluster: LocalCluster;
  readonly db: Database;
  readonly isRecorded: boolean;
  readonly usPerWrite: number[];
}

const say = (line: string): void => void process.stdout.write(`${line}\n`);
const value = 'x'.repeat(100);
/** Checkpoints are frequent, and each turn waits for the last one, so that it pays for its own disk work. */
const checkpointIntervalMs = 2_000;
const settleMs = 1.5 * checkpointIntervalMs;

async function turn({ cluster, db, isRecorded }: Contender, { callers, writes, keys }: Options): Promise<number> {
  const usedMs = (): number => cluster.nodes.reduce((sum, { pid }) => sum + processorMs(pid), 0);
  const beforeMs = usedMs();
  let left = writes;
  const caller = async (): Promise<void> => {
    while (left-- > 0) await db.set(['account', Math.floor(Math.random() * keys)], value);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  if (isRecorded) await db.ledger.seal();
  await sleep(settleMs);
  return (1_000 * (usedMs() - beforeMs)) / writes;
}

async function measure(options: Options): Promise<void> {
  exitOnSignals();
  const { callers, writes, keys, rounds, baseline } = options;
  say(`On ${describeMachine(machine())}: three nodes per cluster, ${callers} callers, 100 bytes, ${keys} keys.`);
  say(`Medians of ${rounds} alternating turns of ${writes} writes, with sealing and checkpoints.`);
  const contenders: Contender[] = [];
  const add = async (name: string, prefix: string | null, program?: string, audit?: object): Promise<void> => {
    const cluster = await LocalCluster.start({ program, settings: { store: { checkpointIntervalMs }, audit } });
    const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
    contenders.push({ name, cluster, db, isRecorded: prefix === 'account', usPerWrite: [] });
    if (prefix !== null) await db.ledger.add(prefix);
  };
  try {
    await add('no ledger', null);
    await add('under a prefix of the ledger', 'account');
    await add('beside a prefix of the ledger', 'other');
    if (options.audit === true) {
      await add('under a prefix of the audit log', null, undefined, { writes: ['account'] });
      await add('beside a prefix of the audit log', null, undefined, { writes: ['other'] });
    }
    if (baseline !== undefined) await add('the baseline’s nodes', null, baseline);
    // The first round warms up.
    for (let round = 0; round <= rounds; round++) {
      for (const contender of contenders) {
        const usPerWrite = await turn(contender, options);
        if (round > 0) contender.usPerWrite.push(usPerWrite);
      }
    }
    const [plain, recorded] = contenders as [Contender, Contender];
    const entries = Number.parseInt(await recorded.db.ledger.root(), 10) - 1;
    if (entries !== (rounds + 1) * writes)
      throw new Error(`the ledger has ${entries} of ${(rounds + 1) * writes} writes`);
    const rows = contenders.map(({ name, usPerWrite }) => {
      const ratios = usPerWrite.map((us, round) => us / (plain.usPerWrite[round] as number));
      const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
      return [name, number(spreadOf(usPerWrite).median), spreadOf(ratios).median.toFixed(2), range];
    });
    say(`\n${table([['set', 'nodes’ processor µs per write', 'ratio', 'in single rounds'], ...rows])}`);
  } finally {
    for (const { db, cluster } of contenders) await db.close().finally(() => cluster.stop());
  }
}

export function registerLedger(command: Command): void {
  command
    .command('ledger')
    .description('the nodes’ processor time for writes with and without a ledger')
    .option('--callers <n>', 'number of concurrent callers', whole(1, 10_000), 64)
    .option('--writes <n>', 'number of writes in each turn', whole(100, 100_000_000), 30_000)
    .option('--keys <n>', 'number of keys, which are chosen at random', whole(1, 100_000_000), 100_000)
    .option('--rounds <n>', 'number of turns of each measurement', whole(1, 1_000), 5)
    .option('--audit', 'also measure clusters with an audit log')
    .option(
      '--baseline <file>',
      'the compiled node/main.js of another build, to compare with a cluster without a ledger',
    )
    .action(measure);
}
