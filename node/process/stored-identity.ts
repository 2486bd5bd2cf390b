/** Finds the cluster of a directory or a running node, for a process that has not opened its own store yet. */
import type { MasterKeys } from '../../client/formats/encryption/keyring.ts';
import { peekWithKeys } from '../encryption/peek.ts';
import { timelineIn, type Timeline } from '../store/identity/stored-timeline.ts';

/** Null if the directory has none, or cannot be read. The node that opens it reports what is wrong. */
export function timelineOfDirectory(directory: string, masterKeys?: MasterKeys): Promise<Timeline | null> {
  return peekWithKeys(directory, masterKeys, timelineIn).catch(() => null);
}

/** A 0.2.0 node reports only its timeline. */
export function timelineOfStatus({
  line,
  clusterIdentity,
}: {
  line?: unknown;
  clusterIdentity?: unknown;
}): Lineage | null {
  if (typeof line !== 'string') return null;
  return { id: line, clusterIdentity: typeof clusterIdentity === 'string' ? clusterIdentity : line };
}

export type Lineage = Pick<Timeline, 'id' | 'clusterIdentity'>;

export function isSameCluster(a: Lineage, b: Lineage): boolean {
  return a.clusterIdentity === b.clusterIdentity || a.id === b.id;
}
