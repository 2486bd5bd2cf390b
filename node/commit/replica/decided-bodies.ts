/**
 * Bounds the memory of decided transactions. One idle client can hold the watermark back for thousands of them, and their
 * records stay until it passes. In a running node, a decided record needs no body, and has none after a checkpoint and a
 * restart: it only spares a replica that missed the writes a repair.
 */
import { UNDECIDED } from '../../../client/wire/messages/transaction.ts';
import { withinMemory } from '../../runtime/memory-share.ts';
import type { CoordinatorHistories } from './coordinator-histories.ts';

/** Each sweep drops the bodies from before the previous one, so up to twice this is kept. */
const bytesPerSweep = 64 * 2 ** 20;

export class DecidedBodies {
  readonly #histories: CoordinatorHistories;
  readonly #nowMs: () => number;
  #bytes = 0;
  #sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(histories: CoordinatorHistories, nowMs: () => number) {
    this.#histories = histories;
    this.#nowMs = nowMs;
  }

  makeRoomFor(body: Uint8Array): void {
    this.#bytes += body.length;
    if (this.#bytes < withinMemory(bytesPerSweep)) return;
    for (const { records } of this.#histories) {
      for (const record of records.values())
        if (record.outcome !== UNDECIDED && record.sinceMs <= this.#sweptAtMs) record.body = null;
    }
    this.#bytes = 0;
    this.#sweptAtMs = this.#nowMs();
  }
}
