/** Preloaded into each process of a soak run. At SIGUSR2, it reports the memory that survives a full collection. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';

/** The heap and the buffers. */
export async function liveMiB(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  collect();
  // Buffers are freed in the background. The next collection waits for that.
  await nextTurn();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 2 ** 20;
}

if (isMainThread && process.send)
  process.on('SIGUSR2', () => void liveMiB().then((value) => process.send?.({ event: 'live', value })));
