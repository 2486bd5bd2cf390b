/**
 * Memory for buffers that are needed for one write only, used again for the next.
 *
 * Node.js allocates each buffer above 4 KiB separately, and every few dozen megabytes of them make V8 collect the whole
 * heap. A scratch grows to at most about twice the largest write.
 */
import type { Allocate } from '../runtime/runtime.ts';

export class Scratch {
  #bytes = Buffer.alloc(0);
  #used = 0;

  /** The buffer is valid until `reset`. */
  readonly allocate: Allocate = (bytes) => {
    if (this.#used + bytes > this.#bytes.length) {
      this.#bytes = Buffer.allocUnsafeSlow(Math.max(bytes, 2 * this.#bytes.length));
      this.#used = 0;
    }
    return this.#bytes.subarray(this.#used, (this.#used += bytes));
  };

  reset(): void {
    this.#used = 0;
  }
}
