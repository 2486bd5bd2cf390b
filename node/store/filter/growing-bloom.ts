/**
 * A Bloom filter of 32-bit hashes whose memory follows its content. When a layer is full, new hashes go to another one of
 * eight times the size. The last layer takes all the rest, so beyond the memory limit only the false positives grow.
 */

const layersMax = 4;
const growth = 8;
/** A hash sets three bits in each word of one pair. */
const bytesPerPair = 8;
/** A layer at the first load has one false positive in 200 lookups, and at the second one in ten. */
const hashesPerPair = { usual: 4, crowded: 11 } as const;

export class GrowingBloom {
  readonly #layers: Int32Array[] = [];
  /** The layers together stay below the limit, because each is an eighth of the next. */
  readonly #pairsOfLast: number;
  #pairs = 0;
  #hashesInLayer = 0;

  constructor(bytesMax: number) {
    this.#pairsOfLast = (bytesMax / bytesPerPair) * (1 - 1 / growth);
  }

  get bytes(): number {
    return this.#layers.reduce((bytes, layer) => bytes + layer.byteLength, 0);
  }

  get hasGrown(): boolean {
    return this.#layers.length > 1;
  }

  get isCrowded(): boolean {
    return this.#hashesInLayer >= hashesPerPair.crowded * this.#pairs && this.hasGrown;
  }

  /** False only if the hash was never added. */
  mayHave(hash: number): boolean {
    const first = firstBitsOf(hash);
    const second = secondBitsOf(hash);
    for (const layer of this.#layers) {
      const at = pairOf(hash, layer);
      if ((first & ~(layer[at] as number)) === 0 && (second & ~(layer[at + 1] as number)) === 0) return true;
    }
    return false;
  }

  add(hash: number): void {
    if (this.mayHave(hash)) return;
    if (this.#hashesInLayer >= hashesPerPair.usual * this.#pairs && this.#layers.length < layersMax) this.#grow();
    const layer = this.#layers[0] as Int32Array;
    const at = pairOf(hash, layer);
    layer[at] = (layer[at] as number) | firstBitsOf(hash);
    layer[at + 1] = (layer[at + 1] as number) | secondBitsOf(hash);
    this.#hashesInLayer++;
  }

  #grow(): void {
    const layersLeft = layersMax - 1 - this.#layers.length;
    this.#pairs = Math.max(1, Math.floor(this.#pairsOfLast / growth ** layersLeft));
    this.#layers.unshift(new Int32Array(2 * this.#pairs));
    this.#hashesInLayer = 0;
  }
}

function pairOf(hash: number, layer: Int32Array): number {
  return 2 * ((hash >>> 1) % (layer.length >>> 1));
}

const firstBitsOf = (hash: number): number => threeBits(Math.imul(hash, 0x9e37_79b1));
const secondBitsOf = (hash: number): number => threeBits(Math.imul(hash, 0x85eb_ca77));

function threeBits(mixed: number): number {
  return (1 << (mixed >>> 27)) | (1 << ((mixed >>> 22) & 31)) | (1 << ((mixed >>> 17) & 31));
}
