/** Limits the memory held by responses that authenticated clients do not read. */
import { withinMemory } from '../runtime/memory-share.ts';

const MiB = 1_024 * 1_024;

export const backlogBounds = {
  /** A client that requests many large values may exceed this briefly, up to the limit that every session has. */
  bytesMax: 16 * MiB,
  graceMs: 5_000,
  totalBytesMax: 256 * MiB,
} as const;

interface Receiver {
  readonly open: boolean;
  readonly queuedBytes: number;
}

export class Backlog<R extends Receiver> {
  #aboveSinceMs = new Map<R, number>();

  /** Returns the receivers to disconnect. */
  overLimit(receivers: Iterable<R>, nowMs: number): R[] {
    const { bytesMax, graceMs, totalBytesMax } = backlogBounds;
    const waiting = [...receivers]
      .filter(({ open, queuedBytes }) => open && queuedBytes > 0)
      .sort((a, b) => b.queuedBytes - a.queuedBytes);
    const above = waiting.filter(({ queuedBytes }) => queuedBytes > bytesMax);
    this.#aboveSinceMs = new Map(above.map((each) => [each, this.#aboveSinceMs.get(each) ?? nowMs]));
    let total = waiting.reduce((sum, { queuedBytes }) => sum + queuedBytes, 0);
    return waiting.filter((each) => {
      const isOver = total > withinMemory(totalBytesMax) || nowMs - (this.#aboveSinceMs.get(each) ?? nowMs) >= graceMs;
      if (isOver) total -= each.queuedBytes;
      return isOver;
    });
  }
}
