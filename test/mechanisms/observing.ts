/**
 * `node dist/test/mechanisms/observing.js [seconds]`: what counting costs the nodes, and what tracing costs the client. Both
 * are small beside the noise, so short turns alternate many times in the same processes. Linux only.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { instrument } from '../../client/adapters/opentelemetry.ts';
import { connect } from '../../client/index.ts';
import { startSwitchable } from './switchable-cluster.ts';

const seconds = Number(process.argv[2] ?? 120);
const callers = 64;
const putsPerTurn = 512;
/** The first fifth of each comparison is not counted, for JIT compilation. */
const warmUpShare = 0.2;
const value = 'v'.repeat(100);

const patches = [
  { module: 'node/clients/caller.ts', find: 'this.$options.meter?.received($message)', replace: 'undefined' },
  { module: 'node/clients/caller.ts', find: '$meter?.sent($said)', replace: 'undefined' },
  { module: 'node/store/disk-health.ts', in: 'succeeded', find: '$writingSinceMs !== null', replace: 'false' },
  { module: 'node/metrics/series.ts', find: '$clock.monotonicMs() < this.$dueAtMs', replace: 'true' },
];
const { cluster, switchOff } = await startSwitchable([{ name: 'counting', wrong: 'No counting.', patches }], 3);
const db = await connect({ nodes: cluster.urls });

/** From the scheduler, because /proc/<pid>/stat counts in steps of 10 ms. */
function nodesMicroseconds(): number {
  const files = cluster.nodes.flatMap(({ pid }) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`),
  );
  return files.reduce((sum, file) => sum + parseInt(readFileSync(file, 'utf8')), 0) / 1_000;
}

function clientMicroseconds(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** The processor time per put. */
async function turn(microseconds: () => number): Promise<number> {
  const before = microseconds();
  const caller = async (): Promise<void> => {
    for (let i = 0; i < putsPerTurn / callers; i++) await db.set(`key ${Math.floor(Math.random() * 10_000)}`, value);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return (microseconds() - before) / putsPerTurn;
}

/** The median, and its 95 % confidence interval from the order statistics. */
function summary(values: readonly number[], digits: number): string {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (deviations: number): string =>
    sorted[Math.round((sorted.length - 1 + deviations * Math.sqrt(sorted.length)) / 2)]?.toFixed(digits);
  return `${at(0)} [${at(-1.96)} to ${at(1.96)}]`;
}

async function compare(what: string, forMs: number, microseconds: () => number, set: (isOn: boolean) => void) {
  const [off, on] = [[], []] as number[][];
  for (const startMs = performance.now(); performance.now() - startMs < forMs;) {
    const isWarm = performance.now() - startMs > warmUpShare * forMs;
    for (const isOn of Math.random() < 0.5 ? [false, true] : [true, false]) {
      set(isOn);
      await sleep(5);
      const cost = await turn(microseconds);
      if (isWarm) (isOn ? on : off).push(cost);
    }
  }
  const percent = summary(
    on.map((cost, round) => 100 * (cost / off[round] - 1)),
    1,
  );
  console.log(
    `${what}, µs per put: without ${summary(off, 1)}, with ${summary(on, 1)}; added ${percent} % in ${on.length} rounds`,
  );
}

try {
  await compare('Counting, all nodes', 800 * seconds, nodesMicroseconds, (isOn) =>
    switchOff(isOn ? 'nothing' : 'counting'),
  );
  switchOff('nothing');
  new NodeTracerProvider().register();
  let stop = (): void => {};
  await compare('Recorded spans, client', 200 * seconds, clientMicroseconds, (isOn) => {
    stop();
    if (isOn) stop = instrument({ slowMs: 1_000 });
  });
} finally {
  await db.close();
  await cluster.stop();
}
