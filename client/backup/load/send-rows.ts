/** Gives rows the version of the load, computes their digests, and sends them in blocks to the replicas. */
import { BlockReader, BlockWriter } from '../../wire/blocks/block.ts';
import { byLeaf, digestAt, LeafDigest, leafDigestBytes, type Layout } from '../../wire/blocks/leaves.ts';
import { DtpError } from '../../wire/errors.ts';
import { wallMsOf } from '../../wire/instants.ts';
import { Tag } from '../../wire/messages/messages.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { isTupleKey } from '../../wire/placement/tuple-keys.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import type { NodeCalls } from '../node-calls.ts';
import type { Rows } from '../rows.ts';

export interface SendOptions {
  readonly layout: Layout;
  readonly markVersion: Version;
  readonly version: Version;
  readonly blockBytes: number;
  readonly isWanted: (node: string, leaf: number) => boolean;
  readonly onProgress: (rows: number) => void;
}

export interface RowCounts {
  /** The rows that belong in the cluster, and those of them that were sent to some replica. */
  keys: number;
  written: number;
  expired: number;
  malformed: number;
}

const blocksInFlightMax = 2;

/** A node that fails gets nothing more in this pass. The comparison of digests shows what it lacks. */
class NodeQueue {
  readonly #send: (block: Buffer) => Promise<boolean>;
  readonly #inFlight: Promise<boolean>[] = [];
  #parts: Buffer[] = [];
  #hasFailed = false;
  bytes = 0;

  constructor(send: (block: Buffer) => Promise<boolean>) {
    this.#send = send;
  }

  add(rows: Buffer): void {
    // A copy, so that a few rows do not keep their whole block in memory.
    this.#parts.push(Buffer.from(rows));
    this.bytes += rows.length;
  }

  async flush(): Promise<void> {
    const block = Buffer.concat(this.#parts);
    [this.#parts, this.bytes] = [[], 0];
    await this.drain(blocksInFlightMax - 1);
    if (this.#hasFailed || block.length === 0) return;
    const sending = this.#send(block);
    // `drain` reports a failure.
    sending.catch(() => {});
    this.#inFlight.push(sending);
  }

  async drain(downTo = 0): Promise<void> {
    while (this.#inFlight.length > downTo)
      if (!(await (this.#inFlight.shift() as Promise<boolean>))) this.#hasFailed = true;
  }
}

/** `source` must be in table order. Every pass over it gives the same blocks and digests. */
export async function sendRows(
  calls: NodeCalls,
  source: Rows,
  { layout, markVersion, version, blockBytes, isWanted, onProgress }: SendOptions,
): Promise<RowCounts & { digests: Buffer }> {
  const { router } = calls;
  const counts: RowCounts = { keys: 0, written: 0, expired: 0, malformed: 0 };
  const digests = Buffer.alloc(layout.partitions * layout.leavesPerPartition * leafDigestBytes);
  const queues = new Map<string, NodeQueue>();
  for (const { id } of router.members) {
    const send = async (block: Buffer): Promise<boolean> =>
      !(
        (await calls.ask(id, (request) => [Tag.loadBlock, request, markVersion, block], Tag.blockLoaded)) instanceof
        DtpError
      );
    queues.set(id, new NodeQueue(send));
  }
  const distribute = async (block: Buffer): Promise<void> => {
    for (const [leaf, rows] of byLeaf(block, layout.leavesPerPartition)) {
      const digest = new LeafDigest(digestAt(digests, leaf));
      const nodes = router.groupOf(Math.floor(leaf / layout.leavesPerPartition)).filter((node) => isWanted(node, leaf));
      for (const row = new BlockReader(rows); row.next(); counts.written += Number(nodes.length > 0)) digest.add(row);
      digests.set(digest.bytes, leaf * leafDigestBytes);
      for (const node of nodes) queues.get(node)?.add(rows);
    }
    for (const queue of queues.values()) if (queue.bytes >= blockBytes) await queue.flush();
    onProgress(counts.keys + counts.expired + counts.malformed);
  };
  const writer = new BlockWriter();
  const nowMs = wallMsOf(version);
  for await (const batch of source) {
    for (const { key, value } of batch) {
      const kind = !isTupleKey(key) ? 'malformed' : (dueMsOf(value, version) ?? Infinity) <= nowMs ? 'expired' : 'keys';
      counts[kind]++;
      if (kind === 'keys') writer.add(router.partitionOf(key), key, version, value);
      if (writer.bytes >= blockBytes) await distribute(writer.take());
    }
  }
  await distribute(writer.take());
  for (const queue of queues.values()) await queue.flush();
  for (const queue of queues.values()) await queue.drain();
  return { ...counts, digests };
}
