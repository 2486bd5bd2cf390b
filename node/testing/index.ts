/**
 * For tests of programs that use the database: `import { simulate, seeds } from 'dtp-cluster/testing'`.
 *
 * A program that is right when nothing goes wrong has hardly been tested: transactions run again, coordinators die between
 * the question and the answer, outcomes stay unknown. Here a whole cluster, the very code of production, runs inside the
 * test, in one thread under virtual time. All chance comes from one seed, so what fails once fails each time, and ten minutes
 * of timeouts pass in a moment.
 *
 * The one rule: the function awaits nothing but what the simulation gives it (calls of database handles, `sleep`, other
 * promises made of these), and takes time and chance from it too. A real timer, file or socket, `Date.now()` in a decision or
 * `Math.random()` make two runs of one seed differ.
 */
import type { Database, RoleRights } from '../../client/index.ts';
import { messageOf } from '../../client/wire/message-of.ts';
import { checkConfig, type Healing, type HistorySettings } from '../config.ts';
import { epochMs } from './world/clock.ts';
import { SimCluster } from './cluster.ts';
import { unhealed } from './healing.ts';
import { drawConditions, goodDay } from './plan/conditions.ts';
import type { ReleaseName } from './plan/releases.ts';
import { nodeIds, urlOf } from './plan/shape.ts';
import { Random } from './world/random.ts';
import { StepBoundExceeded } from './world/scheduler.ts';
import { chaosLevels, type ChaosLevel } from './api/chaos.ts';
import { TestCluster } from './api/cluster.ts';
import { checkDistances, type SimulatedDistance } from './api/distances.ts';
import { Driver } from './api/driver.ts';
import { SimulationFailed, Story } from './api/failure.ts';
import { World } from './world/world.ts';

export type { ChaosLevel } from './api/chaos.ts';
export type { ClientOptions, TestCluster } from './api/cluster.ts';
export type { SimulatedDistance } from './api/distances.ts';
export { SimulationFailed } from './api/failure.ts';
export { participantConformance, type ConformanceSubject } from './participants/conformance.ts';
export type { SimulatedDatabase, SimulatedParticipantOptions } from './participants/simulated-database.ts';
export type { DatabaseStep, SimulatedConnection } from './participants/simulated-driver.ts';
export type { ResourceLimits } from './world/limits.ts';
export type { Random } from './world/random.ts';

export interface SimulateOptions {
  /** Stands for everything that chance decides. By default 1. */
  seed?: string | number | undefined;
  /** 1 to 64; by default 3. */
  nodes?: number | undefined;
  /** Replicas of each key; by default 3, or all nodes if there are fewer. */
  replicationFactor?: number | undefined;
  /** Round trips in milliseconds, such as `[['n1', 'n2', 12]]`. They add to the latency of the local network. */
  distances?: readonly SimulatedDistance[] | undefined;
  /** The nodes' regions, such as `{ n1: 'eu', n2: 'us' }`. They decide the placement, and `distances` can name them. */
  regions?: Readonly<Record<string, string>> | undefined;
  /** The nodes' zones, in the same form. */
  zones?: Readonly<Record<string, string>> | undefined;
  /** The nodes' machines, in the same form. */
  machines?: Readonly<Record<string, string>> | undefined;
  /**
   * Whether the cluster evacuates nodes that stay down or unhealthy, which changes `cluster.replicasOf`. By default it does not.
   * With `true` it waits ten seconds for a node; an object has the settings of a configuration's `healing`.
   */
  healing?: boolean | { replaceAfterMs?: number; replaceZoneAfterMs?: number; bytesPerSecondMax?: number } | undefined;
  /** Random faults from the moment at which the function begins, until `cluster.calm()` or its end. By default none; `true` is `normal`. */
  chaos?: boolean | ChaosLevel | undefined;
  /** Under load one node may coordinate for all, as in a real cluster. By default not: then `cluster.replicasOf` tells who coordinates. */
  gathering?: boolean | undefined;
  /** How much of the past the nodes keep, as in their configuration; by default five minutes. */
  history?: { windowMs?: number; bytesMax?: number } | undefined;
  /** Roles by their names, as `db.access.setRole` takes them. With these or `users`, logins are required, and `db` is an administrator. */
  roles?: Readonly<Record<string, RoleRights>> | undefined;
  /** The roles of each user. `cluster.connect({ user })` logs in as one, without a secret. */
  users?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Simulated milliseconds that the function may take; by default an hour. */
  simulatedMsMax?: number | undefined;
  /** Events of the simulation that it may take: what goes in circles in no time is stopped by this. By default 2,000,000, which is ten or twenty seconds. */
  stepsMax?: number | undefined;
  /** The nodes have just been upgraded from this release, so the cluster has its level until `db.finishUpgrade`. @internal */
  upgradedFrom?: ReleaseName | undefined;
}

/** What the function gets. */
export interface Simulation {
  /** A client's handle, the same class as `connect` gives. */
  readonly db: Database;
  readonly cluster: TestCluster;
  /** Simulated time passes. */
  readonly sleep: (ms: number) => Promise<void>;
  /** Simulated milliseconds since the start. */
  readonly now: () => number;
  /** The simulated time of day, for `at` and `expireAt`. Under chaos the clocks of nodes differ from it. */
  readonly date: () => Date;
  /** Chance, by the seed. */
  readonly random: Random;
  /** Puts a line into the trace that a failure is reported with. */
  readonly log: (text: string) => void;
}

export interface SimulationReport<R> {
  readonly seed: string | number;
  /** What the function returned. */
  readonly result: R;
  readonly simulatedMs: number;
  readonly steps: number;
  /** How often each kind of random fault happened. */
  readonly faults: Readonly<Record<string, number>>;
  /** Equal for two runs exactly if everything in them was the same. */
  readonly traceHash: string;
}

/** A start costs as much as the store is laid out for, and here it is for some kilobytes and many restarts. A larger record gets a journal file of its size. */
const smallStore = { journalSegmentBytes: 256 * 1_024, journalBlockBytesMax: 64 * 1_024, headCacheEntries: 1_000 };
/** For the nodes of a new cluster, and for one whose faults are over: some recoveries and exchanges, with the slowest disks and networks. */
const settlingMsMax = 120_000;
/** After this long without faults, no evacuation begins. */
const healthyAfterMs = 10_000;
/** The probation of an evacuated node, and the clean-up after its return. */
const returnMsMax = 180_000;
const lookIntervalMs = 100;
const notYours = 'This is a bug in dtp-cluster, not in your function; please report it';

/**
 * Starts a cluster and runs the function beside it; then ends all faults and sees the cluster come to rest: every
 * transaction decided, all replicas equal.
 *
 * Rejects with SimulationFailed if the function throws or comes to no end, a node stops itself, or the cluster does not come to
 * rest. With RangeError, before anything is begun, for options that make no sense.
 *
 * @example
 * await simulate({ seed: 42, chaos: true }, async ({ db, cluster }) => {
 *   await db.set('stock', 10);
 *   const shops = await Promise.all([cluster.connect(), cluster.connect()]);
 *   await Promise.all(shops.map((shop) => sell(shop, 'stock', 3)));
 *   await cluster.calm();
 *   assert.equal(await db.get('stock'), 4);
 * });
 */
export async function simulate<R>(options: SimulateOptions, fn: (simulation: Simulation) => R | PromiseLike<R>): Promise<SimulationReport<R>> {
  const { seed, nodes, replicationFactor, chaos, history, simulatedMsMax, stepsMax } = settingsOf(options);
  if (typeof fn !== 'function') throw new RangeError(`simulate: a function expected, not ${String(fn)}`);
  const random = new Random(`testing/${seed}`);
  const conditions = chaos === null ? goodDay : drawConditions(random.fork('conditions'), nodeIds(nodes));
  const world = new World({ seed: `testing/${seed}`, stepsMax, traceLength: 1_000, network: conditions.network, disk: conditions.disk });
  const story = new Story(world.trace);
  const timing = options.gathering === true ? {} : { gatherWindowMs: 0 };
  const healing = healingOf(options);
  const shape = { nodes, replicationFactor, partitions: 64, timing, healing, history, store: smallStore, ...loginBy(options), ...domainsOf(options, nodeIds(nodes)) };
  const distances = checkDistances(options.distances ?? [], nodeIds(nodes), [options.regions, options.zones]);
  const sim = new SimCluster(world, shape, { ...conditions, distances });
  const onNodeExit = world.onExit;
  world.onExit = (host, exit) => {
    if (sim.ids.includes(host.name)) onNodeExit(host, exit);
  };
  const driver = new Driver(world.scheduler);
  const cluster = new TestCluster(sim, driver, random);
  const fail = (what: string, cause?: unknown): never => {
    throw new SimulationFailed(what, { seed, simulatedMs: world.nowMs, story, cause });
  };

  /** Lets time pass until the condition holds. */
  async function pass(until: () => boolean, withinMs: number, otherwise: () => string): Promise<void> {
    const untilMs = world.nowMs + withinMs;
    const end = await world.run({ until: () => sim.failures.length > 0 || until(), untilMs }).catch((error: unknown) => {
      if (error instanceof StepBoundExceeded) return fail(`no end after ${stepsMax} steps, at ${Math.round(world.nowMs)} simulated ms: is there an endless loop? ${openOf(cluster)}`);
      throw error;
    });
    if (sim.failures.length > 0) fail(`${sim.failures.join('; ')}. ${notYours}`);
    if (end !== 'condition') fail(otherwise());
  }

  async function runFunction(): Promise<R> {
    let outcome: { readonly result: R } | { readonly thrown: unknown } | null = null;
    const simulation: Omit<Simulation, 'db'> = {
      cluster,
      sleep: (ms) => driver.sleep(ms),
      now: () => world.nowMs,
      date: () => new Date(epochMs + world.nowMs + cluster.skippedMs),
      random: random.fork('function'),
      log: (text) => world.trace.record('test', text),
    };
    const work = async (): Promise<R> => {
      const db = await cluster.connect({ connectTimeoutMs: 60_000 });
      if (sim.certificates !== null) await addUsers(db, options);
      story.clear(); // Of the start, if it went well, nobody wants to read.
      if (chaos !== null) cluster.chaos(chaos);
      return fn({ db, ...simulation });
    };
    driver.begin(work).then((result) => (outcome = { result }), (thrown: unknown) => (outcome = { thrown }));
    const settled = (): typeof outcome => outcome;
    await pass(() => settled() !== null, simulatedMsMax, () => `the function did not finish within ${simulatedMsMax} simulated ms. ${openOf(cluster)}`);
    const end = settled();
    if (end !== null && 'result' in end) return end.result;
    return fail(messageOf(end?.thrown), end?.thrown);
  }

  /** A node that was evacuated several times would stay out for up to a day. */
  async function endProbations(): Promise<void> {
    await driver.sleep(healthyAfterMs);
    if (!sim.roster.hasChanged) return;
    const operator = await cluster.connect({ connectTimeoutMs: 60_000 });
    await operator.maintenance({ nodes: sim.ids, forMs: 0 }, { timeoutMs: 60_000 });
  }

  async function comeToRest(): Promise<void> {
    let calm = false;
    let left: string | null = 'not all nodes are up';
    const unrest = (): string => `${settlingMsMax} ms after the last fault the cluster has not settled: ${left}. ${notYours}`;
    void driver.begin(() => (healing.replaceAfterMs === 0 ? cluster.calm() : cluster.calm().then(endProbations))).then(() => (calm = true));
    await pass(() => calm, settlingMsMax, unrest);
    // Clients that stay could begin something at any time, so some records would have to be kept. Killed rather than closed: what the function left under way
    // does not come back to it as a rejection that nobody waits for.
    for (const client of cluster.clients) world.host(client).crash('the function has ended');
    let looked = 0;
    const resting = (): boolean => {
      // A look costs more than an event.
      if (world.nowMs < looked + lookIntervalMs) return false;
      looked = world.nowMs;
      left = unhealed(sim);
      return left === null;
    };
    await pass(resting, settlingMsMax + (healing.replaceAfterMs === 0 ? 0 : returnMsMax), unrest);
  }

  const untilStarted = (): Promise<void> =>
    pass(() => sim.nodes.size === nodes && [...sim.nodes.values()].every((node) => node.isInSync), settlingMsMax, () => 'the nodes did not start');
  for (const node of sim.ids) {
    if (options.upgradedFrom !== undefined) sim.programs.exchange(node, options.upgradedFrom);
    sim.start(node);
  }
  await untilStarted();
  for (const node of options.upgradedFrom === undefined ? [] : sim.ids) {
    sim.programs.exchange(node, 'present');
    sim.stopNode(node, 0);
    await untilStarted();
  }
  const result = await runFunction();
  await comeToRest();
  driver.end();
  return { seed, result, simulatedMs: world.nowMs, steps: world.scheduler.steps, faults: cluster.faults, traceHash: world.traceHash() };
}

/**
 * Runs the function for the seeds 1 to `count`, or from another one on, one after another; resolves to what they gave. Rejects with the first
 * failure. With DTP_SEED in the environment only that seed is run.
 *
 * @example
 * await seeds(200, (seed) => simulate({ seed, chaos: true }, twoShopsSell));
 */
export async function seeds<R>(count: number, fn: (seed: number) => R | PromiseLike<R>, { from = 1 }: { from?: number | undefined } = {}): Promise<R[]> {
  const only = process.env['DTP_SEED'];
  if (only !== undefined && only !== '') {
    const seed = Number(only);
    if (!Number.isSafeInteger(seed)) throw new RangeError(`DTP_SEED: a whole number expected, not ${only}`);
    return [await fn(seed)];
  }
  const [first, total] = [whole('from', from, 0, Number.MAX_SAFE_INTEGER), whole('count', count, 1, 1e9)];
  const results: R[] = [];
  for (let seed = first; seed < first + total; seed++) results.push(await fn(seed));
  return results;
}

function loginBy({ roles, users }: SimulateOptions): { login?: 'required' } {
  return roles === undefined && users === undefined ? {} : { login: 'required' };
}

async function addUsers({ access }: Database, { roles = {}, users = {} }: SimulateOptions): Promise<void> {
  const patiently = { timeoutMs: 60_000 };
  for (const [name, rights] of Object.entries(roles)) await access.setRole(name, rights, patiently);
  for (const [name, own] of Object.entries(users)) await access.addUser(name, { roles: own, certificate: true }, patiently);
}

interface Settings {
  readonly seed: string | number;
  readonly nodes: number;
  readonly replicationFactor: number;
  readonly chaos: ChaosLevel | null;
  readonly history: HistorySettings;
  readonly simulatedMsMax: number;
  readonly stepsMax: number;
}

const optionNames: Record<Exclude<keyof SimulateOptions, 'upgradedFrom'>, true> = { seed: true, nodes: true, replicationFactor: true, regions: true, zones: true, machines: true, healing: true, distances: true, chaos: true, gathering: true, history: true, roles: true, users: true, simulatedMsMax: true, stepsMax: true };

function settingsOf(options: SimulateOptions): Settings {
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(optionNames, name) && name !== 'upgradedFrom');
  if (unknown !== undefined) throw new RangeError(`simulate: there is no option ${unknown}; there are ${Object.keys(optionNames).join(', ')}`);
  const { seed = 1, nodes: wanted, replicationFactor, chaos = false, simulatedMsMax, stepsMax } = options;
  const nodes = whole('nodes', wanted ?? 3, 1, 64);
  if (typeof chaos !== 'boolean' && !chaosLevels.includes(chaos)) throw new RangeError(`chaos: true, false or one of ${chaosLevels.join(', ')} expected, not ${String(chaos)}`);
  return {
    seed, nodes, history: historyOf(options),
    replicationFactor: whole('replicationFactor', replicationFactor ?? Math.min(3, nodes), 1, nodes),
    chaos: chaos === true ? 'normal' : chaos === false ? null : chaos,
    simulatedMsMax: whole('simulatedMsMax', simulatedMsMax ?? 3_600_000, 1, 1e12),
    stepsMax: whole('stepsMax', stepsMax ?? 2_000_000, 1, 1e12),
  };
}

function domainsOf({ regions, zones, machines }: SimulateOptions, ids: readonly string[]): Pick<SimulateOptions, 'regions' | 'zones' | 'machines'> {
  for (const [option, names] of Object.entries({ regions, zones, machines })) {
    const isByNode = typeof (names ?? {}) === 'object' && Object.keys(names ?? {}).every((id) => ids.includes(id));
    if (!isByNode) throw new RangeError(`${option}: an object with names for ${ids.join(', ')} expected, not ${JSON.stringify(names)}`);
  }
  const checked = checkConfig({ cluster: 'simulated', nodes: ids.map((id) => ({ id, url: urlOf(id), region: regions?.[id], zone: zones?.[id], machine: machines?.[id] })) });
  if ('config' in checked) return { regions, zones, machines };
  throw new RangeError(checked.faults.map(({ path, message }) => `${path}: ${message}`).join('; '));
}

function healingOf({ healing = false }: SimulateOptions): Healing {
  if (typeof healing !== 'boolean' && (typeof healing !== 'object' || healing === null)) {
    throw new RangeError(`healing: true, false or an object such as { replaceAfterMs: 5000 } expected, not ${String(healing)}`);
  }
  const { replaceAfterMs = healing === false ? 0 : 10_000, ...others } = typeof healing === 'object' ? healing : {};
  const checked = checkConfig({ cluster: 'simulated', nodes: [{ id: 'n1', url: urlOf('n1') }], healing: { replaceAfterMs, ...others } });
  if ('config' in checked) return checked.config.healing;
  throw new RangeError(checked.faults.map(({ path, message }) => `${path}: ${message}`).join('; '));
}

function historyOf({ history }: SimulateOptions): HistorySettings {
  const checked = checkConfig({ cluster: 'simulated', nodes: [{ id: 'n1', url: urlOf('n1') }], history });
  if ('config' in checked) return checked.config.history;
  throw new RangeError(checked.faults.map(({ path, message }) => `${path}: ${message}`).join('; '));
}

function whole(name: string, value: unknown, min: number, max: number): number {
  if (Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max) return value as number;
  throw new RangeError(`${name}: a whole number from ${min} to ${max} expected, not ${String(value)}`);
}

function openOf(cluster: TestCluster): string {
  const open = cluster.openCalls;
  return open.length === 0 ? 'No database call is pending: is the function waiting for real I/O or a real timer?' : `Open: ${open.slice(0, 5).join('; ')}${open.length > 5 ? ` and ${open.length - 5} more` : ''}.`;
}
