/** Recomputes every hash and index row of the ledger from its entries, and compares them with the stored ones. */
import { wallMsOf } from '../wire/instants.ts';
import {
  decodeBlock,
  edgeAt,
  encodePosition,
  firstPosition,
  positionAfter,
  type Block,
} from '../formats/ledger/block.ts';
import { decodeRedaction, EntryKind, type Change } from '../formats/ledger/entry.ts';
import { chainLink, chainStart, sha256, type TreeEdge } from '../formats/ledger/hashes.ts';
import { formatRoot, type Root } from '../formats/ledger/inclusion.ts';
import { indexOf, summariesOf, type BlockIndex } from '../formats/ledger/key-index.ts';
import {
  blockKey,
  familyStart,
  framed,
  indexKey,
  segmentEntries,
  segmentOf,
  summaryKey,
  under,
  withoutPart,
} from '../formats/ledger/rows.ts';
import type { Head } from '../formats/ledger/state.ts';
import type { Key, Value } from '../wire/messages/transaction.ts';
import { keyInWords, keyOrBytes, type Problems, type Redaction } from './findings.ts';
import { storedBlocks, type RowSource } from './stored-blocks.ts';

/** A digest of index rows. Summary rows are stored in another order than they are computed, so each bucket has its own. */
class IndexDigest {
  readonly #hashes = new Map<Key, Buffer>();

  add(key: Key, value: Value): void {
    const group = key.startsWith(familyStart.summary) ? withoutPart(key) : '';
    const previous = this.#hashes.get(group) ?? chainStart;
    this.#hashes.set(group, chainLink(previous, sha256(Buffer.from(key, 'latin1')), value ?? Buffer.of()));
  }

  end(): string {
    return [...this.#hashes.values()]
      .map((hash) => hash.toString('hex'))
      .sort()
      .join();
  }
}

export class BlockCheck {
  readonly prefixes: Key[] = [];
  readonly redactions: Redaction[] = [];
  readonly #problems: Problems;
  readonly #head: Head;
  readonly #since: Root | null;
  readonly #index = new IndexDigest();
  /** The keys of the redacted entries whose redaction has not been seen yet, by index. */
  readonly #unexplained = new Map<number, Key>();
  #position = firstPosition;
  #segment: BlockIndex[] = [];
  #isBroken = false;

  constructor(problems: Problems, head: Head, since: Root | null) {
    this.#problems = problems;
    this.#head = head;
    this.#since = since;
  }

  get root(): Root {
    return { size: this.#position.size, hash: edgeAt(this.#position).rootHash };
  }

  /** Throws Malformed. */
  async run(source: RowSource, pending: readonly Change[]): Promise<void> {
    this.#compareRoot(edgeAt(firstPosition));
    for await (const { key, bytes } of storedBlocks(source)) this.#check(key, decodeBlock(bytes));
    pending.forEach((change) => this.#note(change));
    const { size } = this.#position;
    if (
      !encodePosition(this.#position).equals(encodePosition(this.#head.end)) ||
      this.#head.summarized > segmentOf(size)
    )
      this.#broken(
        `the head, which has ${this.#head.end.size} entries, does not match the ${size} entries in the blocks`,
      );
    if (this.#since !== null && this.#since.size > size)
      this.#problems.add('root', `the ledger has ${size} entries, and had ${this.#since.size} at that root`);
    for (const [index, key] of this.#unexplained)
      this.#problems.add(
        'blocks',
        `the value of ${keyInWords(key)} in entry ${index} was removed without a recorded redaction`,
      );
    const stored = new IndexDigest();
    for (const start of [familyStart.index, familyStart.summary])
      for await (const batch of source.rows(under(start))) for (const { key, value } of batch) stored.add(key, value);
    if (stored.end() !== this.#index.end())
      this.#broken('the index that finds a key’s entries does not match the blocks');
  }

  #check(key: Key, { start, entries }: Block): void {
    const first = this.#position.size;
    if (key !== blockKey(first) || !encodePosition(start).equals(encodePosition(this.#position)))
      this.#broken(`the block at entry ${start.size} does not continue the ${first} entries before it`);
    entries.forEach((entry, i) =>
      entry.value === null ? this.#unexplained.set(first + i, entry.key) : this.#note(entry),
    );
    this.#position = positionAfter({ start: this.#position, entries }, (edge) => this.#compareRoot(edge));
    const index = indexOf(entries);
    this.#index.add(indexKey(first), framed(index));
    if (segmentOf(first) >= this.#head.summarized) return;
    this.#segment.push([first, index]);
    if (this.#position.size % segmentEntries !== 0) return;
    summariesOf(this.#segment).forEach((summary, bucket) =>
      this.#index.add(summaryKey(bucket, segmentOf(first)), framed(summary)),
    );
    this.#segment = [];
  }

  #note({ kind, key, version, value }: Change): void {
    if (kind === EntryKind.prefix) this.prefixes.push(key);
    if (kind !== EntryKind.redaction) return;
    const { index, note } = decodeRedaction(value);
    if (this.#unexplained.get(index) === key) this.#unexplained.delete(index);
    this.redactions.push({ key: keyOrBytes(key), ...note, at: new Date(wallMsOf(version)) });
  }

  #compareRoot(edge: TreeEdge): void {
    if (edge.size !== this.#since?.size || edge.rootHash.equals(this.#since.hash)) return;
    const now = formatRoot({ size: edge.size, hash: edge.rootHash });
    this.#problems.add(
      'root',
      `the first ${edge.size} entries are not those of that root: they now have the root ${now}`,
    );
  }

  /** One altered entry breaks every later hash, so only the first break is reported. */
  #broken(message: string): void {
    if (!this.#isBroken) this.#problems.add('blocks', message);
    this.#isBroken = true;
  }
}
