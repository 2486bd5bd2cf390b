/** Work on many keys in several transactions. */
import { DtpError, type ErrorCode } from '../wire/errors.ts';

/** Runs `step` on the items. If it fails with one of the codes, runs it on each half instead, in order. */
export async function inHalves<T>(
  items: readonly T[],
  step: (items: readonly T[]) => Promise<void>,
  codes: readonly ErrorCode[] = ['transaction-too-large', 'conflict'],
): Promise<void> {
  if (items.length === 0) return;
  try {
    await step(items);
  } catch (error) {
    if (!(error instanceof DtpError) || !codes.includes(error.code) || items.length === 1) throw error;
    await inHalves(items.slice(0, items.length >> 1), step, codes);
    await inHalves(items.slice(items.length >> 1), step, codes);
  }
}
