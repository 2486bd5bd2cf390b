/** What a recovery from these survivors may lose, and whether the cluster needs one at all. */
import { wallMsOf } from '../../client/wire/instants.ts';
import type { Topology } from '../membership/topology.ts';
import { meetsEveryMajority, syncSourceGroups } from '../rejoin/sync-sources.ts';
import { decodeTimeline, timelineKey } from '../store/identity/stored-timeline.ts';
import type { Survivor } from './survivor.ts';

export interface Coverage {
  /** Every majority has an in-sync survivor, so no acknowledged write is missing. */
  complete: number;
  /** An in-sync replica survives, but a write may have been acknowledged without it. */
  minority: number;
  /** Only rows of replicas that were out of sync survive. */
  outOfSync: number;
  /** Nothing survives. */
  lost: number;
}

export interface Assessment {
  readonly topology: Topology;
  /** False if the nodes whose directories are in place can resync the others from copies that are in sync. */
  readonly isNeeded: boolean;
  /** Partition counts. */
  readonly coverage: Coverage;
  /** Groups of survivors by cluster identity; more than one must not be merged. */
  readonly clusters: readonly (readonly Survivor[])[];
}

/** Precondition: there is a survivor. */
export function assess(survivors: readonly Survivor[]): Assessment {
  const [{ data }] = survivors.toSorted((a, b) => b.data.topology.epoch - a.data.topology.epoch || b.keys - a.keys) as [
    Survivor,
  ];
  const { topology } = data;
  const coverage: Coverage = { complete: 0, minority: 0, outOfSync: 0, lost: 0 };
  let isNeeded = false;
  for (let partition = 0; partition < topology.view.partitions; partition++) {
    // The groups from which a node that lost this partition would resync.
    const groups = syncSourceGroups(topology, { isInSync: () => false, isArriving: () => false }, partition);
    // The disk of an evacuated node does not know that it has handed the partition over.
    const inSync = survivors.filter(
      (each) => each.inSync.has(partition) && groups.some(({ members }) => members.includes(each.data.node)),
    );
    const suffice = (sources: readonly Survivor[]): boolean =>
      groups.every((group) =>
        meetsEveryMajority(
          group,
          sources.map((each) => each.data.node),
        ),
      );
    isNeeded ||= !suffice(inSync.filter(({ isInPlace }) => isInPlace));
    const hasRows = survivors.some((survivor) => !survivor.data.store.tree.isEmpty(partition));
    coverage[suffice(inSync) ? 'complete' : inSync.length > 0 ? 'minority' : hasRows ? 'outOfSync' : 'lost']++;
  }
  return { topology, isNeeded, coverage, clusters: byCluster(survivors) };
}

function byCluster(survivors: readonly Survivor[]): Survivor[][] {
  const groups = new Map<string, Survivor[]>();
  for (const survivor of survivors) {
    const value = survivor.data.store.notices.read().find(({ key }) => key === timelineKey)?.value;
    if (value == null) continue;
    const { clusterIdentity } = decodeTimeline(value);
    groups.set(clusterIdentity, [...(groups.get(clusterIdentity) ?? []), survivor]);
  }
  return [...groups.values()];
}

/** The wall-clock time in ms of the survivor's newest write; null if it knows of none. */
export function newestWriteMs({ data: { store, ledger } }: Survivor): number | null {
  const newest = [...ledger.undecided].reduce((most, { timestamp }) => Math.max(most, timestamp), store.past.newest);
  return newest === 0 ? null : wallMsOf(newest);
}
