/**
 * The cluster's timeline ID: 16 random bytes that identify its history. A restored cluster has a new one, so a client
 * that resumes from a cursor first checks that the ID is unchanged.
 */
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Levels } from '../membership/levels.ts';
import type { Topology } from '../membership/topology.ts';
import type { OwnIdentity } from '../store/identity/own-identity.ts';
import { decodeTimeline, newTimeline, timelineKey, type Timeline } from '../store/identity/stored-timeline.ts';
import type { Notices } from './notices.ts';
import type { OwnCommits } from './own-commits.ts';

export const lineKey = timelineKey;

/** The feature level that introduces system keys. */
const level = 2;
/** The first replica creates the ID. Another node does if there is still none after this long. */
const fallbackDelayMs = 10_000;
const retryMs = 1_000;

export interface ClusterTimelineOptions {
  readonly topology: Pick<Topology, 'self' | 'partitionOf' | 'coordinatorsOf'>;
  readonly levels: Pick<Levels, 'current'>;
  readonly notices: Pick<Notices, 'get' | 'follow'>;
  readonly ownCommits: Pick<OwnCommits, 'write'>;
  readonly ownIdentity: Pick<OwnIdentity, 'isRewritten' | 'endRewriting'>;
  readonly randomUint32: () => number;
  readonly nowMs: () => number;
}

export class ClusterTimeline {
  readonly #options: ClusterTimelineOptions;
  #lackingSinceMs: number | null = null;
  #nextAtMs = 0;
  #isCreating = false;
  #timeline: Timeline | null = null;

  constructor(options: ClusterTimelineOptions) {
    this.#options = options;
    options.notices.follow(lineKey, ({ value }) => {
      this.#timeline = value && decodeTimeline(value);
    });
  }

  /** 32 hex digits; null until the ID exists. */
  get current(): string | null {
    return this.#timeline?.id ?? null;
  }

  /** The same in all timelines of one cluster. */
  get clusterIdentity(): string | null {
    return this.#timeline?.clusterIdentity ?? null;
  }

  /** The timeline began with a restore, so the replicas' earlier history is inconsistent. */
  get isRestored(): boolean {
    return this.#timeline?.isRestored === true;
  }

  /** The version at which the ID was written. */
  get startedAt(): number {
    return this.#options.notices.get(lineKey)?.version ?? 0;
  }

  tick(): void {
    const { levels, ownIdentity, nowMs, randomUint32 } = this.#options;
    if (levels.current < level || (this.current !== null && !ownIdentity.isRewritten))
      return void (this.#lackingSinceMs = null);
    const now = nowMs();
    this.#lackingSinceMs ??= now;
    const waitsForFirst = !ownIdentity.isRewritten && !this.#isFirst && now - this.#lackingSinceMs < fallbackDelayMs;
    if (waitsForFirst || this.#isCreating || now < this.#nextAtMs) return;
    // Nodes that retry in step would abort each other every time.
    this.#nextAtMs = now + retryMs / 2 + (randomUint32() % retryMs);
    this.#create();
  }

  /** Replaces only the ID that the caller saw, so that a late or repeated request starts no second timeline. */
  startNew(seen: string, done: () => void): void {
    if (this.current === seen)
      this.#options.ownCommits.write(lineKey, this.#randomTimeline(true), this.startedAt, done);
    else done();
  }

  get #isFirst(): boolean {
    const { topology } = this.#options;
    return topology.coordinatorsOf(topology.partitionOf(lineKey))[0] === topology.self;
  }

  #randomTimeline(isRewritten: boolean): Buffer {
    return newTimeline(this.#options.randomUint32, isRewritten, this.clusterIdentity);
  }

  #create(): void {
    const { ownCommits, ownIdentity } = this.#options;
    const value = this.#randomTimeline(ownIdentity.isRewritten);
    this.#isCreating = true;
    // If several nodes create the first ID, only one commits.
    ownCommits.write(lineKey, value, ownIdentity.isRewritten ? null : 0, ([tag]) => {
      this.#isCreating = false;
      if (tag === Tag.committed && ownIdentity.isRewritten) ownIdentity.endRewriting();
    });
  }
}
