/** Answers requests for blocks (block-copy.ts). It remembers only each peer's latest request. */
import { BlockWriter } from '../../client/formats/blocks/block.ts';
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';
import type { ExchangeSizes } from './exchange-messages.ts';
import type { HealingTraffic } from './healing-traffic.ts';
import type { Pacer } from './pacer.ts';
import { waiting } from '../store/reading/cold-reads.ts';

export interface BlockSourceOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'blocks' | 'syncState' | 'cold'>;
  readonly traffic: Pick<HealingTraffic, 'send'>;
  readonly pacer: Pick<Pacer, 'hurry' | 'whenFree' | 'blockBytes'>;
  readonly after: (delayMs: number, action: () => void) => unknown;
  readonly during: (work: () => void) => void;
  readonly sizes?: ExchangeSizes | undefined;
}

/** What is still to be sent for a request. */
interface Remainder {
  readonly request: number;
  readonly partitions: readonly number[];
  readonly after: Key | null;
  readonly blockBytes: number;
  readonly bytes: number;
  readonly blocks: number;
}

/** Most blocks end with a small row beyond their limit. */
const spareBytes = 2_048;
const blocksPerRequestMax = 8;

export class BlockSource {
  readonly #options: BlockSourceOptions;
  readonly #waiting = new Map<string, Remainder>();

  constructor(options: BlockSourceOptions) {
    this.#options = options;
  }

  onFetch(peer: string, fetch: MessageOf<typeof Tag.fetch>): void {
    const [, request, partitions, after, atMost] = fetch;
    const blockBytes = Math.max(1, atMost);
    const { totalBytes } = namesOf(fetch);
    const wanted =
      Number.isSafeInteger(totalBytes) && Number(totalBytes) > 0
        ? { bytes: Number(totalBytes), blocks: blocksPerRequestMax }
        : { bytes: blockBytes, blocks: 1 };
    const remainder = { request, partitions, after, blockBytes, ...wanted };
    this.#waiting.set(peer, remainder);
    this.#options.pacer.hurry();
    this.#answerWhenFree(peer, remainder);
  }

  /** A new incarnation of the peer reuses request numbers. */
  peerUp(peer: string): void {
    this.#waiting.delete(peer);
  }

  #answerWhenFree(peer: string, remainder: Remainder): void {
    const { store, traffic, pacer, after, during } = this.#options;
    const answer = (): void => {
      if (this.#waiting.get(peer) !== remainder) return;
      const retry = (): void => this.#answerWhenFree(peer, remainder);
      const read = store.cold.read(() => this.#read(remainder), retry, { aheadBytes: 2 * pacer.blockBytes });
      if (read === waiting) return;
      const { fetched, next } = read;
      if (next === null) {
        this.#waiting.delete(peer);
        return traffic.send(peer, fetched);
      }
      this.#waiting.set(peer, next);
      traffic.send(peer, addNames(fetched, { hasMore: true }));
      // In a later turn, so that this block leaves and waiting calls are served.
      after(0, () => this.#answerWhenFree(peer, next));
    };
    pacer.whenFree(() => during(answer));
  }

  #read(remainder: Remainder): { fetched: MessageOf<typeof Tag.fetched>; next: Remainder | null } {
    const { topology, store, pacer, sizes } = this.#options;
    const { request, partitions, bytes, blocks } = remainder;
    // The blocks are equal in size, because a small last one would cost the receiver a whole flush.
    const count = Math.ceil(bytes / Math.min(remainder.blockBytes, pacer.blockBytes));
    const bytesMax = Math.ceil(bytes / count);
    const limits = { bytesMax, rowsMax: sizes?.rowsPerAnswer ?? Number.POSITIVE_INFINITY };
    const block = new BlockWriter(bytesMax + spareBytes);
    const declined: number[] = [];
    let { after } = remainder;
    let finished = 0;
    for (const partition of partitions) {
      const isServed =
        partition < topology.view.partitions && topology.vouchesFor(partition) && store.syncState.isInSync(partition);
      if (!isServed) declined.push(partition);
      after = isServed ? store.blocks.scan(partition, block, { ...limits, after }) : null;
      if (after !== null) break;
      finished++;
    }
    const left = { partitions: partitions.slice(finished), after, bytes: bytes - block.bytes, blocks: blocks - 1 };
    const next = after !== null && left.bytes > 0 && left.blocks > 0 ? { ...remainder, ...left } : null;
    return { fetched: [Tag.fetched, request, block.take(), finished, declined], next };
  }
}
