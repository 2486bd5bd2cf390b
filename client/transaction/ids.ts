/** The ids of `insert`: UUIDs of version 7 (RFC 9562), which begin with the time. */
import { randomBytes } from '../wire/auth/scram.ts';
import type { Environment } from '../wire/environment.ts';

/** The 12 bits after the version count the ids of one millisecond. */
const counterEnd = 0x1000;
const variant = { mask: 0x3f, bits: 0x80 } as const;

/** The ids of one handle. They always rise, even if its clock goes back. */
export class Ids {
  readonly #environment: Pick<Environment, 'clock' | 'randomUint32'>;
  #ms = 0;
  #counter = 0;

  constructor(environment: Pick<Environment, 'clock' | 'randomUint32'>) {
    this.#environment = environment;
  }

  next(): string {
    const isFull = ++this.#counter === counterEnd;
    const ms = Math.max(Math.floor(this.#environment.clock.wallMs()), isFull ? this.#ms + 1 : this.#ms);
    if (ms > this.#ms) this.#counter = 0;
    this.#ms = ms;
    const random = randomBytes(this.#environment, 8);
    random.writeUInt8((random.readUInt8(0) & variant.mask) | variant.bits, 0);
    const time = ms.toString(16).padStart(12, '0');
    const counter = this.#counter.toString(16).padStart(3, '0');
    return `${time.slice(0, 8)}-${time.slice(8)}-7${counter}-${random.toString('hex', 0, 2)}-${random.toString('hex', 2)}`;
  }
}
