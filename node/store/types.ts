/** What the store takes and gives. */
import type { EXPIRED } from '../../client/wire/messages/range-messages.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import type { Put, Table } from '../runtime/runtime.ts';
import type { StoreLabel } from './meta.ts';
import type { JournalRecord } from './records.ts';
import type { Miss } from '../runtime/lmdb/page-cache.ts';

export interface StoreOptions {
  /** Size of a journal file. */
  readonly journalSegmentBytes: number;
  /** Records written at once; a bigger single record makes a block of its own. */
  readonly journalBlockBytesMax: number;
  /** Committed versions held outside the table, with what the journal has not written yet. At this bound the store is `full`. */
  readonly overlayBytesMax: number;
  /** Of the journal, what a restart would have to read. At this bound the store is `full`, too. */
  readonly journalBytesMax: number;
  readonly checkpointIntervalMs: number;
  /** Rows per batch of the table. */
  readonly checkpointSliceKeys: number;
  /** Keys whose version is remembered without asking the table. */
  readonly headCacheEntries: number;
  /** The memory for keys that came in blocks and are not indexed yet. Defaults to `overlayBytesMax`. */
  readonly unindexedBytesMax?: number | undefined;
  /** Levels of the tree of digests, the same on all nodes for ever; as the number of partitions asks for, unless told. */
  readonly digestDepth?: number | undefined;
  readonly segmentSizes?: SegmentSizes | undefined;
}

/** How large leaves are divided (segments/). Only tests change these. */
export interface SegmentSizes {
  /** One key in so many ends a segment. */
  readonly rowsPerFence: number;
  /** A smaller leaf is not divided. */
  readonly largeLeafRows: number;
  /** The rows that the background division reads in one step. */
  readonly rowsPerStep: number;
}

/** What the store needs of whoever writes the journal. */
export interface JournalOwner {
  /** After the replay, in a store that goes on from a recovery point: all of it counts as in sync, unless this says otherwise. */
  lossAccepted?(): void;
  /**
   * Takes back a record of the journal, in order, while the store opens; `store.segment` is the one it lies in. May install and ask for
   * heads.
   */
  replay(record: JournalRecord): void;
  /**
   * Records that lie in segments before this one and say what neither the installed versions nor the persisted state say
   * (as of now: it is asked in the turn in which the overlay is frozen). They are journalled again, and those segments go.
   */
  carry(beforeSegment: number): JournalRecord[];
  /**
   * The owner's small state, as far as it changed since the last call: key suffix, and value or null to remove it. Together
   * with the versions installed so far it must make up for every record of a transaction that is decided.
   */
  persist(): [suffix: string, value: Buffer | null][];
}

export interface Head {
  readonly version: Version;
  readonly tombstone: boolean;
  readonly checksum: number;
}

export interface Entry {
  readonly version: Version;
  /** Null for a tombstone. */
  readonly value: Value;
}

/** How a version comes to a replica: as the outcome of a transaction, of one that deletes what has run out, or from another replica. */
export type Origin = 'commit' | 'expiry' | 'copy';

export interface VersionListener {
  /** `before` has a value unless that is in the table alone. Version 0 is none. */
  replacing(partition: number, key: Key, before: Head & Partial<Entry>, version: Version, value: Value): void;
  /** An outcome was applied, after which `newest` is the key's version. */
  committed(partition: number, key: Key, version: Version, value: Value | typeof EXPIRED, newest: Version): void;
  /** Its row was read again, and is sound. */
  checked(key: Key): void;
  /** Rows are lost, or mended, of which it hears nothing else. */
  damaged(): void;
}

/** Rows that are written together, or that must be loaded before the next step. `work`: as much as so many data rows. */
export type Step = { readonly puts: Put[]; readonly work: number } | Miss;

/** What a checkpoint writes before its data rows, which is `work`, and after them. Each step is made when the last one is durable. */
export interface SideWork {
  readonly work: number;
  readonly before: Iterable<Step>;
  readonly after: Iterable<Step>;
}

export interface StoreStats {
  readonly flushes: number;
  readonly journalBytesWritten: number;
  /** Journal files, spare ones included. */
  readonly journalSegments: number;
  /** What a restart would have to read of them. */
  readonly journalBytes: number;
  /** Bytes, as estimated, of records that are not durable yet. */
  readonly backlogBytes: number;
  readonly checkpoints: number;
  /** Rows written by all of them. */
  readonly checkpointKeys: number;
  readonly overlayBytes: number;
  /** What the last one took. */
  readonly lastCheckpointMs: number;
  /** How long ago it ended; null before the first. */
  readonly sinceCheckpointMs: number | null;
  /** Data rows that were found damaged since the start. */
  readonly damagedRows: number;
  /** What the start took. */
  readonly replayedRecords: number;
  readonly replayMs: number;
  readonly replayedBytes: number;
}

/** What the table holds between two checkpoints. */
export interface Rest {
  /** See `Journal.retireFiles`. */
  readonly journal: { retireFiles(done: () => void): void };
  readonly table: Table;
  readonly label: StoreLabel & { readonly storeId: string; readonly incarnation: number };
  /** Of all data rows in the table. */
  readonly digest: Uint8Array;
}
