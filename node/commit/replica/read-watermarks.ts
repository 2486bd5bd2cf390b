/**
 * For each partition, the highest timestamp at which a committed transaction read one of its keys, or up to which a
 * digest was reported. This replica votes for no write at or below it, so those reads stay valid. That also holds after
 * a crash, once the current state is on disk.
 */
const suffixOfAll = 'readWatermarks';
const suffixOfCeiling = 'ceiling';

export class ReadWatermarks {
  readonly #timestamps: Float64Array;
  #changed = false;
  /** A lower bound for all partitions. */
  #least = 0;
  /** No closed timestamp exceeds it (ranges/closed-timestamps.ts). */
  ceiling = 0;

  constructor(partitions: number) {
    this.#timestamps = new Float64Array(partitions);
  }

  of(partition: number): number {
    return Math.max(this.#least, this.#timestamps[partition] as number);
  }

  raise(partition: number, timestamp: number): void {
    if ((this.#timestamps[partition] as number) >= timestamp) return;
    this.#timestamps[partition] = timestamp;
    this.#changed = true;
  }

  /** Raises the partitions from `first` (inclusive) to `end` (exclusive). */
  raiseBetween(first: number, end: number, timestamp: number): void {
    if (end - first === this.#timestamps.length) this.#least = Math.max(this.#least, timestamp);
    else for (let partition = first; partition < end; partition++) this.raise(partition, timestamp);
  }

  /** After a restart, the ceiling replaces the closed timestamps, which were only in memory. */
  raiseToCeiling(ceiling: number): void {
    this.ceiling = Math.max(this.ceiling, ceiling);
    this.#least = Math.max(this.#least, ceiling);
  }

  get all(): number[] {
    return [this.ceiling, this.#least, ...this.#timestamps];
  }

  /** Only for overflowed-timestamps.ts. */
  lowerTo(timestamp: number): void {
    this.#timestamps.fill(timestamp);
    this.#least = timestamp;
    this.ceiling = timestamp;
    this.#changed = true;
  }

  /** What changed since the last call, as table puts. */
  persist(): [suffix: string, value: Buffer][] {
    const ceiling = Math.max(this.ceiling, this.#least);
    const puts: [string, Buffer][] = ceiling === 0 ? [] : [[suffixOfCeiling, Buffer.from(String(ceiling))]];
    if (!this.#changed) return puts;
    this.#changed = false;
    return [...puts, [suffixOfAll, Buffer.from(this.#timestamps.slice().buffer)]];
  }

  /** Loads a row written by `persist`. Returns false for any other row. */
  restore(suffix: string, value: Buffer): boolean {
    if (suffix === suffixOfCeiling) this.raiseToCeiling(Number(value.toString()));
    if (suffix !== suffixOfAll) return suffix === suffixOfCeiling;
    value.copy(Buffer.from(this.#timestamps.buffer));
    return true;
  }
}
