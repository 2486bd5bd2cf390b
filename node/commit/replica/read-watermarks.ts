/**
 * Per partition, the highest timestamp at which a committed transaction read one of its keys, or up to which a digest was told: this
 * replica votes for no write at or below it, so what was read stays true. After a crash too, once the present state is on the disk.
 */
const suffixOfAll = 'readWatermarks';
const suffixOfCeiling = 'ceiling';

export class ReadWatermarks {
  readonly #timestamps: Float64Array;
  #changed = false;
  /** Of all partitions at once. */
  #least = 0;
  /** No bar is above it (ranges/bars.ts). */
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

  /** In the partitions from `first` to before `end`. */
  raiseBetween(first: number, end: number, timestamp: number): void {
    if (end - first === this.#timestamps.length) this.#least = Math.max(this.#least, timestamp);
    else for (let partition = first; partition < end; partition++) this.raise(partition, timestamp);
  }

  /** After a restart, in place of the bars that were there. */
  raiseToCeiling(ceiling: number): void {
    this.ceiling = Math.max(this.ceiling, ceiling);
    this.#least = Math.max(this.#least, ceiling);
  }

  /** What changed since the last call, as table puts. */
  persist(): [suffix: string, value: Buffer][] {
    const ceiling = Math.max(this.ceiling, this.#least);
    const puts: [string, Buffer][] = ceiling === 0 ? [] : [[suffixOfCeiling, Buffer.from(String(ceiling))]];
    if (!this.#changed) return puts;
    this.#changed = false;
    return [...puts, [suffixOfAll, Buffer.from(this.#timestamps.slice().buffer)]];
  }

  /** Takes back what `persist` gave. Returns false if it is something else. */
  restore(suffix: string, value: Buffer): boolean {
    if (suffix === suffixOfCeiling) this.raiseToCeiling(Number(value.toString()));
    if (suffix !== suffixOfAll) return suffix === suffixOfCeiling;
    value.copy(Buffer.from(this.#timestamps.buffer));
    return true;
  }
}
