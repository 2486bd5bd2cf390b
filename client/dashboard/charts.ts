/** Merges the nodes' samples into one point per second. */
import type { Activity } from '../wire/messages/activity.ts';
import { quantileMs, sumOfCounts, type Sample } from '../wire/messages/samples.ts';
import type { Point } from './model.ts';

const secondsKept = 300;
/** By then every node has reported a second. An incomplete one would look like a drop in load. */
const settlingSeconds = 2;
/** A smaller difference between clocks cannot be told from the latency of the request. */
const skewMsMin = 1_000;

const rounded = (value: number): number => Math.round(value * 100) / 100;

export class Charts {
  /** By second and node. */
  readonly #samples = new Map<number, Map<string, Sample[]>>();
  readonly #changed = new Set<number>();
  readonly #points = new Map<number, Point>();

  get all(): Point[] {
    return [...this.#points.values()];
  }

  add(node: string, { samples, wallMs }: Pick<Activity, 'samples' | 'wallMs'>, nowMs: number): void {
    const skewMs = Math.abs(nowMs - wallMs) < skewMsMin ? 0 : nowMs - wallMs;
    const oldest = Math.floor(nowMs / 1_000) - secondsKept;
    for (const sample of samples) {
      // The sample of an idle or paused node covers several seconds.
      const first = Math.floor((sample.atMs + skewMs - sample.durationMs) / 1_000) + 1;
      const last = Math.max(first, Math.floor((sample.atMs + skewMs) / 1_000));
      for (let second = Math.max(first, oldest); second <= last; second++) {
        const nodes = this.#samples.get(second) ?? new Map<string, Sample[]>();
        this.#samples.set(second, nodes.set(node, [...(nodes.get(node) ?? []), sample]));
        this.#changed.add(second);
      }
    }
  }

  /** The points that are new or have changed since the last call. */
  takeChanges(nowMs: number): Point[] {
    const now = Math.floor(nowMs / 1_000);
    for (const second of this.#samples.keys()) {
      if (second >= now - secondsKept) continue;
      for (const each of [this.#samples, this.#points, this.#changed]) each.delete(second);
    }
    return [...this.#changed]
      .filter((second) => second <= now - settlingSeconds)
      .map((second) => {
        const point = pointOf(second, this.#samples.get(second) as Map<string, Sample[]>);
        this.#changed.delete(second);
        this.#points.set(second, point);
        return point;
      });
  }
}

type Count = 'commits' | 'reads' | 'aborts' | 'errors' | 'cpuMs';

function rateOf(samples: readonly Sample[], count: Count): number {
  const sum = (field: Count | 'durationMs'): number => samples.reduce((total, each) => total + each[field], 0);
  return (1_000 * sum(count)) / Math.max(1, sum('durationMs'));
}

function pointOf(at: number, nodes: ReadonlyMap<string, readonly Sample[]>): Point {
  const byNode = [...nodes.values()];
  const total = (count: Count): number => rounded(byNode.reduce((sum, samples) => sum + rateOf(samples, count), 0));
  const quantiles = (latency: 'commitLatency' | 'flushLatency'): (number | null)[] => {
    const counts = sumOfCounts(byNode.flat().map((sample) => sample[latency]));
    return [0.5, 0.99].map((quantile) => quantileMs(counts, quantile)).map((ms) => ms && rounded(ms));
  };
  const [commitP50 = null, commitP99 = null] = quantiles('commitLatency');
  const [flushP50 = null, flushP99 = null] = quantiles('flushLatency');
  return {
    at,
    commits: total('commits'),
    reads: total('reads'),
    aborts: total('aborts'),
    errors: total('errors'),
    commitP50,
    commitP99,
    flushP50,
    flushP99,
    cpuPercent: Object.fromEntries([...nodes].map(([id, samples]) => [id, rounded(rateOf(samples, 'cpuMs') / 10)])),
  };
}
