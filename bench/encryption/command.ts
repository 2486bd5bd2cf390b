/** `npm run bench -- encryption`: the nodes' processor time with encryption at rest, against the time without it. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Option, type Command } from 'commander';
import type { Database } from '../../client/index.ts';
import { whole } from '../options.ts';
import { number, say, table } from '../report/table.ts';
import { below, timeCalls, writeInBatches } from '../runner/calls.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { alternate, medianOf, ratiosOf, withRange } from '../runner/rounds.ts';
import type { Site } from '../runner/stage.ts';
import { steadyOption } from '../runner/warm-up.ts';

interface Options {
  readonly row: readonly string[];
  readonly calls: number;
  readonly keys: number;
  readonly rounds: number;
  readonly baseline?: string;
}

interface Workload {
  readonly callers: number;
  /** Of `--calls`, so that the turns take about the same time. */
  readonly share: number;
  readonly writes: boolean;
  readonly call: (db: Database, pick: () => number) => Promise<unknown>;
}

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

async function measure({ row, calls, keys, rounds, baseline }: Options, run: BenchmarkRun): Promise<void> {
  say(`Three nodes per cluster, ${2 * keys} keys of about 120 bytes.`);
  say(`The nodes' processor time, checkpoints included: medians and ranges of ${rounds} rounds.`);
  process.env[keyVariable] = randomBytes(32).toString('hex');
  const start = async (name: string, encryption?: object, program?: string): Promise<Site & { name: string }> => {
    const settings = { encryption, store: { checkpointIntervalMs } };
    const site = await run.site({ program, settings, client: { cacheBytes: 0 } });
    const isEncrypted = (await site.db.status()).some((node) => node.encryption !== undefined);
    if (isEncrypted !== (encryption !== undefined)) throw new Error(`the cluster "${name}" is not what it should be`);
    for (const key of [account, order])
      await writeInBatches(site.db, keys, (tx, n) => tx.set(key(n), { balance: 0, text }));
    return { name, ...site };
  };
  const contenders = [await start('plain'), await start('encrypted', { key: { environment: keyVariable } })];
  if (baseline !== undefined) contenders.push(await start('baseline', undefined, baseline));
  await sleep(settleMs);
  const rows = [['call', 'plain, µs', ...contenders.slice(1).map(({ name }) => `${name} / plain`)]];
  for (const name of row) {
    say(`${name} ...`);
    const { callers, share, writes, call } = workloads[name] as Workload;
    const turn = { callers, count: Math.ceil(calls * share), settle: () => sleep(writes ? settleMs : 0) };
    for (const { name: cluster, db } of contenders) {
      await run.warmUps.run(`${cluster} (${name})`, () =>
        timeCalls({ callers, turnMs: 700, usedMs: () => 0 }, () => call(db, () => below(keys))),
      );
    }
    const [plain = [], ...others] = await alternate(contenders, { rounds, warmUp: true, together: true }, (site) =>
      timeCalls({ ...turn, usedMs: site.cluster.processorMs }, () => call(site.db, () => below(keys))),
    );
    const ratios = others.map((turns) => withRange(ratiosOf(turns, plain, 'usPerCall')));
    rows.push([name, number(medianOf(plain, 'usPerCall')), ...ratios]);
  }
  say(`\n${table(rows)}`);
  run.write({ results: rows });
}

export function registerEncryption(command: Command): void {
  const names = Object.keys(workloads);
  benchmark(command, 'encryption', measure)
    .description('the nodes’ processor time with and without encryption at rest')
    .addOption(steadyOption())
    .addOption(new Option('--row <names...>', 'the calls to measure').choices(names).default(names))
    .option(
      '--calls <n>',
      'number of puts or gets in each turn; other calls are fewer',
      whole(100, 100_000_000),
      20_000,
    )
    .option('--keys <n>', 'number of plain keys, and of keys in the family', whole(3_000, 100_000_000), 50_000)
    .option('--rounds <n>', 'number of turns of each measurement', whole(1, 1_000), 5)
    .option('--baseline <file>', 'the compiled node/main.js of another build, to compare with the plain cluster');
}
