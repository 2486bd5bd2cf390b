/** Every commit of a run, by key and version: the reference for checking lists, snapshots and watches. */
import { stamped } from '../../../client/formats/ledger/pending.ts';
import { decodeBody } from '../../../client/wire/messages/codec.ts';
import { each } from '../../../client/wire/messages/flat.ts';
import type { KeyRange } from '../../../client/wire/placement/key-range.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../monitor/get-or-add.ts';

/** What a transaction claims to have read. */
export interface Seen {
  readonly name: string;
  readonly reads: readonly (readonly [Key, Version])[];
  readonly ranges: readonly (KeyRange & { readonly at: Version })[];
}

export interface Commit extends Seen {
  readonly version: Version;
  readonly writes: readonly (readonly [Key, Value])[];
  /** Whether it deletes expired keys. */
  readonly isExpiry: boolean;
  /** When it was first acknowledged to a client or recorded by a node. */
  readonly decidedMs: number;
  /** The latest time that any voter's wall clock can have shown at its vote. */
  readonly voterClockMs: number;
}

export interface Write {
  readonly key: Key;
  readonly version: Version;
  readonly value: Value;
  readonly commit: Commit;
}

export interface Content extends Pick<Commit, 'reads' | 'ranges' | 'writes' | 'isExpiry'> {
  readonly others: readonly number[];
  /** Of an ordered batch, how far the version of each write is above the decision. Otherwise empty. */
  readonly writeOffsets: readonly number[];
}

export function contentOf(body: Uint8Array): Content {
  const [reads, writes, others = [], ranges = [], dueMs = 0, writeOffsets = []] = decodeBody(body);
  return {
    reads: [...each<[Key, Version]>(reads, 2)],
    writes: [...each<[Key, Value]>(writes, 2)],
    others,
    writeOffsets,
    isExpiry: dueMs > 0,
    ranges: [...each<[Key, Key, number, number, Version]>(ranges, 5)].map(([from, to, first, end, at]) => ({
      from,
      to,
      first,
      end,
      at,
    })),
  };
}

/** The members of an ordered batch, in order. A read must still be current at the member that writes its key, or else at the last. */
export function membersOf(batch: Content): Content[] {
  const { reads, writes, others, writeOffsets } = batch;
  const readerOf = (key: Key): number =>
    writeOffsets[writes.findIndex(([written]) => written === key)] ?? others.length - 1;
  return others.map((_, offset) => ({
    ...batch,
    reads: reads.filter(([key]) => readerOf(key) === offset),
    writes: writes.filter((_write, i) => writeOffsets[i] === offset),
  }));
}

export class Commits {
  readonly partitions: number;
  /** In the order in which they became known. */
  readonly all: Commit[] = [];
  readonly #byKey = new Map<Key, { readonly partition: number; readonly writes: Write[] }>();

  constructor(partitions: number) {
    this.partitions = partitions;
  }

  add(commit: Commit): void {
    const { version } = commit;
    this.all.push(commit);
    for (const [key, written] of commit.writes) {
      // Replicas store the ledger's pending records with their version inside.
      const value = stamped(key, version, written);
      const { writes } = getOrAdd(this.#byKey, key, () => ({
        partition: partitionOf(key, this.partitions),
        writes: [],
      }));
      writes.splice(writes.findLastIndex((write) => write.version <= version) + 1, 0, { key, version, value, commit });
    }
  }

  /** Oldest first. */
  writesOf(key: Key): readonly Write[] {
    return this.#byKey.get(key)?.writes ?? [];
  }

  /** The last write at or below the timestamp, which may be a deletion. */
  writeAt(key: Key, at: Version): Write | undefined {
    return this.writesOf(key).findLast(({ version }) => version <= at);
  }

  /** The keys in the range that were ever written, in order. */
  keysIn({ from, to, first, end }: KeyRange): Key[] {
    const keys: Key[] = [];
    for (const [key, { partition }] of this.#byKey)
      if (key >= from && key < to && partition >= first && partition < end) keys.push(key);
    return keys.sort();
  }

  rowsAt(range: KeyRange, at: Version): Write[] {
    return this.keysIn(range)
      .flatMap((key) => this.writeAt(key, at) ?? [])
      .filter(({ value }) => value !== null);
  }

  /** Ordered by version, then key. */
  changesIn(range: KeyRange, since: Version, upTo = Infinity): Write[] {
    const changes = this.keysIn(range).flatMap((key) =>
      this.writesOf(key).filter(({ version }) => version > since && version <= upTo),
    );
    return changes.sort((a, b) => a.version - b.version);
  }

  /** What a watch must report, no more and no less: a deletion only if the key existed. */
  eventsIn(range: KeyRange, since: Version, upTo = Infinity): Write[] {
    return this.changesIn(range, since, upTo).filter(
      ({ key, version, value }) => value !== null || (this.writeAt(key, version - 1)?.value ?? null) !== null,
    );
  }
}
