/** What a simulated cluster is made of: its size and its settings, drawn so that every bound is met in minutes instead of months. */
import type { AuditSettings } from '../../../client/formats/audit/settings.ts';
import type { Healing, HistorySettings, Sizes, StoreSettings, Timing } from '../../config.ts';
import type { EncryptionPlan } from '../encryption.ts';
import type { SegmentSizes } from '../../store/types.ts';
import type { Random } from '../world/random.ts';
import type { ReleasesPlan } from './releases.ts';

export interface ChangesPlan {
  /** Machines that may join. They are numbered on from the founders. */
  readonly spares: number;
  readonly operators: number;
  /** No operator asks for fewer, so that it is known beforehand how many nodes every group can do without. */
  readonly replicasMin: number;
}

export interface ClusterShape {
  readonly nodes: number;
  readonly replicationFactor: number;
  readonly partitions: number;
  /** Of the initial members, by ID. */
  readonly machines?: Readonly<Record<string, string>> | undefined;
  readonly regions?: Readonly<Record<string, string>> | undefined;
  readonly zones?: Readonly<Record<string, string>> | undefined;
  readonly timing: Partial<Timing>;
  readonly store: Partial<StoreSettings>;
  /** As configured by default, unless told. */
  readonly healing?: Partial<Healing> & { readonly probationMsMax?: number };
  readonly history?: HistorySettings;
  /** As of any store, unless told. */
  readonly sizes?: Sizes;
  readonly alwaysEndorses?: boolean;
  /** All processes are of the present one, unless told. */
  readonly releases?: ReleasesPlan;
  /** Nobody logs in, unless told. */
  readonly login?: 'optional' | 'required';
  /** There is no audit log, unless told. */
  readonly audit?: AuditSettings;
  /** The members stay as they are, unless told. */
  readonly changes?: ChangesPlan;
  /** No node encrypts its disk, unless told. */
  readonly encryption?: EncryptionPlan;
}

const KiB = 1_024;

/** Three nodes are what most people run, and the least where a majority is not everybody; with more, not all of them are told of everything. */
export const nodeCounts = [1, 2, 3, 3, 3, 4, 5, 5, 6, 7] as const;
/** Here most pairs of nodes share no replica group. Seldom drawn, for a run takes several times as long. */
export const largeCluster = { nodes: 12, chance: 0.04 } as const;
/** Of five, more than one may differ from the majority. */
const replicationFactors = [1, 2, 3, 3, 3, 3, 4, 5] as const;

export function nodeIds(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `n${i + 1}`);
}

/** The founders, and the machines that may join. */
export function machineIds({ nodes, changes }: ClusterShape): string[] {
  return nodeIds(nodes + (changes?.spares ?? 0));
}

export function urlOf(id: string): string {
  return `ws://${id}:7100`;
}

/** With a number of nodes that is told, all else is drawn as without. */
export function drawShape(random: Random, told?: number): ClusterShape {
  const drawn = random.pick(nodeCounts);
  const nodes = told ?? drawn;
  const replicationFactor = Math.min(nodes, random.pick(replicationFactors));
  // Where not everybody keeps everything, keys shall lie in several groups, so that transactions meet in more than one place; and several keys
  // in each, for what read one of them matters to who writes another.
  const partitions = random.pick(replicationFactor < nodes ? [2, 4, 4, 16, 64] : [1, 1, 2, 16]);
  return { nodes, replicationFactor, partitions, timing: drawTiming(random), store: drawStore(random), ...drawHealing(random.fork('healing')) };
}

function drawTiming(random: Random): Partial<Timing> {
  const heartbeatIntervalMs = random.pick([30, 100, 500]);
  const orphanRecoveryDelayMs = random.pick([10, 100, 1_000]);
  const tickIntervalMs = random.pick([5, 20, 30]);
  return {
    heartbeatIntervalMs, orphanRecoveryDelayMs, tickIntervalMs, gatherWindowMs: 5 * tickIntervalMs,
    // As short as may be, so that recoverers get in each other's way; and long.
    recoveryDelayMs: random.pick([Math.max(3 * heartbeatIntervalMs, orphanRecoveryDelayMs), 1_500, 5_000]),
    fastCommitWaitMs: random.pick([0, 5, 20, 90]),
    prepareTimeoutMs: random.pick([100, 500, 2_000]),
    turnLeaseMs: random.pick([20, 250]),
    healIntervalMs: random.pick([500, 5_000, 30_000]),
    tombstoneCollectionIntervalMs: random.pick([100, 100, 1_000, 10_000]),
    // Less than a configuration may ask for: whoever comes too late is to be told that nobody knows any more, and never anything wrong.
    outcomeRetentionMs: random.pick([1_000, 10_000, 150_000]),
  };
}

/**
 * A tree of digests so small that a leaf has many keys, and pages so small that a leaf has many of them, though there are a few dozen keys. And in some runs
 * so few bytes for healing that who has forgotten something stays so for a while, is asked meanwhile, and is not alone in that.
 */
function drawHealing(random: Random): Pick<ClusterShape, 'healing' | 'sizes'> {
  const sizes = drawSizes(random);
  return { ...(random.chance(0.5) && { sizes }), ...(random.chance(0.3) && { healing: { bytesPerSecondMax: random.pick([32, 64]) * KiB } }) };
}

export function drawSizes(random: Random): Sizes {
  const few = [1, 2, 5] as const;
  return { digestDepth: random.pick([1, 1, 2]), leavesPerQuestion: random.pick([...few, 256]),
    rowsPerQuestion: random.pick([...few, 512]), rowsPerAnswer: random.pick([...few, 512]), keysPerQuestion: random.pick([...few, 256]),
    partsPerBatch: random.pick([2, 5, 64]), unindexedBytesMax: random.fork('index').pick([1, 200, 64 * KiB]),
    segments: drawSegments(random.fork('segments')) };
}

/** Leaves of a few keys are divided, some at every key. A step of the division may end before it finds a fence. */
function drawSegments(random: Random): SegmentSizes {
  return { rowsPerFence: random.pick([1, 2, 2, 4]), largeLeafRows: random.pick([1, 1, 3]), rowsPerStep: random.pick([2, 20, 200]) };
}

/**
 * Journal and overlay far below what a configuration may ask for: there it must hold the largest transaction, here
 * a few kilobytes. So segments change, checkpoints are forced and new work waits for room in a run of seconds.
 */
function drawStore(random: Random): Partial<StoreSettings> {
  const journalSegmentBytes = random.pick([16 * KiB, 64 * KiB, 512 * KiB]);
  return {
    checkpointIntervalMs: random.pick([50, 500, 2_000]),
    checkpointSliceKeys: random.pick([1, 10, 500]),
    headCacheEntries: random.pick([0, 10, 1_000]),
    journalSegmentBytes,
    journalBytesMax: random.pick([4, 16, 1_024]) * journalSegmentBytes,
    journalBlockBytesMax: random.pick([1 * KiB, 16 * KiB]),
    overlayBytesMax: random.pick([16 * KiB, 128 * KiB, 1_024 * KiB]),
  };
}
