/** One run: builds the cluster of a plan, lets its clients and its faults meet, heals everything, and judges. */
import { DtpError } from '../../client/wire/errors.ts';
import type { FullView } from '../../client/wire/placement/full-view.ts';
import { probation } from '../../node/healing/absences.ts';
import { withheldIn } from '../../node/healing/compromises.ts';
import { Tenants } from './access/tenants.ts';
import { Auditor } from './audit/auditor.ts';
import type { Outcome } from '../../node/testing/checker/history.ts';
import { CallDemands } from './call-demands.ts';
import { Chronicle } from './chronicle.ts';
import { undisturbedMs, type Client } from '../../node/testing/client.ts';
import { SimCluster, type MakeNode } from '../../node/testing/cluster.ts';
import { differencesOnDisk, unfinishedCall, unfinishedChange, unhealed } from '../../node/testing/healing.ts';
import { BatchesStayWhole } from '../../node/testing/monitor/rules/batches.ts';
import { EndorsementsAreValid } from '../../node/testing/monitor/rules/endorsements.ts';
import { unreplicated } from '../../node/testing/replication.ts';
import { Nemesis } from './nemesis.ts';
import { operate } from './operator.ts';
import { clientName, type ClientPlan } from './plan/clients.ts';
import { crowdName } from './plan/crowds.ts';
import { withKnobs } from './plan/knobs.ts';
import { drawPlan, type Plan, type PlanOptions } from './plan/plan.ts';
import { hasOnlyChanges, hasOnlyStops } from './plan/stops.ts';
import { checkSurvival } from './survival.ts';
import { RateProbe } from './rate-probe.ts';
import { Random } from '../../node/testing/world/random.ts';
import { StepBoundExceeded } from '../../node/testing/world/scheduler.ts';
import { printBytes } from './story/print.ts';
import { World } from '../../node/testing/world/world.ts';
import { useAfterwards } from './workloads/afterwards.ts';
import { crowd } from './workloads/crowds.ts';
import { passerBy } from './workloads/passers-by.ts';
import { readAfterwards, readers } from './workloads/readers.ts';
import type { Workload } from './workloads/workload.ts';
import { workloads } from './workloads/registry.ts';

/** How a run is made and watched, and for how long; none of it changes what happens until it ends. */
export interface Watching {
  /** Keeps the whole trace with every detail, for telling the story; otherwise its end, for reporting a livelock. */
  readonly traced?: boolean;
  /** For planting a mistake in a node. */
  readonly makeNode?: MakeNode;
  /** Judges the history as soon as the clients are done, without healing the cluster. */
  readonly brief?: boolean;
  /** More events than this count as a livelock. */
  readonly stepsMax?: number;
}

export type RunOptions = PlanOptions & Watching;

export interface Report {
  readonly seed: string;
  readonly workload: string;
  readonly plan: Plan;
  /** What is wrong, in words, each of which begins with the name of its kind; none: the run is good. */
  readonly failures: readonly string[];
  /** Answers of the database that the verdict rests on. */
  readonly observations: number;
  /** Operations that each client of the plan began. */
  readonly operations: Readonly<Record<number, number>>;
  /** How those ended; the rest was cut off by the death of its client. */
  readonly outcomes: Readonly<Record<Outcome, number>>;
  /** How often each class of faults happened. */
  readonly injected: Readonly<Record<string, number>>;
  readonly endorsedCommits: number;
  readonly batchesAcrossGroups: number;
  readonly virtualMs: number;
  /** Nodes that were given an empty disk, as theirs had changed. */
  readonly replaced: readonly string[];
  /** The nodes that refilled themselves, once for each time. */
  readonly refilled: readonly string[];
  /** From the end of the faults until all was well; null if it was not. */
  readonly healedMs: number | null;
  readonly steps: number;
  /** Equal for runs that were the same to the last byte. */
  readonly traceHash: string;
  /** The last lines of the trace. */
  readonly story: (lines?: number) => string;
}

const startMsMax = 10 * undisturbedMs;
/** After the faults, clients give up what they wait for within their timeout. */
const farewellMsMax = 2 * undisturbedMs;
/** After the faults, how long healing may take: some recoveries with pauses between ballots, and a few exchanges. */
const healingMsMax = 120_000;
/** Events of one run; the longest that ends takes less than a tenth of them. */
const stepsMaxDefault = 5_000_000;
const lookMs = 50;
const retentionMsMin = 10_000;
const verificationsMax = 20;
const verificationPauseMs = 2_000;
const differencesMax = 10;

/** Runs a seed: one plan, drawn from it. Throws RangeError for a workload or fault that there is not. */
export function runSeed({ traced, makeNode, ...options }: RunOptions): Promise<Report> {
  return runPlan(drawPlan(options), { ...(traced !== undefined && { traced }), ...(makeNode !== undefined && { makeNode }) });
}

/** Runs a plan as it is. */
export function runPlan(plan: Plan, watching: Watching = {}): Promise<Report> {
  return withKnobs(plan.knobs ?? {}, async () => {
    const run = new Run(plan, watching);
    await run.make(watching.brief ?? false);
    return run.report();
  });
}

class Run {
  readonly #plan: Plan;
  readonly #random: Random;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #nemesis: Nemesis;
  readonly #chronicle: Chronicle;
  readonly #rate: RateProbe;
  readonly #workload: Workload;
  readonly #tenants: Tenants | null;
  readonly #auditor: Auditor | null;
  readonly #operations: Record<number, number> = {};
  readonly #failures: string[] = [];
  /** When the faults end, if the clients have not ended before. */
  #endMs = 0;
  #healedMs: number | null = null;
  #observations = 0;

  constructor(plan: Plan, { traced = false, makeNode, stepsMax = stepsMaxDefault }: Watching) {
    const { seed, shape, conditions, injections, workload } = plan;
    this.#plan = plan;
    this.#random = new Random(seed);
    this.#world = new World({ seed, network: conditions.network, disk: conditions.disk, stepsMax, turnsPerMacrotask: this.#random.fork('macrotasks').chance(0.1) ? 1 : 500, traceLength: traced ? 1_000_000 : 300, verbose: traced, print: printBytes });
    this.#cluster = new SimCluster(this.#world, shape, conditions, makeNode);
    this.#cluster.onlyStops = hasOnlyStops(plan);
    this.#nemesis = new Nemesis(this.#cluster, injections);
    this.#rate = new RateProbe(plan, () => this.#world.nowMs, () => this.#cluster.roster.view.replicationFactor);
    this.#chronicle = new Chronicle(this.#world, plan);
    if (plan.readers !== undefined) this.#chronicle.open(this.#cluster.rules);
    // Only an administrator may load a cluster.
    const clients = workload === 'loads' ? [] : plan.clients.map(({ number }) => clientName(number));
    this.#tenants = shape.login === undefined ? null : new Tenants(this.#cluster, this.#random.fork('tenants'), clients);
    this.#auditor = shape.audit === undefined ? null : new Auditor(this.#cluster, injections);
    const make = workloads[workload];
    if (make === undefined) throw new RangeError(`unknown workload ${workload}; there are ${Object.keys(workloads).join(', ')}`);
    this.#workload = make(this.#random.fork('choices'), () => this.#world.nowMs, this.#chronicle);
  }

  async make(brief: boolean): Promise<void> {
    try {
      await this.#setUp();
      await this.#disturb();
      const faultsEndedAtMs = this.#world.nowMs;
      if (!this.#needsEmptyCluster) this.#demandRate();
      await this.#until(() => this.#cluster.clientsDone, farewellMsMax, () => 'clients-stuck: clients come to no end');
      if (!brief) {
        await this.#heal(faultsEndedAtMs);
        await this.#compareDisks();
      }
      this.#judge(this.#chronicle);
    } catch (error) {
      if (!(error instanceof AlreadyFailed)) this.#failures.push(inWords(error));
    }
    this.#judge(this.#workload);
  }

  report(): Report {
    const { seed, workload } = this.#plan;
    return {
      seed, workload, plan: this.#plan, failures: [...this.#cluster.failures, ...this.#failures], observations: this.#observations, operations: this.#operations, outcomes: this.#cluster.outcomes,
      batchesAcrossGroups: this.#cluster.rules.find((rule) => rule instanceof BatchesStayWhole)?.acrossGroups.size ?? 0,
      endorsedCommits: this.#cluster.rules.find((rule) => rule instanceof EndorsementsAreValid)?.commits ?? 0,
      refilled: this.#cluster.refills.refilled,
      injected: this.#nemesis.injected, replaced: [...this.#cluster.replaced], virtualMs: this.#world.nowMs, healedMs: this.#healedMs, steps: this.#world.scheduler.steps, traceHash: this.#world.traceHash(),
      story: (lines) => this.#world.story(lines),
    };
  }

  async #setUp(): Promise<void> {
    for (const id of this.#cluster.ids) this.#cluster.start(id);
    this.#cluster.addClient('setup', { random: this.#random.fork('setup'), hasty: false }, (client) => this.#begin(client));
    await this.#until(() => this.#cluster.clientsDone, startMsMax, () => 'no-start: the first writes come to no end');
  }

  /** The first writes are blind and nobody is there yet, so they may be made again: on the slowest networks most attempts come too late. */
  async #begin(client: Client): Promise<void> {
    for (;;) {
      try {
        if (this.#tenants !== null) await this.#tenants.setUp(client);
        await this.#workload.setUp(client);
        return this.#needsEmptyCluster ? undefined : await this.#rate.measure(client);
      } catch (error) {
        if (!(error instanceof DtpError)) throw error;
      }
    }
  }

  async #disturb(): Promise<void> {
    this.#nemesis.start();
    this.#endMs = this.#world.nowMs + this.#plan.durationMs;
    const forgetsOutcomes = this.#cluster.config.timing.outcomeRetentionMs < retentionMsMin;
    const demands = hasOnlyChanges(this.#plan) ? new CallDemands(() => this.#world.nowMs, forgetsOutcomes, this.#rate.usualMs) : undefined;
    for (const client of this.#plan.clients) {
      for (const node of client.turnedAwayBy) this.#world.network.refuse(node, clientName(client.number));
      this.#cluster.addClient(clientName(client.number), { random: this.#random.fork(clientName(client.number)), hasty: true, protocols: this.#plan.protocols, routing: client.routing, cacheBytes: client.cacheBytes, demands }, (context) => this.#work(client, context));
    }
    const { durationMs, passerByPauseMs, protocols, crowds, shape } = this.#plan;
    if (passerByPauseMs !== null) {
      this.#cluster.addClient('passer-by', { random: this.#random.fork('passer-by'), hasty: true, protocols }, (client) => this.#accompany(client, passerByPauseMs, passerBy(client)));
    }
    const { raiseEveryMs = null } = shape.releases ?? {};
    if (raiseEveryMs !== null) {
      const options = { random: this.#random.fork('operator'), hasty: false, release: 'present' } as const;
      this.#cluster.addClient('operator', options, (client) => this.#accompany(client, raiseEveryMs, () => client.raiseLevel()));
    }
    const tenants = this.#tenants;
    if (tenants !== null) {
      tenants.start(durationMs);
      const options = { random: this.#random.fork('administrator'), hasty: false };
      this.#cluster.addClient('administrator', options, (client) => this.#accompany(client, lookMs, () => tenants.administer(client)));
    }
    const auditor = this.#auditor;
    if (auditor !== null) {
      const options = { random: this.#random.fork('auditor'), hasty: false, release: 'present' } as const;
      this.#cluster.addClient('auditor', options, (client) => this.#accompany(client, durationMs / 3, () => auditor.look(client)));
    }
    const { changes } = shape;
    for (let number = 1; changes !== undefined && number <= changes.operators; number++) {
      const name = `operator${number}`;
      const options = { random: this.#random.fork(name), hasty: false, release: 'present' } as const;
      this.#cluster.addClient(name, options, (client) => this.#accompany(client, lookMs, () => operate(this.#cluster, changes, client)));
    }
    for (const { number, size, pauseMs, protocol, routing } of crowds) {
      const name = crowdName(number);
      this.#cluster.addClient(name, { random: this.#random.fork(name), hasty: true, protocols: [protocol], routing }, (client) => this.#accompany(client, pauseMs, crowd(client, size, pauseMs)));
    }
    for (const { role, pauseMs } of this.#plan.readers ?? []) {
      const options = { random: this.#random.fork(role), hasty: true, protocols, release: 'present' } as const;
      this.#cluster.addClient(role, options, (client) => this.#accompany(client, pauseMs, readers[role](client, this.#chronicle)));
    }
    await this.#until(() => this.#cluster.clientsDone || this.#world.nowMs >= this.#endMs, durationMs, () => '');
    this.#nemesis.stop();
    this.#cluster.over = true;
    // Sick machines and broken links may have taken majorities, without which the clients cannot finish.
    if (this.#cluster.lastingFaults.count > 0) await this.#healWithoutLost();
  }

  get #needsEmptyCluster(): boolean {
    return this.#plan.workload === 'loads';
  }

  #demandRate(): void {
    this.#cluster.addClient('rate-probe', { random: this.#random.fork('rate probe'), hasty: false, outlastsFaults: true }, async (client) => {
      const failure = await this.#rate.awaitReturn(client, this.#world.network.transmissionsLeftMs);
      if (failure !== null) this.#failures.push(failure);
    });
  }

  async #work({ number, operations, pauseMs, burst, abreast }: ClientPlan, client: Client): Promise<void> {
    const counts = this.#operations;
    counts[number] ??= 0;
    while (!client.over() && counts[number] < operations) {
      const begun = Math.min(abreast, operations - counts[number]);
      counts[number] += begun;
      await Promise.all(Array.from({ length: begun }, () => this.#workload.act(client)));
      const pause = client.random.exponential(client.random.chance(1 / burst) ? pauseMs * burst * begun : 1);
      // Nobody sleeps past the end: a client that is not done then counts as stuck.
      await client.sleep(Math.max(0, Math.min(pause, this.#endMs - this.#world.nowMs)));
    }
    await this.#workload.linger?.(client);
  }

  /** Does something now and then while the clients of the workload are at work. */
  async #accompany(client: Client, pauseMs: number, act: () => Promise<void>): Promise<void> {
    while (!client.over() && this.#plan.clients.some(({ number }) => this.#cluster.isWorking(clientName(number)))) {
      await act();
      await client.sleep(Math.max(0, Math.min(client.random.exponential(pauseMs), this.#endMs - this.#world.nowMs)));
    }
  }

  /** The cluster must first heal without its lost and sick machines, and then take them back. An unfinished bulk load forbids all moves. */
  async #healWithoutLost(): Promise<void> {
    const cluster = this.#cluster;
    if (cluster.roster.switchedOff.size + cluster.lastingFaults.count === 0) return;
    const isLoading = (): boolean => [...cluster.nodes.values()].some(({ status }) => status['loading'] !== null);
    await this.#until(() => unreplicated(cluster) === null || isLoading(), healingMsMax, () => `not-replicated: ${unreplicated(cluster)}`);
    if (!this.#needsEmptyCluster) {
      const options = { random: this.#random.fork('survivor'), hasty: false, outlastsFaults: true };
      cluster.addClient('survivor', options, async (client) => {
        if (await checkSurvival(cluster, client) > 0) this.#nemesis.injected['promised-failure'] = 1;
      });
      await this.#until(() => !cluster.isWorking('survivor'), 2 * farewellMsMax, () => 'not-survived: calls come to no end');
    }
    cluster.lastingFaults.endAll();
    for (const id of cluster.roster.switchedOff) cluster.switchOn(id);
  }

  /**
   * On a lossy network an operator's change can end with stand-ins, even with the default waits. Their partitions return in
   * rounds, each after a wait of at least a minute. So every round that leaves fewer of them gets more time.
   */
  async #awaitHealing(): Promise<void> {
    const cluster = this.#cluster;
    const { sizes, healing } = this.#plan.shape;
    // With one row per response, a copy needs a round trip for each row of the history.
    const copyingMs = sizes?.rowsPerAnswer === 1 ? 2 * healingMsMax : healingMsMax;
    const hasShortWaits = healing?.probationMsMax !== undefined;
    let fewest = Infinity;
    let msMax = copyingMs;
    const isHealed = (): boolean => unhealed(cluster) === null;
    const hasEndedRound = (): boolean => {
      const { view } = cluster.roster;
      return !hasShortWaits && view.change === null && view.home !== undefined && withheldCount(view) < fewest;
    };
    for (;;) {
      const since = fewest === Infinity ? 'the faults' : 'the last progress';
      await this.#until(() => isHealed() || hasEndedRound(), msMax, () => `not-healed: ${msMax} ms after ${since}, ${unhealed(cluster)}`);
      if (isHealed()) return;
      fewest = withheldCount(cluster.roster.view);
      msMax = probation.firstMsMax + copyingMs;
    }
  }

  async #heal(fromMs: number): Promise<void> {
    await this.#healWithoutLost();
    if (this.#workload.settle !== undefined) {
      this.#cluster.over = false;
      const options = { random: this.#random.fork('settler'), hasty: false };
      this.#cluster.addClient('settler', options, async (client) => this.#workload.settle?.(client));
      await this.#until(() => this.#cluster.clientsDone, healingMsMax, () => 'not-settled: unfinished work comes to no end');
    }
    await this.#awaitHealing();
    this.#healedMs = this.#world.nowMs - fromMs;
    this.#cluster.over = false;
    this.#cluster.addClient('reader', { random: this.#random.fork('reader'), hasty: false }, async (client) => {
      await this.#workload.finish(client);
      if (this.#plan.readers !== undefined) await readAfterwards(client, this.#chronicle);
      // Some networks lose connections without any fault: whoever changes something has to be able to ask what became of it.
      if (this.#cluster.config.timing.outcomeRetentionMs >= retentionMsMin) await useAfterwards(client);
      await this.#verify(client);
    });
    await this.#until(() => this.#cluster.clientsDone, farewellMsMax, () => 'reads-stuck: the last reads come to no end');
    const auditor = this.#auditor;
    if (auditor === null) return;
    this.#tenants?.stop();
    const options = { random: this.#random.fork('last auditor'), hasty: false, release: 'present' } as const;
    this.#cluster.addClient('last-auditor', options, (client) => auditor.finish(client));
    await this.#until(() => this.#cluster.clientsDone, healingMsMax, () => 'audit-stuck: the audit log cannot be read to its end');
  }

  /** What an operator does in the end. Damage that nobody has read so far is found now, and mended. */
  async #verify({ db, sleep }: Client): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const { identical, nodes, divergent } = await db.verify();
      if (identical) return;
      if (attempt === verificationsMax) throw new Failure(`not-identical: verification still finds ${JSON.stringify({ nodes, divergent }).slice(0, 1_000)}`);
      try {
        await db.heal();
      } catch (error) {
        // Some networks are silent for a moment without any fault, and one node may be all there are.
        if (!(error instanceof DtpError)) throw error;
      }
      await sleep(verificationPauseMs);
    }
  }

  async #compareDisks(): Promise<void> {
    // A change of the view may have begun during the last reads, and its first writes would reach only the nodes that stop last.
    const change = (): string | null =>
      (this.#cluster.roster.hasChanged ? unfinishedChange(this.#cluster) : null) ?? unfinishedCall(this.#cluster);
    await this.#until(() => change() === null, healingMsMax, () => `not-healed: after the last reads, ${change()}`);
    this.#cluster.stop();
    await this.#until(() => this.#cluster.ids.every((id) => !this.#cluster.isRunning(id)), farewellMsMax, () => 'no-stop: a node does not stop when it is asked to');
    this.#failures.push(...differencesOnDisk(this.#cluster).slice(0, differencesMax));
  }

  #judge(checker: Pick<Workload, 'check'>): void {
    try {
      const { failures, observations } = checker.check();
      this.#failures.push(...failures);
      this.#observations += observations;
    } catch (error) {
      this.#failures.push(inWords(error));
    }
  }

  /** Lets time pass until the condition holds, and looks now and then, as some conditions cost more than an event. */
  async #until(condition: () => boolean, withinMs: number, otherwise: () => string): Promise<void> {
    const untilMs = this.#world.nowMs + withinMs;
    while (!condition()) {
      if (this.#cluster.failures.length > 0) throw new AlreadyFailed();
      if (this.#world.nowMs >= untilMs) throw new Failure(otherwise());
      this.#cluster.roster.endStranded();
      await this.#world.runFor(Math.min(lookMs, untilMs - this.#world.nowMs));
    }
  }
}

const withheldCount = (view: FullView): number => [...withheldIn(view).values()].flat().length;

/** The run need not go on: why is known already. */
class AlreadyFailed {}

/** The cluster did not do what it must; the message begins with the name of what. */
class Failure extends Error {}

function inWords(error: unknown): string {
  if (error instanceof Failure) return error.message;
  if (error instanceof StepBoundExceeded) return `livelock: ${error.message}`;
  return `exception: ${error instanceof Error ? error.stack : String(error)}`;
}
