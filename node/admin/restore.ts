/** `dtp restore`: a node's data is replaced by a recovery point of its own, while it does not run. */
import { decodeView } from '../../client/wire/placement/full-view-codec.ts';
import { groupsIn } from '../../client/wire/placement/full-view.ts';
import { partitionOf } from '../../client/wire/placement/placement.ts';
import type { Work } from '../../client/wire/messages/work.ts';
import { placementInWords } from '../membership/topology.ts';
import type { ClusterConfig } from '../config.ts';
import type { Table } from '../runtime/runtime.ts';
import type { Staging } from '../runtime/staging.ts';
import { openTable } from '../store/encryption/encrypted-table.ts';
import { markLost, type StoreLabel } from '../store/meta.ts';
import { checkPoint } from '../store/checkpoint/recovery-point-check.ts';
import { decodePoint, type Point } from '../store/checkpoint/recovery-point.ts';
import { StoreError } from '../store/store-error.ts';
import { timelineIn, type Timeline } from '../store/identity/stored-timeline.ts';
import { viewIn } from '../store/identity/stored-view.ts';

export interface Restored {
  /** Deleted ones that are remembered included. */
  readonly keys: number;
  /** Where the data is now that was there before; null if there was none. */
  readonly movedTo: string | null;
  /** What came after the point is lost. */
  readonly isFinal: boolean;
}

export class LossNotAccepted extends Error {
  constructor() {
    super('each key has one replica, so no other node has what was written since the recovery point was taken. All of it would be lost; '
      + 'pass --accept-loss to accept that.');
  }
}

/** Is this node the only one that keeps some of its data? Then nobody can tell it what came after the recovery point. */
export function isAlone({ view, toldView }: ClusterConfig, id: string): boolean {
  if (toldView === undefined) return view.replicationFactor === 1;
  return groupsIn(toldView.view).some((group) => group.length === 1 && group[0] === id);
}

/** Once the members have changed, a point may be of any placement: the node takes from it what it still keeps. */
function identityOf({ view, toldView }: ClusterConfig, node: string, point: Point): StoreLabel {
  const { cluster, partitions } = view;
  return { cluster, node, partitions, placement: toldView === undefined ? placementInWords(view) : point.placement };
}

/** Where the node's directory is lost and no member answers, the point may know better than the file. */
function withViewOf(table: Table, config: ClusterConfig): ClusterConfig {
  const record = viewIn(table);
  if (record === null) return config;
  const [, version, bytes] = record;
  const view = decodeView(bytes);
  if (typeof view === 'string') throw new StoreError('corrupt-point', `the recovery point has ${view}. Nothing was changed.`);
  return view.epoch > (config.toldView?.view.epoch ?? 0) ? { ...config, toldView: { view, version } } : config;
}

/** Whether the placement counts, only the point's table tells. */
const facts = ['cluster', 'node', 'partitions'] as const;

/** The recovery point that a note tells of, if it can take the place of this node's data. Throws StoreError. */
export function pointFor(config: ClusterConfig, id: string, note: string): Point {
  const point = decodePoint(note);
  if (point === null) {
    const reason = 'point.json, the note in the recovery point, can’t be read, or was written by another version of the program';
    throw new StoreError('corrupt-point', `${reason}. Nothing was changed.`);
  }
  const expected = identityOf(config, id, point);
  for (const fact of facts) {
    const [found, wanted] = [point[fact], expected[fact]].map((each) => JSON.stringify(each));
    if (found === wanted) continue;
    const message = `the recovery point belongs to ${fact} ${found}, not ${wanted}, and can restore only the node that it was taken from`;
    throw new StoreError(`other-${fact}`, `${message}. Nothing was changed.`, { found, wanted });
  }
  return point;
}

export interface Place {
  readonly config: ClusterConfig;
  readonly id: string;
  readonly acceptLoss: boolean;
  /** Marks the unfinished work in the staged copy. */
  readonly markWork: () => Promise<void>;
  /** In the name of the directory to which the data of before is moved. */
  readonly stamp: string;
  /** False for the timeline of another cluster of the same name. */
  readonly isOwnCluster?: (timeline: Timeline) => boolean;
  /** Is told how far it is. */
  readonly onProgress: (work: Work) => void;
}

/** More would only take time. */
const stepsMax = 100;

/**
 * Checks the copy that was staged, marks it as a store that has forgotten - so that it never votes as its former self, and asks the
 * others for what came later -, and puts it in place. Until the last step nothing of the node's own has changed. Rejects with StoreError.
 */
export async function restore(staging: Staging, point: Point, place: Place): Promise<Restored> {
  const { config, id, acceptLoss, markWork, stamp, isOwnCluster, onProgress } = place;
  const { disk } = staging;
  const table = openTable(disk);
  let keys: number;
  let isFinal: boolean;
  try {
    const total = config.view.partitions;
    keys = checkPoint(table, point, identityOf(config, id, point), (key) => partitionOf(key, total), (done) => {
      const isStep = done % Math.ceil(total / stepsMax) === 0 || done === total;
      if (isStep) onProgress({ what: 'checking the recovery point', done, total, unit: 'partitions' });
    });
    const timeline = timelineIn(table);
    if (timeline !== null && isOwnCluster?.(timeline) === false) {
      throw new StoreError('other-cluster', `the recovery point belongs to another cluster named ${point.cluster}:`
        + 'it was taken before the cluster was restored or started empty. Nothing was changed.');
    }
    isFinal = isAlone(withViewOf(table, config), id);
    if (isFinal && !acceptLoss) throw new LossNotAccepted();
  } finally {
    await new Promise<void>((closed) => table.close(closed));
  }
  const lost = { above: point.incarnation, why: `it was restored from the recovery point of ${point.takenAt}`, isFinal };
  const forget = (): Promise<void> =>
    new Promise((resolve, reject) => markLost(disk, lost, (error) => (error === undefined ? resolve() : reject(error))));
  await forget();
  if (isFinal) {
    await markWork();
    // Opening the store has removed the note of the loss, which the node must find too.
    await forget();
  }
  return { keys, movedTo: staging.swap(stamp), isFinal };
}
