/** Exponential backoff without jitter, which each caller adds in its own way. */
export function doubledMs(firstMs: number, doublings: number, maxMs: number): number {
  // The exponent is bounded because 0 * Infinity is NaN.
  return Math.min(maxMs, firstMs * 2 ** Math.min(doublings, 50));
}
