/**
 * V8 compiles code on the assumption that no ArrayBuffer is ever detached, and discards all such code when the first
 * one is. The first checkpoint detaches one, by growing WebAssembly's memory, so a node under load would compile its
 * hot paths twice. Detaching a buffer before anything is compiled avoids that.
 */
export function avoidRecompilation(): void {
  const buffer = new ArrayBuffer(1);
  structuredClone(buffer, { transfer: [buffer] });
}
