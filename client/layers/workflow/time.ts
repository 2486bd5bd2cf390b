/** The deadlines of waits and retries. */
import type { Consumer } from '../queue/consumer.ts';
import type { Due } from './rows.ts';

export async function dueAfter(
  { clock, keys, signal }: Pick<Consumer, 'clock' | 'keys' | 'signal'>,
  delayMs: number,
): Promise<Extract<Due, { dueAt: number }>> {
  // `delayStartMs` reuses a reading, which may be older than a jump of the clocks.
  return { dueAt: Math.max(await clock.delayStartMs(keys, { signal }), clock.nowMs) + delayMs };
}
