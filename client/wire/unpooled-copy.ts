/**
 * A copy for bytes that are kept for long. A small buffer from Node's pool keeps its whole block alive, which is 64 KiB.
 */
export function unpooledCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
