/**
 * Votes and heartbeats queue behind a page on a link. A whole page occupies a narrow link for seconds, which delays every
 * commit and makes sound replicas look slow. So a node asks for as many bytes as its last pages have shown to arrive in time.
 */
import { limits } from '../../client/wire/limits.ts';

/** A link of 2 Mbit/s carries the least in about 0.1 s. Smaller pages would cost more round trips than they save. */
const valueBytes = { min: limits.pageBytesTarget / 16, first: limits.pageBytesTarget / 4 } as const;

export class PageSize {
  #bytes: number = valueBytes.first;

  /** The bytes of values after which a replica should end its page. Undefined if the protocol's limit is enough. */
  get valueBytesMax(): number | undefined {
    return this.#bytes < limits.pageBytesTarget ? Math.ceil(this.#bytes) : undefined;
  }

  /** A page with so many bytes of values has arrived. */
  learn(bytes: number, tookMs: number, targetMs: number): void {
    // Something other than its size has delayed a small page.
    if (bytes < valueBytes.min) return;
    const timelyBytes = (bytes * targetMs) / tookMs;
    this.#bytes = Math.max(timelyBytes, tookMs > targetMs ? valueBytes.min : this.#bytes);
  }
}
