/**
 * AES-256-CCM (NIST SP 800-38C) with an 11-byte nonce and a 16-byte tag.
 *
 * Node.js creates a cipher context for each authenticated message, which costs more than reading or writing a row. CCM
 * needs nothing but AES in counter and CBC mode, so short messages use two contexts that stay open. Long messages use
 * OpenSSL's CCM. Both paths produce the same bytes, which a property test checks.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';

export const tagBytes = 16;
const blockBytes = 16;
const nonceBytes = 11;
/** The flags of the counter blocks: 4 bytes of counter. */
const counterFlags = 0x03;
/** The flags of the first block of the MAC: a 16-byte tag and 4 bytes of length. */
const macFlags = 0x3b;
const hasAssociatedData = 0x40;

/** Of the message and its associated data. Beyond this, OpenSSL is faster than the loops here. */
const shortBytesMax = 2_048;
const scratch = new Uint8Array(shortBytesMax + 4 * blockBytes);
const scratchFields = new DataView(scratch.buffer);
const firstBlocks = Array.from({ length: scratch.length / blockBytes + 1 }, (_, n) =>
  scratch.subarray(0, n * blockBytes),
);

const blocksFor = (bytes: number): number => (bytes + blockBytes - 1) >>> 4;

/** Both kinds of block are flags, the nonce and a 32-bit number. */
function writeBlock(at: number, flags: number, nonce: number, number: number): void {
  scratchFields.setUint32(at, flags << 24);
  scratchFields.setUint32(at + 4, 0);
  scratchFields.setUint32(at + 8, nonce);
  scratchFields.setUint32(at + 12, number);
}

function bytesOfNonce(nonce: number): Buffer {
  const bytes = Buffer.alloc(nonceBytes);
  bytes.writeUInt32BE(nonce, nonceBytes - 4);
  return bytes;
}

/** Pads to whole blocks with zeros, and returns the new end. */
function pad(end: number): number {
  let at = end;
  while (at % blockBytes !== 0) scratch[at++] = 0;
  return at;
}

interface OpenContext {
  update(blocks: Uint8Array): Buffer;
}

/** A nonce is a 32-bit number. The caller must never encrypt twice with the same key and nonce. */
export class Ccm {
  readonly #key: Buffer;
  readonly #ecb: OpenContext;
  readonly #cbc: OpenContext;
  /** The last block that the CBC context produced, which it adds to its next input. */
  readonly #chain = new Uint8Array(blockBytes);

  constructor(key: Buffer) {
    this.#key = key;
    this.#ecb = createCipheriv('aes-256-ecb', key, null);
    this.#cbc = createCipheriv('aes-256-cbc', key, this.#chain);
  }

  /** Writes the ciphertext and the tag to `target`, from `at` on. */
  encrypt(nonce: number, plain: Uint8Array, associated: Uint8Array, target: Buffer, at: number): void {
    const { length } = plain;
    if (length + associated.length > shortBytesMax) return this.#encryptLong(nonce, plain, associated, target, at);
    const stream = this.#keyStream(nonce, length);
    const mac = this.#mac(nonce, plain, associated);
    for (let i = 0; i < length; i++) target[at + i] = (plain[i] as number) ^ (stream[blockBytes + i] as number);
    for (let i = 0; i < tagBytes; i++) target[at + length + i] = (mac[i] as number) ^ (stream[i] as number);
  }

  /** Decrypts the ciphertext and tag that fill `source` from `at` on. Null unless they are authentic. */
  decrypt(nonce: number, source: Uint8Array, at: number, associated: Uint8Array): Buffer | null {
    const length = source.length - at - tagBytes;
    if (length < 0) return null;
    if (length + associated.length > shortBytesMax) return this.#decryptLong(nonce, source.subarray(at), associated);
    const stream = this.#keyStream(nonce, length);
    const plain = Buffer.allocUnsafe(length);
    for (let i = 0; i < length; i++) plain[i] = (source[at + i] as number) ^ (stream[blockBytes + i] as number);
    const mac = this.#mac(nonce, plain, associated);
    // No early exit, so that the time does not show how much of a tag is right.
    let difference = 0;
    for (let i = 0; i < tagBytes; i++)
      difference |= (mac[i] as number) ^ (stream[i] as number) ^ (source[at + length + i] as number);
    return difference === 0 ? plain : null;
  }

  /** The first block masks the tag, and the others the message. */
  #keyStream(nonce: number, length: number): Buffer {
    const blocks = 1 + blocksFor(length);
    for (let block = 0; block < blocks; block++) writeBlock(block * blockBytes, counterFlags, nonce, block);
    return this.#ecb.update(firstBlocks[blocks] as Uint8Array);
  }

  /** The CBC-MAC, valid until the next call. */
  #mac(nonce: number, plain: Uint8Array, associated: Uint8Array): Uint8Array {
    const chain = this.#chain;
    writeBlock(0, associated.length > 0 ? macFlags | hasAssociatedData : macFlags, nonce, plain.length);
    // Cancels the chaining value, so that each message starts from the zero IV.
    for (let i = 0; i < blockBytes; i++) scratch[i] = (scratch[i] as number) ^ (chain[i] as number);
    let end = blockBytes;
    if (associated.length > 0) {
      scratchFields.setUint16(end, associated.length);
      scratch.set(associated, end + 2);
      end = pad(end + 2 + associated.length);
    }
    scratch.set(plain, end);
    end = pad(end + plain.length);
    const output = this.#cbc.update(firstBlocks[end / blockBytes] as Uint8Array);
    for (let i = 0; i < blockBytes; i++) chain[i] = output[end - blockBytes + i] as number;
    return chain;
  }

  #encryptLong(nonce: number, plain: Uint8Array, associated: Uint8Array, target: Buffer, at: number): void {
    const cipher = createCipheriv('aes-256-ccm', this.#key, bytesOfNonce(nonce), { authTagLength: tagBytes });
    if (associated.length > 0) cipher.setAAD(associated, { plaintextLength: plain.length });
    // OpenSSL takes an empty array without memory for the end of the message, and computes no tag.
    target.set(cipher.update(plain.length === 0 ? scratch.subarray(0, 0) : plain), at);
    cipher.final();
    target.set(cipher.getAuthTag(), at + plain.length);
  }

  #decryptLong(nonce: number, source: Uint8Array, associated: Uint8Array): Buffer | null {
    const length = source.length - tagBytes;
    const decipher = createDecipheriv('aes-256-ccm', this.#key, bytesOfNonce(nonce), { authTagLength: tagBytes });
    decipher.setAuthTag(source.subarray(length));
    try {
      if (associated.length > 0) decipher.setAAD(associated, { plaintextLength: length });
      const plain = decipher.update(source.subarray(0, length));
      decipher.final();
      return plain;
    } catch {
      return null;
    }
  }
}
