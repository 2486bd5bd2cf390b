/**
 * What must be true some time after the faults are over: nothing undecided, nothing locked, nothing kept that is not needed any more, and
 * the same data on all replicas. A cluster that gives right answers and never gets there has failed too.
 */
import type { ChangeStatus } from '../../client/wire/messages/change-status.ts';
import { isRegisterKey } from '../../client/wire/placement/decider-keys.ts';
import { viewKey } from '../../client/wire/placement/full-view.ts';
import { isReserved } from '../../client/wire/placement/reserved-keys.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import { noticesIn } from '../store/notice-rows.ts';
import { dataFrom, dataTo, decodeRow, keyOfDataKey } from '../store/rows.ts';
import { viewIn } from '../store/identity/stored-view.ts';
import { Tombstones } from '../store/tombstones.ts';
import { decodeKey } from '../../client/keys/keys.ts';
import type { NodeLevel } from '../../client/admin/status.ts';
import { levelOfRefusedClients } from '../membership/older-clients.ts';
import { factsOn } from './directory-facts.ts';
import type { SimCluster } from './cluster.ts';
import { decrypted } from './world/encrypted-image.ts';

/** Counts of a node's status that come to nothing when nothing is under way. */
const countsThatEnd = ['inFlight', 'inDoubt', 'locks', 'undecided', 'reads', 'records', 'unacknowledged'];

/** From there on a cluster has a line, which all nodes know. */
const levelOfLine = 2;

/** Where tombstones are collected less often, or a level takes longer to settle, nobody waits for that. */
const impatientMs = 1_000;
const longestSettlingMs = 10_000;

/** Of what a node says of itself. */
interface Status {
  readonly transactions: Record<string, number>;
  readonly doubtful: { readonly partitions: number; readonly why: string } | null;
  readonly disk: { readonly state: string };
  readonly tombstones: { readonly kept: number };
  readonly level: NodeLevel;
  readonly line: string | null;
  readonly isStartingTimeline: boolean;
  readonly encryption?: { readonly plainText: readonly string[] };
  readonly store: { readonly sinceCheckpointMs: number | null; readonly lastCheckpointMs: number };
}

/** What still keeps the cluster from being healed; null: nothing does. */
export function unhealed(cluster: SimCluster): string | null {
  const unfinished = cluster.roster.hasChanged ? unfinishedChange(cluster) : null;
  if (unfinished !== null) return unfinished;
  const digests = new Map<number, string>();
  const lines = new Set<string | null>();
  for (const id of cluster.ids) {
    const node = cluster.nodes.get(id);
    if (node === undefined) return `${id} is not up`;
    const status = node.status as unknown as Status;
    const { transactions, doubtful, disk, tombstones, store, level, line, encryption } = status;
    const unsettled = unsettledLevel(cluster, level);
    if (unsettled !== null) return `${id} ${unsettled}`;
    if (level.cluster >= levelOfLine && line === null) return `${id} has no timeline ID`;
    if (level.cluster >= levelOfLine && status.isStartingTimeline) return `${id} has not started its new timeline`;
    lines.add(line);
    if (lines.size > 1) return `nodes have different timeline IDs: ${[...lines].join(', ')}`;
    if (cluster.world.host(id).disk.isDelayed) return `the disk of ${id} is still delayed by a fault`;
    if (disk.state !== 'sound') return `${id} reports its disk as ${disk.state}`;
    if (doubtful !== null) return `${id} is out of sync in ${doubtful.partitions} partitions: ${doubtful.why}`;
    if (encryption?.plainText.includes('journal') === true) return `${id} still has its journal in plain text`;
    const unscrubbed = cluster.unscrubbed(id, node);
    if (unscrubbed !== null) return unscrubbed;
    for (const left of countsThatEnd) {
      if (transactions[left] !== 0) return `${id} has ${left} ${transactions[left]}`;
    }
    const { outcomeRetentionMs, tombstoneCollectionIntervalMs } = cluster.config.timing;
    // What is due goes at a checkpoint, and an idle node takes none.
    const dueMs = outcomeRetentionMs + (store.sinceCheckpointMs ?? Infinity) + store.lastCheckpointMs + 2;
    if (transactions['outcomesKeptMs'] as number > dueMs) return `${id} has kept outcomes for ${transactions['outcomesKeptMs']} ms`;
    const keptMs = Math.max(tombstoneCollectionIntervalMs, level.cluster > 1 ? cluster.config.history.windowMs : 0);
    if (keptMs <= impatientMs && tombstones.kept > 0) return `${id} has tombstones ${tombstones.kept}`;
    for (const [partition, digest] of node.digests()) {
      const other = digests.get(partition);
      if (other !== undefined && other !== digest) return `the replicas of partition ${partition} have different digests`;
      digests.set(partition, digest);
    }
  }
  return null;
}

/** A read or commit that a node is coordinating; null if there is none. */
export function unfinishedCall({ nodes }: SimCluster): string | null {
  for (const [id, { status }] of nodes) {
    const { reads, inFlight } = (status as unknown as Status).transactions;
    if (reads !== 0 || inFlight !== 0) return `${id} has ${reads} reads and ${inFlight} commits in flight`;
  }
  return null;
}

/** Every change has ended by itself: who was to leave is gone and knows it, and nobody keeps what has moved away. */
export function unfinishedChange({ roster: { view, outcasts }, nodes }: SimCluster): string | null {
  const statuses = [...nodes].map(([id, { status }]) => ({ id, epoch: status['epoch'], ...status['membership'] as ChangeStatus }));
  const odd = view.members.find(({ state, out }) => state !== 'in' || out !== undefined);
  const steward = `in epoch ${view.epoch}; waited for: ${statuses.flatMap(({ waitsFor }) => waitsFor).join('; ')}`;
  if (view.change !== null) return `a change is under way ${steward}`;
  if (view.moves.length > 0) return `the groups of epoch ${view.needed} are needed ${steward}`;
  if (odd !== undefined) return `${odd.id} is ${odd.out ?? odd.state} ${steward}`;
  if (view.home !== undefined) return `stand-ins are left ${steward}`;
  if (view.gone.some(({ epoch }) => epoch > view.needed)) return `a node that is gone is not closed yet ${steward}`;
  if (outcasts.length > 0) return `${outcasts.join(', ')} runs on, and is removed or replaced`;
  for (const { id, epoch, toCopy, toDelete } of statuses) {
    if (epoch !== view.epoch) return `${id} is in epoch ${String(epoch)} and not ${view.epoch}`;
    if (toCopy + toDelete > 0) return `${id} has ${toCopy} partitions to copy and ${toDelete} to delete`;
  }
  return null;
}

/** All nodes are at the same level, and nobody waits for it to rise but where that takes a day. */
function unsettledLevel({ ids, nodes, programs, config, world }: SimCluster, level: NodeLevel): string | null {
  const { cluster, program, heldBackBy, risesInMs } = level;
  const known = Math.min(...ids.map((id) => programs.levelOf(id)));
  const old = ids.filter((id) => programs.levelOf(id) < program).sort();
  if (heldBackBy.join() !== old.join()) return `says that ${heldBackBy.join()} hold back the level, and ${old.join()} do`;
  const isPatient = config.upgrade.settleMs > longestSettlingMs;
  const hasOlderClient = [...nodes.values()].some(({ status }) => (status['level'] as NodeLevel).olderClientAgoMs === 0);
  const due = hasOlderClient ? Math.min(known, levelOfRefusedClients - 1) : known;
  const expected = isPatient ? Math.max(...ids.map((id) => factsOn(world.host(id).disk).level)) : due;
  return cluster === expected ? null : `is at level ${cluster} and not ${expected}, and says that it rises in ${risesInMs} ms`;
}

/** What a stopped node's disk holds of a partition. */
interface Copy {
  readonly id: string;
  readonly rows: ReadonlyMap<Key, string>;
  readonly collected: number;
}

/** Compares what the disks of stopped nodes hold, byte for byte: digests that agree prove it only if they are right. */
export function differencesOnDisk(cluster: SimCluster): string[] {
  const { placement } = cluster;
  const differences: string[] = [];
  const reserved = new Map<Key, Version>();
  for (let partition = 0; partition < cluster.config.view.partitions; partition++) {
    const [first, ...others] = placement.groupOf(partition).map((id) => copyOf(cluster, id, partition)) as [Copy, ...Copy[]];
    for (const [key, row] of first.rows) if (isReserved(key) && !isRegisterKey(key)) reserved.set(key, decodeRow(key, Buffer.from(row, 'hex')).version);
    for (const id of cluster.ids) {
      // A flipped bit of a key may have put a row anywhere.
      if (placement.groupOf(partition).includes(id) || cluster.spoilt(id) !== 'no') continue;
      const { size } = copyOf(cluster, id, partition).rows;
      if (size > 0) differences.push(`rows-left: ${id} has ${size} rows of partition ${partition}, and is no replica of it`);
    }
    for (const other of others) {
      for (const key of new Set([...first.rows.keys(), ...other.rows.keys()])) {
        const isSame = first.rows.get(key) === other.rows.get(key) || isCollected(key, first, other) || isCollected(key, other, first);
        if (!isSame) differences.push(`replicas-differ: on disk, ${JSON.stringify(isReserved(key) ? key : decodeKey(key))} is not the same on ${first.id} and ${other.id}`);
      }
    }
  }
  // The views that deciders choose are in no key, so every node must have the newest that any has.
  if (cluster.roster.view.deciders !== undefined) {
    reserved.set(viewKey, Math.max(...cluster.ids.map((id) => viewIn(decrypted(cluster.world.host(id).disk.table))?.[1] ?? 0)));
  }
  differences.push(...cluster.ids.flatMap((id) => [...cluster.tableFaults(id, true), ...cluster.encryption.faultsOn(id)]));
  return [...differences, ...cluster.ids.flatMap((id) => noticesMissedBy(cluster, id, reserved))];
}

/** Every node keeps the newest version of each reserved key, whoever has its replicas. */
function noticesMissedBy(cluster: SimCluster, id: string, reserved: ReadonlyMap<Key, Version>): string[] {
  const table = decrypted(cluster.world.host(id).disk.table);
  const kept = new Map(noticesIn(table).map(({ key, version }) => [key, version])).set(viewKey, viewIn(table)?.[1] ?? 0);
  return [...reserved].filter(([key, version]) => kept.get(key) !== version).map(([key, version]) => (
    `notice-missed: ${id} knows ${JSON.stringify(key)} as of ${kept.get(key) ?? 0}, and it was written at ${version}`));
}

/**
 * Is it a deletion that the other one has let go of already, as the word that all have it came when the nodes were asked to stop? Of a key that is absent
 * there, everything up to `collected` was deleted.
 */
function isCollected(key: Key, { rows }: Copy, other: Copy): boolean {
  const left = rows.get(key);
  if (left === undefined || other.rows.has(key)) return false;
  try {
    const { tombstone, version } = decodeRow(key, Buffer.from(left, 'hex'));
    return tombstone && version <= other.collected;
  } catch {
    return false;
  }
}

function copyOf(cluster: SimCluster, id: string, partition: number): Copy {
  const table = decrypted(cluster.world.host(id).disk.table);
  const rows = new Map<Key, string>();
  for (const { key, value } of table.range(dataFrom(partition), dataTo(partition))) rows.set(keyOfDataKey(key), value.toString('hex'));
  return { id, rows, collected: new Tombstones(table, cluster.config.view.partitions).collected(partition) };
}
