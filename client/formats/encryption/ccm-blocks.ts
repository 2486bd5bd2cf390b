/** The blocks that CCM feeds to AES (NIST SP 800-38C, appendix A), for an 11-byte nonce and a 16-byte tag. */
export const blockBytes = 16;
export const tagBytes = 16;
/** The most that formatting adds to a message and its associated data. */
export const formattingBytes = 4 * blockBytes;

/** 4 bytes of counter. */
const counterFlags = 0x03;
/** A 16-byte tag and 4 bytes of length. */
const macFlags = 0x3b;
const associatedFlag = 0x40;

/** A cipher context without padding that is never finalized. */
export interface OpenContext {
  update(blocks: Uint8Array): Buffer;
}

export const blocksFor = (bytes: number): number => (bytes + blockBytes - 1) >>> 4;

export class CcmBlocks {
  readonly bytes: Uint8Array;
  readonly #fields: DataView;

  constructor(length: number) {
    this.bytes = new Uint8Array(length);
    this.#fields = new DataView(this.bytes.buffer);
  }

  /** Encrypted, the first of them masks the tag, and the others the message. Returns their end. */
  writeCounters(at: number, nonce: number, length: number): number {
    const blocks = 1 + blocksFor(length);
    for (let block = 0; block < blocks; block++) this.#writeBlock(at + block * blockBytes, counterFlags, nonce, block);
    return at + blocks * blockBytes;
  }

  /** The input of the CBC-MAC. Returns its end. */
  writeMacInput(at: number, nonce: number, plain: Uint8Array, associated: Uint8Array): number {
    const hasAssociated = associated.length > 0;
    this.#writeBlock(at, hasAssociated ? macFlags | associatedFlag : macFlags, nonce, plain.length);
    let end = at + blockBytes;
    if (hasAssociated) {
      this.#fields.setUint16(end, associated.length);
      end = this.#writePadded(end + 2, associated);
    }
    return this.#writePadded(end, plain);
  }

  #writeBlock(at: number, flags: number, nonce: number, number: number): void {
    this.#fields.setUint32(at, flags << 24);
    this.#fields.setUint32(at + 4, 0);
    this.#fields.setUint32(at + 8, nonce);
    this.#fields.setUint32(at + 12, number);
  }

  #writePadded(at: number, content: Uint8Array): number {
    this.bytes.set(content, at);
    let end = at + content.length;
    while (end % blockBytes !== 0) this.bytes[end++] = 0;
    return end;
  }
}

/** Writes `length` bytes: those of the source, added to those of the key stream. */
export function mask(
  target: Uint8Array,
  targetAt: number,
  source: Uint8Array,
  sourceAt: number,
  stream: Uint8Array,
  streamAt: number,
  length: number,
): void {
  for (let i = 0; i < length; i++)
    target[targetAt + i] = (source[sourceAt + i] as number) ^ (stream[streamAt + i] as number);
}

/** Whether `stored` ends with this MAC, masked. There is no early exit, so the time does not show how much is right. */
export function hasTag(
  stored: Uint8Array,
  mac: Uint8Array,
  macAt: number,
  stream: Uint8Array,
  streamAt: number,
): boolean {
  const tagAt = stored.length - tagBytes;
  let difference = 0;
  for (let i = 0; i < tagBytes; i++)
    difference |= (mac[macAt + i] as number) ^ (stream[streamAt + i] as number) ^ (stored[tagAt + i] as number);
  return difference === 0;
}
