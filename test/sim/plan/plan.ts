/**
 * A run before it is made: everything that is decided in advance, as plain data. A seed stands for one plan; a plan can also be
 * written to a file, edited, and replayed. What it does not fix (how long each message takes, what each client does
 * next) is drawn during the run from streams that the seed names, each from its own, so that what is left out of a plan disturbs
 * the rest as little as can be.
 */
import { commitProtocols, type CommitProtocolName } from '../../../client/wire/messages/protocols.ts';
import { access } from '../../../node/testing/faults/access.ts';
import { faults } from '../../../node/testing/faults/registry.ts';
import type { Injection, Scene } from '../../../node/testing/faults/fault.ts';
import { losesNode, membership } from '../../../node/testing/faults/membership.ts';
import { moments } from '../../../node/testing/faults/moments.ts';
import { burst } from '../../../node/testing/faults/load.ts';
import { losses } from '../../../node/testing/faults/losses.ts';
import { rot } from '../../../node/testing/faults/rot.ts';
import { grayFailures } from '../../../node/testing/faults/sickness.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { keyWorkloads, layerWorkloads, rangeWorkloads, workloads } from '../workloads/registry.ts';
import { withAudit } from './audit.ts';
import { changesChance, drawBriskConditions, withChanges } from './changes.ts';
import { clientName, drawClients, type ClientPlan } from './clients.ts';
import { drawConditions, drawSites, longLatencyMs, slownessOf, withColdTables, type Conditions } from '../../../node/testing/plan/conditions.ts';
import { drawCrowds, type CrowdPlan } from './crowds.ts';
import { withEncryption } from './encryption.ts';
import { drawUnequalDistances, endorsedScale, withEndorsements } from './endorsed.ts';
import { drawKnobs, type KnobValues } from './knobs.ts';
import { drawSmallCluster, orderEntryChance, previousReleaseChance, tickIntervalMs, withFewCalls } from './order-entry.ts';
import { drawRepairFaults, levelFiveChance, withSpreadCalls, withTinySegments } from './families.ts';
import { drawHistory, drawReaders, type ReaderPlan } from './past.ts';
import { absenceFaults, durationWithHealingMs, selfHealingChance, withSelfHealing } from './self-healing.ts';
import { drawMixture, drawReleases, hasFirstRelease, type Mixture } from '../../../node/testing/plan/releases.ts';
import { drawShape, largeCluster, machineIds, type ClusterShape } from '../../../node/testing/plan/shape.ts';

export interface Plan {
  readonly seed: string;
  readonly workload: string;
  readonly shape: ClusterShape;
  readonly conditions: Conditions;
  /** What clients commit by. */
  readonly protocols: readonly CommitProtocolName[];
  readonly clients: readonly ClientPlan[];
  /** Mean pause of a further client, whose transactions touch no key of the workload; null: there is none. */
  readonly passerByPauseMs: number | null;
  readonly crowds: readonly CrowdPlan[];
  /** Without these, nothing is checked of instants. */
  readonly readers?: readonly ReaderPlan[];
  /** How long clients work and faults happen; less if all clients are done before. */
  readonly durationMs: number;
  readonly injections: readonly Injection[];
  /** The constants that differ from the shipped ones. A drawn plan has none if faults are named. */
  readonly knobs?: KnobValues;
}

/** What is told instead of drawn. */
export interface PlanOptions {
  readonly seed: string | number;
  readonly workload?: string | undefined;
  /** The classes of faults to have, all of them; without, each run draws its own. */
  readonly faults?: readonly string[] | undefined;
  /** What clients commit by. */
  readonly protocols?: readonly CommitProtocolName[] | undefined;
  /** Of which release nodes and clients are. */
  readonly releases?: Mixture | undefined;
  readonly nodes?: number | undefined;
  /** Whether nodes keep an audit log. By default some runs do, unless `faults` are named. */
  readonly audit?: boolean | undefined;
  /** Whether nodes encrypt their disks, which needs the present release. By default some runs do. */
  readonly encrypted?: boolean | undefined;
  /** Whether the cluster replaces absent members. By default some runs do, unless faults, releases or a size are named. */
  readonly heals?: boolean | undefined;
  /** A short run with three replicas, in which most commits are endorsed. */
  readonly endorsed?: boolean | undefined;
}

/** A run shall have a few injections of each class rather than a hail in which nothing is ever done. */
const injectionsMax = 200;
/** Whatever its length, a run has as many faults as one of the usual length. */
const durationMs = { least: 500, usual: 6_000, most: 8_000 } as const;
const durationWithChangesMs = { least: 2_000, most: 4_000 } as const;
/** Long enough for a lease to expire, and for another worker to finish the job. */
const durationWithLeasesMs = { least: 3_000, most: 6_000 } as const;
/** Of the runs in which nobody is of the first release. */
const rangeWorkloadChance = 0.3;
/** Of the runs for which no workload, fault or release is named. */
const loadsChance = 0.03;

/** A protocol that waits for its coordinator waits for ever if that has forgotten what it decided; these don't. */
export const enduring: readonly CommitProtocolName[] = ['dtp', '3pc'];
/** Faults by which a node forgets, or cannot tell the others what it has decided. */
export const forgetful: ReadonlySet<string> = new Set([...rot, ...losses, ...grayFailures].map((fault) => fault.name));

/** Why these don't go together; null: they do. */
export function clashOf(protocols: readonly CommitProtocolName[], classes: Iterable<string>): string | null {
  const [waiting, forgets] = [protocols.find((protocol) => !enduring.includes(protocol)), [...classes].find((name) => forgetful.has(name))];
  return waiting === undefined || forgets === undefined ? null : `${waiting} does not go with ${forgets}: its transactions would wait for ever for a coordinator that has forgotten them; take ${enduring.join(' or ')}`;
}

/** Throws RangeError with the valid ones for a workload or fault that there is not. Precondition: the protocols named bear the faults named. */
export function drawPlan(given: PlanOptions): Plan {
  if (given.endorsed === true && given.protocols === undefined) {
    // Encryption and the audit log cost time, and do not affect commits.
    return drawPlan({ ...given, protocols: ['dtp'], encrypted: given.encrypted ?? false, audit: given.audit ?? false });
  }
  if (given.workload === 'families' && given.audit === undefined) return drawPlan({ ...given, audit: false });
  const isOpen = given.workload === 'order-entry' && (given.nodes ?? given.heals ?? given.faults) === undefined;
  const nodes = isOpen ? drawSmallCluster(new Random(String(given.seed)).fork('small cluster')) : undefined;
  if (nodes !== undefined) return drawPlan({ ...given, nodes });
  const isDrawn = (given.releases ?? given.nodes ?? given.endorsed) === undefined && new Random(String(given.seed)).fork('heals').chance(selfHealingChance);
  const options = { ...given, heals: given.heals ?? given.faults?.some((name) => absenceFaults.includes(name)) ?? isDrawn };
  const plan = withEncryption(drawUnaudited(options.encrypted === true ? { ...options, releases: 'present' } : options), options.encrypted);
  const knobs = options.faults === undefined ? drawKnobs(new Random(plan.seed).fork('knobs')) : {};
  return withAudit({ ...plan, knobs }, options.audit ?? (options.faults === undefined ? undefined : false));
}

function drawUnaudited(options: PlanOptions): Plan {
  const isOrdinary = [options.workload, options.faults, options.releases].every((option) => option === undefined);
  const isOfLoads = isOrdinary && new Random(String(options.seed)).fork('bulk load').chance(loadsChance);
  if (isOfLoads) return drawPlan({ ...options, workload: 'loads' });
  const isOfOrders = isOrdinary && options.endorsed !== true && new Random(String(options.seed)).fork('orders').chance(orderEntryChance);
  if (isOfOrders || options.workload === 'order-entry') return drawForOrders(options);
  if (options.workload === 'families') return drawForFamilies(options);
  const needsRanges = Object.hasOwn({ ...rangeWorkloads, ...layerWorkloads }, options.workload ?? '');
  const plan = drawForKeys(needsRanges ? { ...options, releases: 'present' } : options);
  const { seed, shape, durationMs: lengthMs } = plan;
  const random = new Random(seed).fork('past');
  const isOfRanges = options.workload === undefined && !hasFirstRelease(shape.releases) && random.chance(rangeWorkloadChance);
  const workload = isOfRanges ? random.pick(Object.keys(rangeWorkloads)) : plan.workload;
  const history = drawHistory(random.fork('history'), plan.conditions, workload);
  // Other clients' keys would keep the cluster from ever being empty.
  if (workload === 'loads') {
    const injections = plan.injections.filter(({ fault }) => fault !== burst.name);
    return { ...plan, shape: { ...shape, history }, passerByPauseMs: null, crowds: [], injections };
  }
  return { ...plan, workload, shape: { ...shape, history }, readers: drawReaders(random.fork('readers'), lengthMs) };
}

function drawForFamilies(options: PlanOptions): Plan {
  const random = new Random(String(options.seed)).fork('families');
  const classes = options.faults ?? drawRepairFaults(random.fork('faults'));
  const heals = classes.some((name) => absenceFaults.includes(name));
  const mayMix = !heals && !classes.includes(access.name);
  const releases = options.releases ?? (mayMix && random.chance(levelFiveChance) ? 'previous' : 'present');
  const nodes = options.nodes ?? (heals || random.chance(0.1) ? 4 : 3);
  // The settings of endorsed runs make it small and short.
  const plan = drawForKeys({ ...options, faults: classes, releases, heals, nodes, endorsed: true });
  const history = drawHistory(random.fork('history'), plan.conditions, plan.workload);
  const shape = { ...withTinySegments(random, plan.shape), history };
  const readers = drawReaders(random.fork('readers'), 3 * plan.durationMs);
  return { ...plan, shape, clients: withSpreadCalls(plan.clients, plan.durationMs), passerByPauseMs: null, crowds: [], readers };
}

function drawForOrders(options: PlanOptions): Plan {
  const random = new Random(String(options.seed)).fork('order entry');
  const mayMix = options.heals !== true && options.faults?.includes(access.name) !== true;
  const releases = options.releases ?? (mayMix && random.chance(previousReleaseChance) ? 'previous' : 'present');
  const plan = drawForKeys({ ...options, workload: 'order-entry', releases });
  const timing = { ...plan.shape.timing, tickIntervalMs };
  const shape = { ...plan.shape, timing, history: drawHistory(random.fork('history'), plan.conditions, plan.workload) };
  return { ...plan, shape, clients: withFewCalls(plan.clients), passerByPauseMs: null, crowds: [], readers: [] };
}

/** All but what is about ranges and the past. */
function drawForKeys({ seed, workload, faults: classes, protocols: named, releases, nodes, heals = false, endorsed = false }: PlanOptions): Plan {
  const random = new Random(String(seed));
  const name = workload ?? random.fork('workload').pick(Object.keys(keyWorkloads));
  if (!Object.hasOwn(workloads, name)) throw new RangeError(`unknown workload ${name}; there are ${Object.keys(workloads).join(', ')}`);
  const ofReleases = random.fork('releases');
  const mixture = releases ?? (heals || classes?.includes(access.name) === true ? 'present' : drawMixture(ofReleases));
  const ofChanges = random.fork('changes');
  const hasChanges = classes?.includes(membership.name) ?? ofChanges.fork('at all').chance(changesChance);
  const isLarge = random.fork('large').chance(largeCluster.chance);
  const unadapted = drawShape(random.fork('shape'), nodes ?? (isLarge ? largeCluster.nodes : undefined));
  const plain = endorsed ? withEndorsements(random.fork('endorsed'), unadapted, nodes) : unadapted;
  const isCostly = name === 'order-entry';
  const scale = endorsed ? endorsedScale : 1;
  const founded = heals ? withSelfHealing(random.fork('self-healing'), plain, nodes) : plain;
  const drawn = hasChanges ? withChanges(ofChanges, founded) : founded;
  const conditions = withColdTables({
    ...(hasChanges || heals || endorsed || isCostly ? drawBriskConditions : drawConditions)(random.fork('conditions'), machineIds(drawn)),
    ...(endorsed && { distances: drawUnequalDistances(random.fork('distances'), machineIds(drawn)) }),
    ...drawSites(random.fork('sites'), machineIds(drawn)),
  }, random.fork('cold tables'));
  const shape = { ...withPatience(drawn, conditions), releases: drawReleases(ofReleases, drawn.nodes, mixture), ...(mixture === 'present' && drawRegions(random.fork('regions'), drawn)) };
  const usual = Object.hasOwn(layerWorkloads, name) && name !== 'loads' ? durationWithLeasesMs : durationMs;
  const { least, most } = heals ? durationWithHealingMs : hasChanges || isCostly ? durationWithChangesMs : usual;
  const lengthMs = Math.round(scale * (heals || endorsed || isCostly ? Math.sqrt(slownessOf(conditions)) : slownessOf(conditions)) * least * (most / least) ** random.fork('duration').float());
  const clients = drawClients(random.fork('clients'), shape, lengthMs, scale);
  const scene = {
    nodes: machineIds(shape), hasChanges, heals, knowsLogins: mixture === 'present',
    dispensable: drawDispensable(random.fork('dispensable'), shape),
    clients: clients.map(({ number }) => clientName(number)), moments: drawMoments(random.fork('moments')),
    exchanged: shape.releases.exchanged, hasLine: shape.releases.nodes.some((release) => release !== 'first'),
  };
  const injections = drawInjections(random.fork('faults'), scene, lengthMs, classes, named?.every((protocol) => enduring.includes(protocol)) ?? true);
  if (injections.some(({ fault }) => fault === access.name)) Object.assign(shape, { login: 'required' });
  // Damage that nobody reads is to be found all the same before the end, or seen to be none; elsewhere a scrub must find nothing.
  const isScrubbed = random.fork('scrub').chance(0.2) || injections.some(({ fault }) => fault.startsWith('rot'));
  const protocols = named ?? drawProtocols(random.fork('protocols'), injections.some((each) => forgetful.has(each.fault) || losesNode(each)) ? enduring : commitProtocols);
  // Runs with changes are longer and have more nodes, and are to cost no more.
  const leisure = slownessOf(conditions) * (heals ? 10 : hasChanges ? 3 : 1);
  const passerBy = random.fork('passer-by');
  const passerByPauseMs = passerBy.chance(0.5) || endorsed ? Math.ceil(passerBy.pick([5, 20]) * leisure) : null;
  return { seed: String(seed), workload: name, shape: isScrubbed ? { ...shape, healing: { ...shape.healing, scrubIntervalMs: 5_000 } } : shape, conditions, protocols, clients, passerByPauseMs, crowds: drawCrowds(random.fork('crowds'), shape.nodes > shape.replicationFactor, leisure, protocols), durationMs: lengthMs, injections };
}

/** Nobody configures timeouts that a healthy network of theirs does not keep: with them hardly anything is ever done, and nothing is tested. */
function withPatience(shape: ClusterShape, conditions: Conditions): ClusterShape {
  const { heartbeatIntervalMs = 0, recoveryDelayMs = 0, prepareTimeoutMs = 0 } = shape.timing;
  const latencyMs = longLatencyMs(conditions);
  const heartbeatMs = Math.max(heartbeatIntervalMs, Math.ceil(latencyMs / 3));
  return {
    ...shape,
    timing: { ...shape.timing, heartbeatIntervalMs: heartbeatMs, recoveryDelayMs: Math.max(recoveryDelayMs, 3 * heartbeatMs), prepareTimeoutMs: Math.max(prepareTimeoutMs, Math.ceil(2 * latencyMs)) },
  };
}

/** Regions of equal size keep the chain, and random ones mostly need the ring. */
function drawRegions(random: Random, shape: ClusterShape): Pick<ClusterShape, 'regions' | 'zones'> {
  if (!random.chance(0.25)) return {};
  const names = ['eu', 'us', 'asia', 'africa'].slice(0, random.pick([2, 3, 3, 4]));
  const isEven = random.chance(0.5);
  const ids = machineIds(shape).slice(0, shape.nodes).filter(() => isEven || random.chance(0.9));
  return {
    regions: Object.fromEntries(ids.map((id, at) => [id, isEven ? names[at % names.length] as string : random.pick(names)])),
    ...(random.chance(0.5) && { zones: Object.fromEntries(ids.map((id) => [id, random.pick(['a', 'b'])])) }),
  };
}

/** All of them together leave each group its majority, wherever its replicas are. */
function drawDispensable(random: Random, shape: ClusterShape): string[] {
  const replicas = shape.changes?.replicasMin ?? shape.replicationFactor;
  // Later spares seldom join.
  return random.shuffled(machineIds(shape).slice(0, shape.nodes + 1)).slice(0, Math.floor((replicas - 1) / 2)).sort();
}

/** One alone, or all beside one another: a mistake in one is seldom met among all. DTP, which others are measured by, is tried most. */
function drawProtocols(random: Random, all: readonly CommitProtocolName[]): readonly CommitProtocolName[] {
  return random.pick([['dtp'], ['dtp'], [random.pick(all)], all, all]);
}

/** A few of them, that they may meet: a cut at an accept, and then a crash at a decide. */
function drawMoments(random: Random): string[] {
  return random.shuffled(moments).slice(0, random.pick([2, 4, moments.length]));
}

/**
 * Swarm testing (Groce et al. 2012): a run has some of the classes, not all. One with few kinds of fault reaches states that
 * one with all of them at once never does.
 */
function drawInjections(random: Random, scene: Scene, lengthMs: number, wanted: readonly string[] | undefined, mayForget: boolean): Injection[] {
  const unknown = wanted?.find((name) => !faults.has(name));
  if (unknown !== undefined) throw new RangeError(`unknown fault ${unknown}; there are ${[...faults.keys()].join(', ')}`);
  const share = random.pick([0, 0.1, 0.1, 0.15, 0.2, 0.2, 0.3, 0.4]);
  const meanLastsMs = lengthMs * random.pick([0.02, 0.1, 0.3]);
  const injections: Injection[] = [];
  for (const fault of faults.values()) {
    if (!mayForget && forgetful.has(fault.name)) continue;
    const own = random.fork(fault.name);
    // The scene says whether members change.
    const chance = grayFailures.includes(fault) ? 0.9 : absenceFaults.includes(fault.name) ? 0.5 : share * (fault.weight?.(scene) ?? 1);
    if (fault !== membership && !(wanted?.includes(fault.name) ?? own.chance(chance))) continue;
    const everyMs = own.between(...fault.everyMs) * (lengthMs / durationMs.usual);
    for (let atMs = own.exponential(everyMs); atMs < lengthMs; atMs += own.exponential(everyMs)) {
      const particulars = fault.draw(own, scene);
      if (particulars === null) break;
      injections.push({ atMs: Math.round(atMs), fault: fault.name, on: [], against: [], amount: 0, moment: '', ...particulars, lastsMs: Math.round(own.exponential(meanLastsMs)) });
    }
  }
  return injections.filter((each) => mayForget || !losesNode(each)).sort((a, b) => a.atMs - b.atMs).slice(0, injectionsMax);
}
