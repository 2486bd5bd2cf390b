/** `npm run bench -- encryption`: the nodes' processor time with encryption at rest, against the time without it. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Option, type Command } from 'commander';
import { connect, type Database } from '../../client/index.ts';
import { exitOnSignals, LocalCluster } from '../cluster.ts';
import { whole } from '../options.ts';
import { spreadOf } from '../report/spread.ts';
import { number, table } from '../report/table.ts';
import { describeMachine, machine, processorMs } from '../usage.ts';

interface Options {
  readonly row: readonly string[];
  readonly calls: number;
  readonly keys: number;
  readonly rounds: number;
  readonly baseline?: string;
}

interface Contender {
  readonly name: string;
  readonly cluster: LocalCluster;
  readonly db: Database;
}

interface Workload {
  readonly callers: number;
  /** Of `--calls`, so that the turns take about the same time. */
  readonly share: number;
  readonly writes: boolean;
  readonly call: (db: Database, pick: () => number) => Promise<unknown>;
}

const say = (line: string): void => void process.stdout.write(`${line}\n`);
const keyVariable = 'DTP_BENCH_KEY';
const text = 'x'.repeat(100);
const pageRows = 100;
/** Each turn waits for its last checkpoint, so that it pays for encrypting its own rows. */
const checkpointIntervalMs = 2_000;
const settleMs = 1.5 * checkpointIntervalMs;

const account = (n: number): [string, number] => ['account', n];
/** One family, too large for the nodes' cache of families: every list reads the table. */
const order = (n: number): [[string], number] => [['order'], n];

const workloads: Record<string, Workload> = {
  put: { callers: 64, share: 1, writes: true, call: (db, pick) => db.set(account(pick()), { balance: 0, text }) },
  transfer: {
    callers: 64,
    share: 1 / 3,
    writes: true,
    call: (db, pick) =>
      db.transaction(async (tx) => {
        const keys = [account(pick()), account(pick())];
        const found = await tx.getMany<{ balance: number }>(keys);
        keys.forEach((key, i) => tx.set(key, { balance: (found[i]?.balance ?? 0) + (i === 0 ? -1 : 1), text }));
      }),
  },
  get: { callers: 64, share: 1, writes: false, call: (db, pick) => db.get(account(pick())) },
  'list-family': {
    callers: 8,
    share: 1 / 20,
    writes: false,
    call: (db, pick) => db.list({ prefix: [['order']], start: order(pick()) }, { limit: pageRows }).toArray(),
  },
  'list-range': {
    callers: 8,
    share: 1 / 40,
    writes: false,
    call: (db, pick) => db.list({ prefix: ['account'], start: account(pick()) }, { limit: pageRows }).toArray(),
  },
};

async function fill(db: Database, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += 250) {
    await db.transaction((tx) => {
      for (let n = from; n < Math.min(keys, from + 250); n++)
        for (const key of [account(n), order(n)]) tx.set(key, { balance: 0, text });
    });
  }
  await sleep(settleMs);
}

/** Returns the nodes' processor time per call, in µs. */
async function turn({ cluster, db }: Contender, workload: Workload, options: Options): Promise<number> {
  const usedMs = (): number => cluster.nodes.reduce((sum, { pid }) => sum + processorMs(pid), 0);
  const pick = (): number => Math.floor(Math.random() * options.keys);
  const calls = Math.ceil(options.calls * workload.share);
  const beforeMs = usedMs();
  let left = calls;
  const caller = async (): Promise<void> => {
    while (left-- > 0) await workload.call(db, pick);
  };
  await Promise.all(Array.from({ length: workload.callers }, caller));
  if (workload.writes) await sleep(settleMs);
  return (1_000 * (usedMs() - beforeMs)) / calls;
}

/** The clusters take their turns at the same time, so that other load on the machine affects them alike. */
async function compare(name: string, contenders: readonly Contender[], options: Options): Promise<string[]> {
  const rounds: number[][] = [];
  for (let round = 0; round <= options.rounds; round++)
    rounds.push(await Promise.all(contenders.map((each) => turn(each, workloads[name] as Workload, options))));
  // The first round warms up.
  const measured = rounds.slice(1);
  const cells = contenders.slice(1).map((_, i) => {
    const ratios = measured.map((us) => (us[i + 1] as number) / (us[0] as number));
    const range = `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`;
    return `${spreadOf(ratios).median.toFixed(2)} [${range}]`;
  });
  return [name, number(spreadOf(measured.map(([us]) => us as number)).median), ...cells];
}

async function measure(options: Options): Promise<void> {
  exitOnSignals();
  const { keys, rounds, baseline } = options;
  say(`On ${describeMachine(machine())}: three nodes per cluster, ${2 * keys} keys of about 120 bytes.`);
  say(`The nodes' processor time, checkpoints included: medians and ranges of ${rounds} rounds.`);
  process.env[keyVariable] = randomBytes(32).toString('hex');
  const contenders: Contender[] = [];
  const add = async (name: string, settings: object, program?: string): Promise<void> => {
    const cluster = await LocalCluster.start({ program, settings: { ...settings, store: { checkpointIntervalMs } } });
    const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000, cacheBytes: 0 });
    contenders.push({ name, cluster, db });
    const isEncrypted = (await db.status()).some(({ encryption }) => encryption !== undefined);
    if (isEncrypted !== 'encryption' in settings) throw new Error(`the cluster "${name}" is not what it should be`);
  };
  try {
    await add('plain', {});
    await add('encrypted', { encryption: { key: { environment: keyVariable } } });
    if (baseline !== undefined) await add('baseline', {}, baseline);
    await Promise.all(contenders.map(({ db }) => fill(db, keys)));
    const rows = [['call', 'plain, µs', ...contenders.slice(1).map(({ name }) => `${name} / plain`)]];
    for (const name of options.row) {
      rows.push(await compare(name, contenders, options));
      say(rows.at(-1)?.join('  ') ?? '');
    }
    say(`\n${table(rows)}`);
  } finally {
    for (const { db, cluster } of contenders) await db.close().finally(() => cluster.stop());
  }
}

export function registerEncryption(command: Command): void {
  const names = Object.keys(workloads);
  command
    .command('encryption')
    .description('the nodes’ processor time with and without encryption at rest')
    .addOption(new Option('--row <names...>', 'the calls to measure').choices(names).default(names))
    .option(
      '--calls <n>',
      'number of puts or gets in each turn; other calls are fewer',
      whole(100, 100_000_000),
      20_000,
    )
    .option('--keys <n>', 'number of plain keys, and of keys in the family', whole(3_000, 100_000_000), 50_000)
    .option('--rounds <n>', 'number of turns of each measurement', whole(1, 1_000), 5)
    .option('--baseline <file>', 'the compiled node/main.js of another build, to compare with the plain cluster')
    .action(measure);
}
