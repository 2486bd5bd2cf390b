/** Answers requests for blocks (block-copy.ts). It remembers only each peer's latest request. */
import { BlockWriter } from '../../client/formats/blocks/block.ts';
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';
import type { ExchangeSizes } from './exchange-messages.ts';
import type { HealingTraffic } from './healing-traffic.ts';
import type { Pacer } from './pacer.ts';
import { waiting } from '../store/reading/cold-reads.ts';

type Fetch = MessageOf<typeof Tag.fetch>;

export interface BlockSourceOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'blocks' | 'syncState' | 'cold'>;
  readonly traffic: Pick<HealingTraffic, 'send'>;
  readonly pacer: Pick<Pacer, 'whenFree' | 'blockBytes'>;
  readonly during: (work: () => void) => void;
  readonly sizes?: ExchangeSizes | undefined;
}

/** Most blocks end with a small row beyond their limit. */
const spareBytes = 2_048;

export class BlockSource {
  readonly #options: BlockSourceOptions;
  readonly #waiting = new Map<string, Fetch>();

  constructor(options: BlockSourceOptions) {
    this.#options = options;
  }

  onFetch(peer: string, fetch: Fetch): void {
    this.#waiting.set(peer, fetch);
    this.#answerWhenFree(peer, fetch);
  }

  #answerWhenFree(peer: string, fetch: Fetch): void {
    const { store, traffic, pacer, during } = this.#options;
    pacer.whenFree(() =>
      during(() => {
        if (this.#waiting.get(peer) !== fetch) return;
        const retry = (): void => this.#answerWhenFree(peer, fetch);
        const answer = store.cold.read(() => this.#answer(fetch), retry, { aheadBytes: 2 * pacer.blockBytes });
        if (answer === waiting) return;
        this.#waiting.delete(peer);
        traffic.send(peer, answer);
      }),
    );
  }

  /** A new incarnation of the peer reuses request numbers. */
  peerUp(peer: string): void {
    this.#waiting.delete(peer);
  }

  #answer([, request, partitions, firstAfter, atMost]: Fetch): MessageOf<typeof Tag.fetched> {
    const { topology, store, pacer, sizes } = this.#options;
    const bytesMax = Math.min(atMost, pacer.blockBytes);
    const limits = { bytesMax, rowsMax: sizes?.rowsPerAnswer ?? Number.POSITIVE_INFINITY };
    const block = new BlockWriter(bytesMax + spareBytes);
    const declined: number[] = [];
    let finished = 0;
    for (const partition of partitions) {
      const isServed =
        partition < topology.view.partitions && topology.vouchesFor(partition) && store.syncState.isInSync(partition);
      const after = finished === 0 ? firstAfter : null;
      if (!isServed) declined.push(partition);
      else if (store.blocks.scan(partition, block, { ...limits, after }) !== null) break;
      finished++;
    }
    return [Tag.fetched, request, block.take(), finished, declined];
  }
}
