/**
 * `node dist/test/mechanisms/main.js [rounds]`: what each load mechanism saves. Seven real nodes run each workload in turns with all
 * mechanisms and without one of them. Linux only, because processor time comes from /proc.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { processorMs } from '../../bench/usage.ts';
import { connect } from '../../client/index.ts';
import { ablations } from './ablations.ts';
import { startSwitchable } from './switchable-cluster.ts';

const rounds = Number(process.argv[2] ?? 5);
const callers = 64;
/** The single coordinator judges its load every 500 ms, and affinity is paused for a second after that. */
const settleMs = 1_800;
const turnMs = 2_000;
const warmUpMs = 25_000;

/** `accounts`: transfers among so many; 0 for puts of distinct keys. */
const workloads = [
  { name: 'puts', accounts: 0, without: ['single coordinator', 'adaptive vote wait'] },
  { name: 'transfers, 10,000 accounts', accounts: 10_000, without: ['single coordinator', 'recent writes'] },
  { name: 'transfers, 20 accounts', accounts: 20, without: ablations.map(({ name }) => name).slice(0, 4) },
];

const { cluster, switchOff } = await startSwitchable(ablations, 7);
const db = await connect({ nodes: cluster.urls });
const counts = { calls: 0, attempts: 0 };
let turns = 0;

async function call(space: number, accounts: number): Promise<void> {
  const pick = (below: number): number => Math.floor(Math.random() * below);
  if (accounts === 0) {
    counts.attempts++;
    return void (await db.set(`${space}/${pick(1e9)}`, 1));
  }
  const from = pick(accounts);
  const keys = [from, (from + 1 + pick(accounts - 1)) % accounts].map((account) => `${space}/${account}`);
  const transfer = async (tx): Promise<void> => {
    counts.attempts++;
    const [source = 0, target = 0] = await tx.getMany(keys);
    tx.set(keys[0], source - 1);
    tx.set(keys[1], target + 1);
  };
  await db.transaction(transfer, { timeoutMs: 60_000 });
}

async function totals(): Promise<Record<string, number>> {
  const statuses = await db.status();
  const sum = (of: (status) => number): number => statuses.reduce((total, status) => total + of(status), 0);
  return {
    ...counts,
    'processor ms': cluster.nodes.reduce((total, { pid }) => total + processorMs(pid), 0),
    frames: sum(({ frames }) => frames.received),
    'slow commits': sum(({ transactions }) => transactions.slowCommits),
  };
}

/** The costs per call. Each turn has new keys, so that nothing learned about keys carries over. */
async function turn(accounts: number, without: string, forMs: number): Promise<Record<string, number>> {
  switchOff(without);
  const space = turns++;
  let isOver = false;
  const work = Array.from({ length: callers }, async () => {
    for (; !isOver; counts.calls++) await call(space, accounts);
  });
  await sleep(settleMs);
  const before = await totals();
  await sleep(forMs);
  const { calls, ...after } = await totals();
  isOver = true;
  await Promise.all(work);
  return Object.fromEntries(
    Object.entries(after).map(([name, total]) => [name, (total - before[name]) / (calls - before['calls'])]),
  );
}

function spread(values: number[]): string {
  const sorted = values.toSorted((a, b) => a - b).map((value) => value.toFixed(2));
  return `${sorted[sorted.length >> 1]} [${sorted[0]}-${sorted.at(-1)}]`;
}

try {
  for (const { name, accounts, without } of workloads) {
    await turn(accounts, '', accounts === 20 ? turnMs : warmUpMs);
    const results = new Map(['nothing', ...without].map((each) => [each, [] as Record<string, number>[]]));
    for (let round = 0; round < rounds; round++) {
      const order = round % 2 === 0 ? [...results] : [...results].reverse();
      for (const [each, costs] of order) costs.push(await turn(accounts, each, turnMs));
    }
    console.log(`${name}; per call: median [range] of ${rounds} rounds`);
    const all = results.get('nothing') ?? [];
    for (const [each, costs] of results) {
      const columns = Object.keys(costs[0]).map((cost) => `${cost} ${spread(costs.map((turn) => turn[cost]))}`);
      const ratio = spread(costs.map((turn, round) => turn['processor ms'] / all[round]['processor ms']));
      console.log(`  without ${each}: processor time x${ratio}, ${columns.join(', ')}`);
    }
  }
} finally {
  await db.close();
  await cluster.stop();
}
