/** The big-endian fields that the ledger's formats consist of (docs/formats.md). */
import { DtpError } from '../../wire/errors.ts';

/** Every parser of the ledger throws this, and nothing else, whatever the bytes. */
export class Malformed extends DtpError {
  constructor(what: string) {
    super('bad-message', `the ledger has ${what}`, { advice: 'Run dtp ledger verify.' });
  }
}

const high = 2 ** 32;

export function uint64(value: number): Buffer {
  return new ByteWriter(8).uint64(value).bytes;
}

export class ByteWriter {
  readonly bytes: Buffer;
  #at = 0;

  /** The caller must write exactly `length` bytes. */
  constructor(length: number) {
    this.bytes = Buffer.allocUnsafe(length);
  }

  uint(value: number, length: 1 | 2 | 4): this {
    this.#at = this.bytes.writeUIntBE(value, this.#at, length);
    return this;
  }

  uint64(value: number): this {
    return this.uint(Math.floor(value / high), 4).uint(value % high, 4);
  }

  put(bytes: Uint8Array): this {
    this.bytes.set(bytes, this.#at);
    this.#at += bytes.length;
    return this;
  }

  /** A binary string after its length. */
  key(key: string): this {
    this.uint(key.length, 2);
    this.#at += this.bytes.write(key, this.#at, 'latin1');
    return this;
  }
}

export class ByteReader {
  readonly #bytes: Buffer;
  readonly #what: string;
  #at = 0;

  /** `what` names the structure in errors, such as "a block". */
  constructor(bytes: Uint8Array, what: string) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#what = what;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  require(holds: boolean, fault: string): asserts holds {
    if (!holds) throw new Malformed(`${this.#what} ${fault}`);
  }

  uint(length: 1 | 2 | 4): number {
    return this.#bytes.readUIntBE(this.#advance(length), length);
  }

  uint64(): number {
    const value = this.uint(4) * high + this.uint(4);
    this.require(Number.isSafeInteger(value), 'with a number above 2^53 - 1');
    return value;
  }

  take(length: number): Buffer {
    return this.#bytes.subarray(this.#advance(length), this.#at);
  }

  key(): string {
    return this.#bytes.toString('latin1', this.#advance(this.uint(2)), this.#at);
  }

  end(): void {
    this.require(this.left === 0, 'with bytes after its end');
  }

  #advance(length: number): number {
    this.require(length <= this.left, 'that is cut short');
    this.#at += length;
    return this.#at - length;
  }
}
