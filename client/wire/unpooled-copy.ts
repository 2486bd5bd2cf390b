/**
 * A copy for bytes that are kept for long. A small buffer from Node's pool keeps its whole block alive, which is 8 KiB
 * on Node 20 and 64 KiB on Node 26.
 */
export function unpooledCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
