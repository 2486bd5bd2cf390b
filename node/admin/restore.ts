/** `dtp restore`: a node's data is replaced by a recovery point of its own, while it does not run. */
import { partitionOf } from '../../client/wire/placement.ts';
import type { Work } from '../../client/wire/work.ts';
import { placementInWords } from '../membership/topology.ts';
import type { ClusterConfig } from '../config.ts';
import type { Staging } from '../runtime/staging.ts';
import { markLost, type StoreLabel } from '../store/meta.ts';
import { checkPoint } from '../store/recovery-point-check.ts';
import { decodePoint, type Point } from '../store/recovery-point.ts';
import { StoreError } from '../store/store-error.ts';

export interface Restored {
  /** Deleted ones that are remembered included. */
  readonly keys: number;
  /** Where the data is now that was there before; null if there was none. */
  readonly movedTo: string | null;
}

/** Is this node the only one that keeps its data? Then nobody can tell it what came after the recovery point. */
export function isAlone(config: ClusterConfig): boolean {
  return config.view.replicationFactor === 1;
}

const identityOf = ({ view }: ClusterConfig, node: string): StoreLabel =>
  ({ cluster: view.cluster, node, partitions: view.partitions, placement: placementInWords(view) });

const facts = ['cluster', 'node', 'partitions', 'placement'] as const;

/** The recovery point that a note tells of, if it can take the place of this node's data. Throws StoreError. */
export function pointFor(config: ClusterConfig, id: string, note: string): Point {
  const point = decodePoint(note);
  if (point === null) {
    const reason = 'point.json, the note in the recovery point, can’t be read, or was written by another version of the program';
    throw new StoreError('corrupt-point', `${reason}. Nothing was changed.`);
  }
  const expected = identityOf(config, id);
  for (const fact of facts) {
    const [found, wanted] = [point[fact], expected[fact]].map((each) => JSON.stringify(each));
    if (found === wanted) continue;
    const message = `the recovery point is of ${fact} ${found}, not ${wanted}, and a point restores only the node that it was taken from`;
    throw new StoreError(`other-${fact}`, `${message}. Nothing was changed.`, { found, wanted });
  }
  return point;
}

export interface Place {
  readonly config: ClusterConfig;
  readonly id: string;
  /** In the name of the directory to which the data of before is moved. */
  readonly stamp: string;
  /** Is told how far it is. */
  readonly onProgress: (work: Work) => void;
}

/** More would only take time. */
const stepsMax = 100;

type Done = (error: Error | null, restored?: Restored) => void;

/**
 * Checks the copy that was staged, marks it as a store that has forgotten - so that it never votes as its former self, and asks the
 * others for what came later -, and puts it in place. Until the last step nothing of the node's own has changed. Gives StoreError.
 */
export function restore(staging: Staging, point: Point, { config, id, stamp, onProgress }: Place, done: Done): void {
  const { disk } = staging;
  const table = disk.openTable();
  let keys: number;
  try {
    const total = config.view.partitions;
    keys = checkPoint(table, point, identityOf(config, id), (key) => partitionOf(key, total), (done) => {
      const isStep = done % Math.ceil(total / stepsMax) === 0 || done === total;
      if (isStep) onProgress({ what: 'checking the recovery point', done, total, unit: 'partitions' });
    });
  } catch (error) {
    return table.close(() => done(error as Error));
  }
  table.close(() => {
    markLost(disk, { above: point.incarnation, why: `it was restored from the recovery point of ${point.takenAt}`, isFinal: isAlone(config) }, (error) => {
      if (error !== undefined) return done(error);
      let movedTo: string | null;
      try {
        movedTo = staging.swap(stamp);
      } catch (failed) {
        return done(failed as Error);
      }
      done(null, { keys, movedTo });
    });
  });
}
