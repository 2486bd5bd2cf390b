/** Measures how much this node's readers wait for rows that are not in memory. */
import type { TableStatus } from '../../client/wire/messages/load.ts';

export interface Pages {
  readonly isCold: boolean;
  readonly faults: number;
  readonly waitingCount: number;
  readonly loader: { readonly busyMs: number; readonly diskReads: number; readonly delayMs: number };
}

const halfLifeMs = 3_000;

export class TableWaits {
  readonly #pages: Pages;
  #busyMs = 0;
  #share = 0;

  constructor(pages: Pages) {
    this.#pages = pages;
  }

  get status(): TableStatus {
    const { isCold, faults, waitingCount, loader } = this.#pages;
    return {
      isCold,
      waiting: waitingCount,
      waitShare: Math.round(100 * this.#share) / 100,
      waitedMs: Math.round(loader.busyMs),
      diskReads: loader.diskReads + faults,
      faults,
    };
  }

  /** What a reader has to expect. An occasional long wait counts little. */
  get delayMs(): number {
    return this.#share * this.#pages.loader.delayMs;
  }

  advance(elapsedMs: number): void {
    const { busyMs } = this.#pages.loader;
    const share = Math.min(1, (busyMs - this.#busyMs) / elapsedMs);
    this.#share = share + (this.#share - share) * 0.5 ** (elapsedMs / halfLifeMs);
    this.#busyMs = busyMs;
  }
}
