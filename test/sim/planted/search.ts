/**
 * Searches for runs that catch planted bugs. The bug that has cost the least so far gets the next attempt, so easy bugs are caught
 * first and a time limit is spent evenly.
 */
import { getOrAdd } from '../../../node/testing/monitor/get-or-add.ts';
import { costOf } from '../covering.ts';
import type { PlantedBug } from './bug.ts';
import { catalogue } from './catalogue.ts';
import { planOf, type HuntRun } from './hunt-run.ts';
import { bestRuns, keyOf, type KnownRun } from './known-runs.ts';
import { Runner } from './runner.ts';
import type { Tree } from './tree.ts';

export interface Search {
  readonly bugs: readonly PlantedBug[];
  /** Whether the search starts from the cache. */
  readonly usesCache: boolean;
  /** The first new seed or variant. */
  readonly from: number;
  /** Attempts per bug, in addition to its cached run. */
  readonly seeds: number;
  /** Processor time for all runs together. */
  readonly seconds: number;
  /** Overrides each bug's own fault classes. */
  readonly faults?: readonly string[] | undefined;
  readonly jobs: number;
}

export interface Hunt {
  readonly bug: PlantedBug;
  /** The keys of the runs that were tried. */
  readonly tried: Set<string>;
  seconds: number;
  caught: { readonly run: HuntRun; readonly symptom: string } | null;
}

export interface Listener {
  caught(hunt: Hunt): void;
  /** The run found a real bug, so it says nothing about the planted one. */
  failsWithoutBug(run: HuntRun, symptom: string): void;
}

/** Also the limit for a trial. */
const seedsPerScenario = 20;

/**
 * After the bug's scenario, alternates between runs that caught related bugs, variants of the cached run, and new plans.
 * Returns null when the bug's attempts are used up.
 */
function nextRun({ bug, tried }: Hunt, search: Search, known: ReadonlyMap<string, KnownRun>): HuntRun | null {
  const { trial, script, scenario, releases, workload, needsHealing = false } = bug;
  const faults = search.faults ?? bug.faults;
  const entry = search.usesCache ? known.get(bug.name) : undefined;
  if (entry?.caught === true && tried.size === 0) return entry.run;
  const cached = entry?.run;
  const attempt = [...tried].filter((key) => cached === undefined || key !== keyOf(cached)).length;
  if (attempt >= search.seeds) return null;
  const number = search.from + attempt;
  if (trial !== undefined) {
    const runs = Array.from({ length: seedsPerScenario }, (_, i) => ({ trial, script, seed: search.from + i }));
    return runs.find((run) => !tried.has(keyOf(run))) ?? null;
  }
  if (scenario !== undefined && search.faults === undefined) {
    const brief = needsHealing ? undefined : true;
    const runs = Array.from({ length: seedsPerScenario }, (_, i) => ({
      scenario,
      seed: search.from + i,
      workload,
      brief,
    }));
    const untried = runs.find((run) => !tried.has(keyOf(run)));
    if (untried !== undefined) return untried;
  }
  if (search.usesCache && attempt % 2 === 0) {
    const related = catalogue.filter(
      (other) => other.trial === undefined && other.releases === releases && isRelated(other, bug),
    );
    const shared = bestRuns(related.flatMap(({ name }) => known.get(name) ?? [])).find(
      ({ run }) =>
        !tried.has(keyOf(run)) && String(run.faults) === String(faults) && !(needsHealing && run.brief === true),
    );
    if (shared !== undefined) return shared.run;
  }
  if (cached !== undefined && cached.scenario === undefined && attempt % 6 === 5) return { ...cached, variant: number };
  for (let seed = search.from; ; seed++) {
    // Brief runs have no readers of ranges and no healing, and a bug may need either without being marked.
    const run = smallRun({
      seed,
      releases,
      workload,
      faults,
      brief: needsHealing || seed % 3 === 0 ? undefined : true,
    });
    if (!tried.has(keyOf(run))) return run;
  }
}

/** Plans drawn for each new run. */
const candidates = 40;
const smallRuns = new Map<string, HuntRun>();

/** The cheapest of some plans that have what nearly every bug needs: faults, several clients, DTP, and three replicas or more. */
function smallRun(wanted: HuntRun): HuntRun {
  const rate = (run: HuntRun): { run: HuntRun; cost: number } => {
    const plan = planOf(run);
    const { shape, clients, protocols, injections } = plan;
    // A few bugs show only where no other replica makes up for them.
    const hasReplicas = wanted.seed % 8 === 0 ? shape.replicationFactor === 1 : shape.replicationFactor >= 3;
    const hasGroups = wanted.seed % 2 === 0 || shape.nodes > shape.replicationFactor;
    const lacks = [
      hasReplicas,
      hasGroups,
      clients.length >= 4,
      protocols.includes('dtp'),
      injections.length >= 6,
    ].filter((has) => !has);
    return { run, cost: costOf(plan, run.brief === true ? 1_000 : undefined) * 10 ** lacks.length };
  };
  return getOrAdd(smallRuns, keyOf(wanted), () => {
    const rated = Array.from({ length: candidates }, (_, i) => rate({ ...wanted, seed: wanted.seed * candidates + i }));
    return rated.sort((a, b) => a.cost - b.cost)[0]?.run ?? wanted;
  });
}

const isRelated = (one: PlantedBug, other: PlantedBug): boolean =>
  one.workload === other.workload && String(one.faults) === String(other.faults);

/** Updates `known` as it goes. */
export async function hunt(
  tree: Tree,
  search: Search,
  known: Map<string, KnownRun>,
  listener: Listener,
): Promise<Hunt[]> {
  const hunts = search.bugs.map((bug): Hunt => ({ bug, tried: new Set(), seconds: 0, caught: null }));
  const waiting = [...hunts];
  const runners = Array.from({ length: search.jobs }, () => new Runner(tree));
  const verdicts = new Map<string, Promise<string | null>>();

  const attempt = async (runner: Runner, each: Hunt, run: HuntRun): Promise<void> => {
    const { name } = each.bug;
    const before = runner.seconds;
    const withoutBug = (): Promise<string | null> =>
      getOrAdd(verdicts, keyOf(run), () => runner.run({ bug: null, run }));
    let symptom = await runner.run({ bug: name, run });
    // If the run is short without the bug, the bug keeps the cluster busy, and the run fails at one of its ordinary limits.
    const isProlonged = symptom?.startsWith('livelock') === true && (await withoutBug()) === null;
    if (isProlonged) symptom = await runner.run({ bug: name, run, isUnlimited: true });
    each.tried.add(keyOf(run));
    each.seconds += runner.seconds - before;
    const cached = known.get(name);
    if (cached !== undefined && keyOf(cached.run) === keyOf(run)) known.set(name, { ...cached, caught: false });
    if (symptom === null || symptom.startsWith('livelock')) return;
    const genuine = await withoutBug();
    if (genuine !== null) return genuine.startsWith('livelock') ? undefined : listener.failsWithoutBug(run, genuine);
    each.caught = { run, symptom };
    known.set(name, { caught: true, run });
    listener.caught(each);
  };

  const work = async (runner: Runner): Promise<void> => {
    while (runners.reduce((sum, { seconds }) => sum + seconds, 0) < search.seconds) {
      const each = waiting.sort((a, b) => a.seconds - b.seconds).shift();
      if (each === undefined) return;
      const run = nextRun(each, search, known);
      if (run === null) continue;
      await attempt(runner, each, run);
      if (each.caught === null) waiting.push(each);
    }
  };

  try {
    await Promise.all(runners.map(work));
  } finally {
    for (const runner of runners) runner.stop();
  }
  return hunts;
}
