/** Short runs of the workload `lookups`. In each, one node lags and one clock is ahead, and the seed chooses what else happens. */
import { namesOf } from '../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import type { Injection } from '../../../node/testing/faults/fault.ts';
import { allOf } from '../../../node/testing/plan/releases.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { World } from '../../../node/testing/world/world.ts';
import { Chronicle } from '../chronicle.ts';
import { Nemesis } from '../nemesis.ts';
import { operate } from '../operator.ts';
import type { Plan } from '../plan/plan.ts';
import { scenarioPlan } from '../planted/scenarios.ts';
import { markedLookups } from '../workloads/lookups.ts';
import { workloads } from '../workloads/registry.ts';
import type { Findings } from '../workloads/workload.ts';

export const situations = ['lag', 'five nodes', 'faults', 'move', 'level 5', 'no version'] as const;
const durationMs = 200;

function planOf(seed: number, inTenants: boolean, hasMarks: boolean): Plan {
  const random = new Random(`lookups ${seed}`);
  const situation = situations[seed % (inTenants || hasMarks ? situations.indexOf('level 5') : situations.length)];
  const isVersioned = situation !== 'level 5' && situation !== 'no version';
  const plan = scenarioPlan(
    'cachingClients',
    seed,
    inTenants ? 'tenant-lookups' : isVersioned ? 'versioned-lookups' : 'lookups',
  );
  const nodes = ['n1', 'n2', 'n3', ...(situation === 'five nodes' ? ['n4', 'n5'] : [])];
  const [from, to] = random.shuffled(nodes) as [string, string];
  const inject = (fault: string, more: Partial<Injection>): Injection => ({
    ...{ atMs: random.below(durationMs / 2), fault, on: [], against: [], amount: 0.5, moment: '', lastsMs: 100 },
    ...more,
  });
  const injections = [
    ...(situation === 'move' ? [inject('membership', { moment: 'join', atMs: 0 })] : []),
    ...(situation === 'faults' || situation === 'no version'
      ? [inject(random.pick(['crash', 'isolate', 'pause']), { on: [random.pick(nodes)] })]
      : []),
  ];
  const releases = { ...allOf('present', 3), nodes: random.shuffled(['fifth', 'present', 'present'] as const) };
  return {
    ...plan,
    durationMs,
    injections,
    shape: {
      ...plan.shape,
      nodes: nodes.length,
      partitions: 8,
      ...(situation === 'move' && { changes: { spares: 1, operators: 1, replicasMin: 3 } }),
      ...(situation === 'level 5' && { releases }),
    },
    conditions: {
      ...plan.conditions,
      detours: [{ from, to, extraMs: random.pick([20, 60]) }],
      clocks: nodes.map((id) => ({ skewMs: id === from ? random.pick([0, 300]) : 0, driftPpm: 0 })),
    },
    clients: plan.clients.slice(0, 3).map((client) => ({
      ...client,
      operations: 14,
      // Clients prefer the node that is most current, so each gets only one while all have every row.
      turnedAwayBy:
        nodes.length > 3 || situation === 'move' ? [] : nodes.filter((id) => id !== (client.number === 1 ? to : from)),
      pauseMs: situation === 'move' ? 40 : client.number === 1 ? 20 : 5,
      cacheBytes: random.pick([0, 1_000_000]),
    })),
  };
}

/** Unlike a general run, it neither measures rates nor heals the cluster, which would cost several times as much. */
export async function runLookups(
  seed: number,
  inTenants = false,
  hasMarks = false,
): Promise<Findings & { readonly epochs: number; readonly paths: Set<string> }> {
  const plan = planOf(seed, inTenants, hasMarks);
  const world = new World({ seed: plan.seed });
  const random = new Random(plan.seed);
  const epochs = new Set<number>();
  const cluster = new SimCluster(world, plan.shape, plan.conditions);
  const chronicle = new Chronicle(world, plan);
  const nemesis = new Nemesis(cluster, plan.injections);
  const makeWorkload = hasMarks ? markedLookups(inTenants) : workloads[plan.workload]!;
  const workload = makeWorkload(random, () => world.nowMs, chronicle);
  // The names of an answer show which path has produced it.
  const paths = new Set<string>();
  const note = (message: Message): unknown =>
    (message[0] === Tag.ranged || message[0] === Tag.values) && paths.add(Object.keys(namesOf(message)).join());
  cluster.rules.push({ received() {}, sent: ({ message }) => void note(message) });
  chronicle.open(cluster.rules);
  for (const id of cluster.ids) cluster.start(id);
  let setUp: Promise<void> | undefined;
  for (const { number, routing, cacheBytes, operations, pauseMs, turnedAwayBy } of plan.clients) {
    for (const node of turnedAwayBy) world.network.refuse(node, `c${number}`);
    const options = { random: random.fork(`c${number}`), hasty: false, routing, cacheBytes };
    cluster.addClient(`c${number}`, options, async (client) => {
      await (setUp ??= workload.setUp(client).then(() => nemesis.start()));
      const { changes } = plan.shape;
      const moving = number === 1 && changes ? client.sleep(1).then(() => operate(cluster, changes, client)) : null;
      const calls: Promise<void>[] = [];
      for (let i = 0; i < operations; i++) {
        await client.sleep(client.random.exponential(pauseMs));
        const act = (): Promise<void> => workload.act(client);
        // The client of the lagging node does not wait, or it would make few calls while the others write.
        if (number === 1) calls.push(act());
        else await act();
        epochs.add(client.epoch());
      }
      await Promise.all([moving, ...calls]);
    });
  }
  await world.until(() => cluster.clientsDone || cluster.failures.length > 0, 120_000);
  // The last outcomes reach the journals.
  await world.runFor(100);
  const { failures, observations } = workload.check();
  return {
    failures: [...cluster.failures, ...failures, ...chronicle.check().failures],
    observations,
    paths,
    epochs: epochs.size,
  };
}

export const tryLookups = async (seed: number): Promise<readonly string[]> => (await runLookups(seed)).failures;

export const tryTenantLookups = async (seed: number): Promise<readonly string[]> =>
  (await runLookups(seed, true)).failures;

/** Every situation occurs both in tenants and outside. */
export const tryMarkedLookups = async (seed: number): Promise<readonly string[]> =>
  (await runLookups(seed, seed % 8 >= 4, true)).failures;
