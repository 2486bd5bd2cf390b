/** Reads a snapshot of the cluster in table order, one digest leaf after another. */
import { byLeaf, digestAt, leafDigestBytes, nextDifference, type Layout } from '../../formats/blocks/leaves.ts';
import { TransferSize } from '../../formats/blocks/transfer-size.ts';
import { emptyBlock } from '../../formats/blocks/merge.ts';
import { digestCountOf, packDigests, unpackDigests } from '../../formats/blocks/packed-digests.ts';
import type { BackupBlock } from '../../wire/messages/backup-messages.ts';
import { fieldsOf, type Fields } from '../../wire/messages/fields.ts';
import { Tag, type Message } from '../../wire/messages/messages.ts';
import type { Key, Version } from '../../wire/messages/transaction.ts';
import type { NodeCalls } from '../node-calls.ts';

export interface ChangedLeaf {
  readonly leaf: number;
  /** The digest that a majority has; null if there is none. */
  readonly digest: Buffer | null;
  /** One replica's recent rows, unchecked. */
  readonly rows: Buffer;
}

const leavesPerRequest = { least: 1, most: 4_096 } as const;
/** If a request and its answer carry less, a delay is due to the link's jitter, and fewer leaves would not shorten it. */
const smallBytes = 1_024;

export class SnapshotBlocks {
  readonly #calls: NodeCalls;
  readonly #at: Version;
  readonly #line: string;
  readonly #leavesPerRequest = new TransferSize(leavesPerRequest.least, leavesPerRequest.most);

  /** The caller holds the snapshot. */
  constructor(calls: NodeCalls, { at, line }: { at: Version; line: string }) {
    this.#calls = calls;
    this.#at = at;
    this.#line = line;
  }

  async layout(): Promise<Layout> {
    const { leavesPerPartition } = fieldsOf(await this.#askLeaves(0, 0, emptyBlock, 0));
    return { partitions: this.#calls.router.view.partitions, leavesPerPartition };
  }

  /** The leaves from `first` on that may differ from the known digests, with their versions above `since`. */
  async *changedLeaves(layout: Layout, known: Buffer, first: number, since: Version): AsyncGenerator<ChangedLeaf[]> {
    const ask = (leaf: number): Promise<BackupBlock> | null => {
      const digests = known.subarray(leaf * leafDigestBytes);
      if (digests.length === 0) return null;
      const asked = this.#askLeaves(Math.floor(leaf / layout.leavesPerPartition), leaf, digests, since);
      // The caller may stop before it awaits this answer.
      asked.catch(() => {});
      return asked;
    };
    for (let [start, asked] = [first, ask(first)]; asked !== null;) {
      const { digests: packed, disputed, rows } = fieldsOf(await asked);
      const digests = unpackDigests(packed);
      const count = digests.length / leafDigestBytes;
      asked = ask(start + count);
      const [rowsOf, isDisputed] = [byLeaf(rows, layout.leavesPerPartition), new Set(disputed)];
      const changed = new Set(disputed.filter((leaf) => leaf < start + count));
      const before = known.subarray(start * leafDigestBytes);
      for (let i = 0; (i = nextDifference(digests, before, i)) < count; i++) changed.add(start + i);
      yield [...changed]
        .sort((a, b) => a - b)
        .map((leaf) => ({
          leaf,
          digest: isDisputed.has(leaf) ? null : digestAt(digests, leaf - start),
          rows: rowsOf.get(leaf) ?? emptyBlock,
        }));
      start += count;
    }
  }

  /** All values of the leaf, merged from the checked rows of a majority. */
  async *wholeLeaf(layout: Layout, leaf: number): AsyncGenerator<Buffer> {
    const ask = (after: Key | null): Promise<BackupBlock> => {
      const asked = this.#calls.askAny(
        Math.floor(leaf / layout.leavesPerPartition),
        (request, deadlineMs) => [Tag.backupRows, request, deadlineMs, this.#line, this.#at, leaf, after],
        Tag.backupBlock,
      );
      // The caller may stop before it awaits this answer.
      asked.catch(() => {});
      return asked;
    };
    for (let asked: Promise<BackupBlock> | null = ask(null); asked !== null;) {
      const { rows, next }: Fields<BackupBlock> = fieldsOf(await asked);
      asked = next === null ? null : ask(next);
      yield Buffer.from(rows.buffer, rows.byteOffset, rows.length);
    }
  }

  /** Asks for as many of the first leaves as the link allows. */
  async #askLeaves(partition: number, leaf: number, known: Buffer, since: Version): Promise<BackupBlock> {
    const { router } = this.#calls;
    const size = this.#leavesPerRequest;
    let [attempts, sentMs, sentBytes] = [0, 0, 0];
    const compose = (request: number, deadlineMs: number): Message => {
      if (attempts++ > 0) size.failed();
      sentMs = router.nowMs();
      const digests = packDigests(known.subarray(0, size.current * leafDigestBytes));
      sentBytes = digests.length;
      return [Tag.backupLeaves, request, deadlineMs, this.#line, this.#at, since, leaf, digests];
    };
    const answer = await this.#calls.askAny(partition, compose, Tag.backupBlock);
    const { digests, rows } = fieldsOf(answer);
    if (sentBytes + digests.length + rows.length < smallBytes) size.fitted(digestCountOf(digests));
    else size.took(digestCountOf(digests), router.nowMs() - sentMs);
    return answer;
  }
}
