/**
 * Opens a store from its disk: reads the table and rebuilds the in-memory state. It writes nothing; `putsOfOpening`
 * returns what must be durable before the store may serve.
 */
import { levelOfChanges, viewKey } from '../../client/wire/placement/full-view.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Replicas } from '../../client/wire/placement/view.ts';
import type { Put, Runtime } from '../runtime/runtime.ts';
import { BlockMarks } from './blocks/block-marks.ts';
import { TableWithPendingRows } from './blocks/pending-rows.ts';
import { Damage } from './damage.ts';
import { atLevel, DirectoryFormat, firstFormat } from './identity/directory-format.ts';
import type { DiskHealth } from './disk-health.ts';
import { PlainJournal } from './encryption/plain-journal.ts';
import { slotOf } from './hash.ts';
import { Mvcc } from './history/mvcc.ts';
import type { InventoriedTable } from './inventory.ts';
import { asNumber, type Survey } from './journal/survey.ts';
import { labelPut, openPlacementPut, readFacts, type Facts, type StoreLabel } from './meta.ts';
import { isForgotten, nextIdentity, openingPuts, surveyFor } from './identity/next-identity.ts';
import { MissedSince } from './missed-since.ts';
import { NoticeRows } from './notice-rows.ts';
import { OwnIdentity } from './identity/own-identity.ts';
import { bookkeepingValue, dataKey, decodeRow, ownerBounds, suffixOfOwnerKey } from './rows.ts';
import { levelOfSegments } from './segments/segments.ts';
import { StoredPlacement } from './identity/stored-placement.ts';
import { StoredView } from './identity/stored-view.ts';
import { SyncState } from './sync-state.ts';
import { TableWriter } from './checkpoint/table-writer.ts';
import { levelOfTombstoneLists } from './tombstone-lists.ts';
import type { StoreOptions } from './types.ts';
import { Versions } from './versions.ts';

export interface OpeningOptions {
  readonly runtime: Runtime;
  readonly options: StoreOptions;
  readonly label: StoreLabel;
  readonly partitionOf: (key: Key) => number;
  readonly diskHealth: DiskHealth;
  readonly whenJournaled: (action: () => void) => void;
}

/** What was found on the disk, and the store's components built from it. */
export interface Opened {
  readonly table: InventoriedTable;
  /** Null for a new store. */
  readonly facts: Facts | null;
  readonly survey: Survey;
  readonly plainJournal: PlainJournal | null;
  readonly ownIdentity: OwnIdentity;
  readonly format: DirectoryFormat;
  readonly placement: StoredPlacement;
  readonly view: StoredView;
  readonly notices: NoticeRows;
  readonly versions: Versions;
  readonly past: Mvcc;
  readonly syncState: SyncState;
  readonly damage: Damage;
  readonly tableWriter: TableWriter;
  readonly pendingRows: TableWithPendingRows;
  readonly marks: BlockMarks;
  readonly missedSince: MissedSince;
}

/** Throws StoreError if the table or the journal is damaged, or is not the expected one. */
export function openParts(
  table: InventoriedTable,
  { runtime, options, label, partitionOf, diskHealth, whenJournaled }: OpeningOptions,
  proposal: Replicas | null,
  isViewLearned: boolean,
): Opened {
  const facts = readFacts(table, label, runtime, isViewLearned);
  table.check();
  const survey = surveyFor(runtime.disk, facts);
  const tableWriter = new TableWriter(runtime, table, diskHealth);
  const syncState = new SyncState(table, label.partitions, () => runtime.clock.wallMs());
  // No other node could restore data whose loss an operator has accepted.
  if (facts?.lost?.isFinal === true) syncState.dismiss();
  const damage = new Damage({ versions: () => versions, syncState, table: tableWriter, runtime });
  const identity = nextIdentity(facts, () => runtime.randomUint32(), asNumber(survey.end));
  const isBootstrapping = facts === null || (facts.isBootstrapping && facts.lost === null);
  const isRewritten = facts !== null && (facts.isRewritten || facts.lost?.isFinal === true);
  const ownIdentity = new OwnIdentity(
    identity,
    { isBootstrapping, isRewritten, quiet: facts?.quiet ?? null, whenJournaled },
    syncState,
    tableWriter,
  );
  const format = new DirectoryFormat({
    found: atLevel(facts?.format ?? firstFormat, isViewLearned ? levelOfChanges : 1),
    label: (current) => labelPut(label, identity.storeId, current),
    table: tableWriter,
  });
  const pendingRows = new TableWithPendingRows(table);
  const versions = new Versions(
    pendingRows,
    options.headCacheEntries,
    label.partitions,
    partitionOf,
    (partition, error, suspect) => damage.found(partition, error, suspect),
    options,
  );
  versions.segments.distrusted = syncState.damaged;
  versions.segments.isEnabled = () => format.level >= levelOfSegments;
  versions.tombstoneLists.isEnabled = () => format.level >= levelOfTombstoneLists;
  for (const partition of syncState.damaged) versions.markIncomplete(partition);
  for (const partition of versions.tombstones.damaged)
    damage.markOutOfSync(partition, 'its record of what was deleted was damaged');
  const marks = new BlockMarks(table);
  const past = new Mvcc({
    ...options,
    versions,
    format,
    partitions: label.partitions,
    partitionOf,
    log: runtime.log,
    unindexed: marks.unindexed,
  });
  past.newest = Math.max(past.newest, marks.newest);
  const notices = new NoticeRows(table, tableWriter, format);
  versions.newest.boundAll(Math.max(past.newestInTable, notices.newest));
  coverViewRow(versions, table, partitionOf(viewKey));
  const placement = new StoredPlacement({
    proposal,
    partitions: label.partitions,
    format,
    syncState,
    table: tableWriter,
  });
  const view = new StoredView({ format, syncState, table: tableWriter });
  return {
    table,
    facts,
    survey,
    plainJournal: PlainJournal.find(table, tableWriter, runtime.disk, survey),
    ownIdentity,
    format,
    placement,
    view,
    notices,
    versions,
    past,
    syncState,
    damage,
    tableWriter,
    pendingRows,
    marks,
    missedSince: new MissedSince(table),
  };
}

/** Passes the journal's owner its persisted state, except what must not be trusted after a data loss. */
export function restoreOwner({ table, facts }: Opened, ownerState: (suffix: string, value: Buffer) => void): void {
  const hasLostData = facts !== null && facts.lost !== null;
  for (const { key, value } of table.range(...ownerBounds)) {
    const suffix = suffixOfOwnerKey(key);
    if (!hasLostData || !isForgotten(suffix)) ownerState(suffix, bookkeepingValue(key, value));
  }
}

/** What must be durable before the store is ready. Call after the journal has been replayed. */
export function putsOfOpening(opened: Opened, { runtime, label }: OpeningOptions): Put[] {
  const { table, facts, survey, ownIdentity, versions, syncState } = opened;
  const identity = ownIdentity.current;
  const lost = facts?.lost ?? null;
  const puts = [...openingPuts(table, label, identity, facts, survey), ...versions.damagedDigests];
  if (lost !== null) {
    runtime.log.warn({ storeId: identity.storeId, incarnation: identity.incarnation, why: lost.why }, 'reborn');
    const all = Array.from({ length: label.partitions }, (_, partition) => partition);
    if (lost.isFinal !== true) syncState.markOutOfSync(all, lost.why);
  }
  if (lost !== null || syncState.count > 0) puts.push(syncState.put());
  if (opened.placement.isOpen) puts.push(openPlacementPut(identity.incarnation));
  return [...puts, ...opened.view.putsOfOpening()];
}

/** The view has neither history nor a notice, so its row is read for the bound on its leaf's versions. */
function coverViewRow({ digests, newest }: Versions, table: InventoriedTable, partition: number): void {
  const leaf = digests.leafOf(slotOf(viewKey));
  if (digests.isLeafEmpty(partition, leaf)) return;
  try {
    const row = table.get(dataKey(partition, slotOf(viewKey), viewKey));
    if (row !== undefined) newest.raise(partition, leaf, decodeRow(viewKey, row).version);
  } catch {
    // A damaged data row must not keep the store from opening. Its next reader reports it.
    newest.raise(partition, leaf, Infinity);
  }
}
