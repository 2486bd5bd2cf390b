/**
 * Reads a page of index entries and their rows at one timestamp. This node's own answer names the rows, so they are
 * usually read in the same round as the entries.
 *
 * Under a schema version, an update leaves unchanged entries alone. The timestamp of a current lookup must therefore cover
 * the rows too: those of the page if it is the only one, and otherwise the whole space (docs/how-features-work.md).
 */
import type { SpaceId } from '../../client/formats/space-record.ts';
import { rowPrefixesOf } from '../../client/formats/tenant-keys.ts';
import type { PackedRows } from '../../client/wire/messages/packed-rows.ts';
import { RangeFlag } from '../../client/wire/messages/range-messages.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import { keyRange, rangeOfKeys, type KeyRange } from '../../client/wire/placement/key-range.ts';
import type { SpaceRules } from '../commit/space-rules.ts';
import type { Topology } from '../membership/topology.ts';
import type { Page } from '../store/history/page.ts';
import { rowKeysIn } from './index-rows.ts';
import type { ReplicaPage, ScanFailed, Scans, ScanWanted } from './scans.ts';

export interface LookupPageOptions {
  readonly topology: Topology;
  readonly scans: Pick<Scans, 'read' | 'proposal'>;
  readonly spaceRules: Pick<SpaceRules, 'isInForce'>;
  readonly clock: { readonly now: Version };
  readonly pageRowsMax: number;
}

export interface Lookup {
  readonly space: SpaceId;
  readonly entries: ScanWanted;
  readonly scanEntries: (wanted: ScanWanted) => void;
  /** Null if the client reads all rows itself. */
  readonly mayRead: ((key: Key) => boolean) | null;
  /** The `RangeFlag` bits of the request. */
  readonly flags: number;
  /** `rows` may lack some, which the client then reads at the page's timestamp. `isOnlyPage`: that timestamp does not cover later pages. */
  readonly done: (entries: Page<PackedRows>, rows: PackedRows | undefined, isOnlyPage: boolean) => void;
}

/** The rows of a page of entries that the client may get. */
interface Targets {
  readonly entries: PackedRows;
  readonly keys: readonly Key[];
  readonly areAll: boolean;
}

export class LookupPage {
  readonly #options: LookupPageOptions;
  readonly #lookup: Lookup;
  readonly #proposed: Version;
  /** The highest timestamp of any answer so far. A node that cannot write may answer below the proposed one. */
  #at = 0;
  /** The timestamp may still rise, because it is not known to cover all acknowledged updates. */
  #isOpen: boolean;
  #isVersioned: boolean;
  /** The timestamp that the scans of the whole space have closed, or 0 while they run. */
  #spaceAt: Version | undefined;
  /** The rows that the timestamp covers, if it may lack acknowledged updates of other rows in the range. */
  #covered: ReadonlySet<Key> | undefined;
  #awaitsOwnAnswer = false;
  #running = 0;
  #hasFailed = false;
  #entries!: Page<PackedRows>;
  #targets: Targets | undefined;
  #rows: { readonly range: KeyRange; readonly page: Page<PackedRows> } | undefined;

  constructor(options: LookupPageOptions, lookup: Lookup) {
    const { at, isNewest } = lookup.entries;
    this.#options = options;
    this.#lookup = lookup;
    this.#isOpen = isNewest;
    this.#isVersioned = options.spaceRules.isInForce(lookup.space);
    // Below the updates that are undecided anywhere, each one in a busy space would cost another round.
    this.#proposed = isNewest ? options.scans.proposal(this.#isVersioned ? Math.max(at, options.clock.now) : at) : at;
  }

  read(): void {
    const { topology } = this.#options;
    const { entries, scanEntries } = this.#lookup;
    const { range, limit, isReverse } = entries;
    this.#awaitsOwnAnswer = range.end - range.first === 1 || topology.own.length === topology.view.partitions;
    scanEntries(this.#scanOf(range, { limit, isReverse, withValues: true }, (page) => (this.#entries = page)));
  }

  readonly #onAnswer = (from: string, page: ReplicaPage): void => {
    this.#isVersioned ||= page.isVersioned;
    if (!this.#awaitsOwnAnswer || from !== this.#options.topology.self) return;
    this.#awaitsOwnAnswer = false;
    this.#at = Math.max(this.#at, page.upTo);
    this.#readRowsOf(page);
  };

  /** Starts the scans that this page of entries still needs, and returns whether there are any. */
  #readRowsOf(page: Page<PackedRows>): boolean {
    const { topology, scans, pageRowsMax: limit } = this.#options;
    const { keys, areAll } = this.#targetsOf(page.rows);
    const isWhole = areAll && (page.next === null || this.#has(RangeFlag.onlyPage)) && this.#lookup.entries.limit > 0;
    const needsSpace = this.#isOpen && this.#isVersioned && !isWhole && this.#spaceAt === undefined;
    const known = this.#isOpen || this.#rows?.page.upTo === this.#at ? this.#rows?.range.only : undefined;
    const needsRows = keys.some((key) => known?.has(key) !== true);
    if (needsSpace) this.#scanSpace(0);
    if (needsRows) {
      const range = rangeOfKeys(keys, topology.partitionOf);
      const shape = { limit, isReverse: false, withValues: true };
      scans.read(this.#scanOf(range, shape, (rows) => (this.#rows = { range, page: rows })));
    }
    return needsSpace || needsRows;
  }

  /** Called whenever no scan is running. */
  #advance(): void {
    this.#awaitsOwnAnswer = false;
    if (this.#isOpen && this.#readRowsOf(this.#entries)) return;
    if (this.#isOpen) this.#fixTimestamp();
    if (this.#entries.upTo < this.#at) return this.read();
    // A removal during the lookup can move up a row from the next page.
    if (this.#hasUncoveredRow()) return this.#startOver(0);
    this.#readRowsOf(this.#entries);
    if (this.#running > 0) return;
    const rows = this.#targets?.keys.length ? this.#rows?.page.rows : undefined;
    this.#lookup.done(this.#entries, rows, this.#isVersioned && this.#has(RangeFlag.onlyPage));
  }

  #hasUncoveredRow(): boolean {
    const covered = this.#covered;
    return covered !== undefined && this.#targetsOf(this.#entries.rows).keys.some((key) => !covered.has(key));
  }

  #startOver(flags: number): void {
    new LookupPage(this.#options, { ...this.#lookup, flags }).read();
  }

  #has(flag: number): boolean {
    return (this.#lookup.flags & flag) !== 0;
  }

  #fixTimestamp(): void {
    this.#isOpen = false;
    if (this.#spaceAt === undefined) {
      if (this.#isVersioned && this.#entries.next !== null) this.#covered = new Set(this.#targets?.keys);
      return;
    }
    // A released client takes a current row that is not newer than its entry for the row at the timestamp.
    if (this.#lookup.mayRead === null) this.#scanSpace(1);
    // Later pages must not show an update that begins after this one is returned.
    else if (this.#spaceAt < this.#at) this.#scanSpace(0);
  }

  /** With a limit above 0, the replicas wait for all writes up to the timestamp. */
  #scanSpace(limit: number): void {
    const { topology, scans } = this.#options;
    const closed = ({ upTo }: Page<PackedRows>): unknown => (this.#spaceAt = Math.max(this.#spaceAt ?? 0, upTo));
    this.#spaceAt = 0;
    for (const from of rowPrefixesOf(this.#lookup.entries.range.from, this.#lookup.space)) {
      const range = keyRange(from, `${from}\xff`, topology.view.partitions);
      scans.read(this.#scanOf(range, { limit, isReverse: false, withValues: false }, closed));
    }
  }

  #targetsOf(entries: PackedRows): Targets {
    if (this.#targets?.entries === entries) return this.#targets;
    const { space, mayRead } = this.#lookup;
    if (mayRead === null) return { entries, keys: [], areAll: false };
    const all = rowKeysIn(entries, space);
    const keys = all.filter(mayRead);
    return (this.#targets = { entries, keys, areAll: keys.length === all.length });
  }

  #scanOf(
    range: KeyRange,
    { limit, isReverse, withValues }: Pick<ScanWanted, 'limit' | 'isReverse' | 'withValues'>,
    take: (page: Page<PackedRows>) => unknown,
  ): ScanWanted {
    const { entries } = this.#lookup;
    this.#running++;
    return {
      range,
      at: this.#at || this.#proposed,
      since: null,
      resume: null,
      limit,
      isReverse,
      withValues,
      isNewest: this.#isOpen,
      deadlineAtMs: entries.deadlineAtMs,
      // One replica may have all of the keys, instead of its share.
      replicaRowsMin: range.only === undefined ? 0 : limit,
      partOf: { partition: entries.range.first, onAnswer: range === entries.range ? this.#onAnswer : undefined },
      done: (page) => {
        take(page);
        this.#at = Math.max(this.#at, page.upTo);
        if (--this.#running === 0) this.#advance();
      },
      failed: this.#fail,
    };
  }

  readonly #fail: ScanFailed = (code, why) => {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    if (code !== 'unavailable' || !this.#has(RangeFlag.onlyPageIfNeeded)) return this.#lookup.entries.failed(code, why);
    this.#startOver(RangeFlag.onlyPage);
  };
}
