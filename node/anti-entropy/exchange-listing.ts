/** The last step of a walk: compares the rows of ranges that differ (exchange-leaf.ts), and fetches the newer ones. */
import { each } from '../../client/wire/messages/flat.ts';
import { Tag, type Listed } from '../../client/wire/messages/messages.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { Topology } from '../membership/topology.ts';
import { checksumOf, isBehind } from '../store/hash.ts';
import type { Store } from '../store/store.ts';
import { pieceOf, rowBytes, type Piece } from './exchange-leaf.ts';
import {
  askedLeaves,
  exchangeSizes,
  hasBit,
  isNothing,
  keysOfEntries,
  sameBytes,
  shortLeaf,
  toldLeaves,
  type Question,
} from './exchange-messages.ts';
import { Pulls, type PullsOptions } from './exchange-pulls.ts';
import type { Range } from './exchange-ranges.ts';
import { nextBatchSize, type Asked } from './exchange-stage.ts';
import type { OpenPartitions } from './open-partitions.ts';

export interface ListingOptions extends Omit<PullsOptions, 'ended'> {
  readonly topology: Topology;
  readonly store: Pick<Store, 'tree' | 'rows' | 'head' | 'versions' | 'cold'>;
  readonly pacer: { readonly pieceBytes: number };
  /** Whether the feature level of segments is in force. */
  readonly hasSegments: boolean;
  /** Asks only for the versions in between, without reading the rows here. That proves nothing. */
  readonly only?: { readonly above: Version; readonly upTo: Version | null };
  /** Keys of ours of which the peer has no trace. It would have one unless they were deleted up to `collected`. */
  readonly vanished: (partition: number, collected: number, keys: readonly Key[]) => void;
  /** The peer is in sync and has a value of a key that counts as deleted here: our copy has lost something. */
  readonly missed: (partition: number, key: Key) => void;
  /** The peer has another value of the same version. */
  readonly conflicting: (key: Key, version: Version) => void;
}

interface Listing {
  readonly range: Range;
  readonly piece: Piece;
}

const rangesAtFirst = 4;
/** With this factor, the fingerprints of a question take as many bytes as its answer may. */
const readAheadMax = 8;

export class Listings {
  readonly ranges: Range[] = [];
  readonly pulls: Pulls;
  /** The oldest version of ours that the peer was found to lack. */
  oldestLacked: Version = Infinity;
  readonly #options: ListingOptions;
  readonly #open: OpenPartitions;
  readonly #outOfSync: ReadonlySet<number>;
  /** As many as one answer can cover, as far as is known. What it does not cover has to be read again. */
  #batchSize = rangesAtFirst;
  /** Rows that are equal take no room in an answer. While answers cover all rows asked for, questions grow by this factor. */
  #readAhead = 1;

  constructor(options: ListingOptions, open: OpenPartitions, outOfSync: ReadonlySet<number>) {
    this.#options = options;
    this.#open = open;
    this.#outOfSync = outOfSync;
    const ended = (key: Key, hasCome: boolean): void => {
      const partition = options.topology.partitionOf(key);
      if (!hasCome) open.get(partition).isComplete = false;
      open.done(partition);
    };
    this.pulls = new Pulls({ install: options.install, sizes: options.sizes, ended });
  }

  /** Asks about as many ranges as can be read in one turn; the last one perhaps in part. A cold table may interrupt it. */
  ask(request: number, atMost: number): Asked<Listed> {
    const { pacer, hasSegments, sizes: { leavesPerQuestion, rowsPerQuestion } = exchangeSizes } = this.#options;
    const workBytes = Math.min(pacer.pieceBytes, this.#readAhead * atMost);
    let rowsLeft = Math.min(rowsPerQuestion, Math.ceil(workBytes / rowBytes));
    const asked: Listing[] = [];
    for (const range of this.ranges.slice(0, Math.min(leavesPerQuestion, this.#batchSize))) {
      // `list` has a start for its first leaf only.
      if (!hasSegments && asked.length > 0 && range.after !== null) break;
      const piece = this.#pieceOf(range, request, rowsLeft, asked.length === 0);
      asked.push({ range, piece });
      rowsLeft -= piece.versions.length;
      // `list` has an end for its last leaf only. An answer that went beyond a piece would skip rows here.
      if (rowsLeft <= 0 || piece.cutAt !== null) break;
    }
    this.ranges.splice(0, asked.length);
    return {
      question: this.#questionOf(request, asked, atMost),
      keysIn: (answer) => this.#keysIn(asked, answer),
      take: (answer) => this.#take(asked, answer),
    };
  }

  #pieceOf(range: Range, salt: number, rowsMax: number, isFirst: boolean): Piece {
    const { store, only } = this.#options;
    const { partition, leaf, after } = range;
    if (only !== undefined) return { versions: [], above: only.above, have: null, cutAt: null };
    const isEmpty = isNothing(store.tree.node(partition, store.tree.depth, leaf));
    // A segment that is larger than a question would never be read whole, and so never be checked against its sum.
    const segments = store.versions.segments.of(partition, leaf);
    const readsToEnd = isFirst && segments?.fence(segments.indexBehind(after)) === after;
    const workMax = store.versions.segments.sizes.rowsPerStep;
    const options = {
      until: range.until,
      salt,
      rowsMax,
      workMax,
      readsToEnd,
      isOutOfSync: this.#outOfSync.has(partition),
    };
    return pieceOf(isEmpty ? [] : store.rows(partition, leaf, after), options);
  }

  #questionOf(request: number, asked: readonly Listing[], atMost: number): Question {
    const { store, hasSegments, only } = this.#options;
    // Up to `collected` this node has all that there is, or it is deleted.
    const aboveOf = ({ range, piece }: Listing): Version =>
      Math.max(piece.above, store.versions.tombstones.collected(range.partition));
    if (!hasSegments) {
      const leaves = askedLeaves.write(
        asked.map((one) => [one.range.partition, one.range.leaf, aboveOf(one), one.piece.have]),
      );
      return [Tag.list, request, leaves, asked[0]?.range.after ?? null, asked.at(-1)?.piece.cutAt ?? null, atMost];
    }
    const ranges = asked.flatMap((one) => {
      const { partition, leaf, after, until } = one.range;
      return [partition, leaf, after, one.piece.cutAt ?? until, aboveOf(one), one.piece.have];
    });
    return [Tag.listRanges, request, ranges, only?.upTo ?? null, atMost];
  }

  #keysIn(asked: readonly Listing[], [, , told, news, others]: Listed): Key[] {
    const mayVanish = toldLeaves
      .read(told)
      .flatMap(([collected, , met], at) =>
        (asked[at]?.piece.versions ?? []).filter(
          ([, version], i) => met !== null && version <= collected && !hasBit(met, i),
        ),
      );
    return [...keysOfEntries(news), ...keysOfEntries(others), ...mayVanish.map(([key]) => key)];
  }

  #take(asked: readonly Listing[], [, request, told, news, others, cutAt]: Listed): void {
    const { store, install } = this.#options;
    install(news);
    for (const [key, version, checksum] of each<[Key, Version, number]>(others, 3))
      this.#compareVersion(key, version, checksum);
    const named = new Set([...keysOfEntries(news), ...keysOfEntries(others)]);
    const said = toldLeaves.read(told).slice(0, asked.length);
    const count = said.length;
    this.#batchSize = nextBatchSize(this.#batchSize, asked.length, count);
    this.#readAhead = cutAt === null && count === asked.length ? Math.min(readAheadMax, 2 * this.#readAhead) : 1;
    this.ranges.unshift(...asked.slice(count).map(({ range }) => range));
    for (const [i, [collected, digest, met]] of said.entries()) {
      const { range, piece } = asked[i] as Listing;
      const end = i === count - 1 ? cutAt : null;
      const open = this.#open.get(range.partition);
      open.collected = Math.min(open.collected, collected);
      // The peer has given up the partition meanwhile.
      if (digest.length === 0) open.isComplete = false;
      if (met !== null) {
        const isUnknown = ([key]: readonly [Key, Version], at: number): boolean =>
          !hasBit(met, at) && !named.has(key) && (end === null || !isBehind(key, end));
        this.#unknownToPeer(range.partition, collected, piece.versions.filter(isUnknown));
      }
      const after = end ?? piece.cutAt;
      // A leaf often differs only by a commit in flight. Its other rows need no reading once that has arrived.
      const isSame = sameBytes(shortLeaf(store.tree, range.partition, range.leaf, request), digest);
      if (after !== null && !isSame) this.ranges.unshift({ ...range, after });
      else this.#open.done(range.partition);
    }
  }

  /** The peer has named this version of a key without sending its value. */
  #compareVersion(key: Key, version: Version, checksum: number): void {
    const { topology, store, conflicting, missed } = this.#options;
    const partition = topology.partitionOf(key);
    if (!this.#open.has(partition)) return;
    const head = store.head(key);
    const isValue = checksum !== checksumOf(key, version, null);
    const isCollected = version <= store.versions.tombstones.collected(partition);
    if (head === undefined && isValue && isCollected && this.#open.get(partition).isInSync) missed(partition, key);
    if (store.versions.isNewer(partition, key, version)) {
      this.#open.more(partition);
      return this.pulls.want(key, version);
    }
    if (version === head?.version && checksum === head.checksum) return;
    if (version === head?.version) conflicting(key, version);
    this.oldestLacked = Math.min(this.oldestLacked, head?.version ?? 0);
  }

  #unknownToPeer(partition: number, collected: number, versions: Piece['versions']): void {
    for (const [, version] of versions) this.oldestLacked = Math.min(this.oldestLacked, version);
    const keys = versions.filter(([, version]) => version <= collected).map(([key]) => key);
    if (keys.length > 0) this.#options.vanished(partition, collected, keys);
  }
}
