/** Lets several parts read how busy the processor is. Each reading of the runtime starts a new period, and a short one is noise. */
import type { Runtime } from '../runtime/runtime.ts';

const periodMsMin = 400;

export function recentBusyShare(runtime: Pick<Runtime, 'busyShare' | 'clock'>): () => number {
  let last = { share: 0, atMs: -Infinity };
  return () => {
    const nowMs = runtime.clock.monotonicMs();
    if (nowMs - last.atMs >= periodMsMin) last = { share: runtime.busyShare?.() ?? 0, atMs: nowMs };
    return last.share;
  };
}
