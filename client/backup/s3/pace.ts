/** Learns how fast a store answers, and so how long a request may be silent before it is repeated. */

/** AWS advises repeating a small request after about this time. */
const silenceMs = 2_000;
/** An upload is silent while the system's send buffer drains, and while the store writes it. */
const bytesPerMs = 500;
/** The share of a slow answer's excess that remains after the next answer. */
const decay = 0.8;
/** A pause of this process looks like a very slow answer. */
const slownessMax = 4;

const usualMs = (bytes: number): number => silenceMs + bytes / bytesPerMs;

export class Pace {
  /** Receives the method and the key, or the prefix, of each request that the store has served. */
  readonly listeners = new Set<(request: string) => void>();
  /** The time of recent answers, as a share of `usualMs`. */
  #slowness = 0;

  /** By how much the limits for silence are stretched, because the store has been slow. */
  get factor(): number {
    return Math.max(1, 2 * this.#slowness);
  }

  /** For a request with a body of this size, which has already been silent `stalls` times. */
  silenceMsMax(bytes: number, stalls: number): number {
    return usualMs(bytes) * this.factor * 2 ** stalls;
  }

  /** `bytes` counts both directions. */
  answered(request: string, bytes: number, ms: number): void {
    this.#slowness = Math.max(decay * this.#slowness, Math.min(slownessMax, ms / usualMs(bytes)));
    for (const listener of this.listeners) listener(request);
  }
}
