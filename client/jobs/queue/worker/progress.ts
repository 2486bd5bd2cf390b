/** Stores the progress of one attempt. It has a row of its own, because a write of the message would end the claim. */
import { DtpError } from '../../../wire/errors.ts';
import { encodeWithKeys } from '../../../keys/carried-keys.ts';
import type { Claim } from './claims.ts';
import type { Consumer } from './consumer.ts';
import { idOf } from '../rows/rows.ts';

const bytesMax = 16 * 1_024;
/** For the rows of workers that die. */
const keepMs = 86_400_000;

export class Progress {
  readonly #consumer: Consumer;
  readonly #claim: Claim;
  /** The value that the next write will store. Null deletes the row. */
  #unsent: Uint8Array | null | undefined;
  #written: Promise<void> = Promise.resolve();

  constructor(consumer: Consumer, claim: Claim) {
    this.#consumer = consumer;
    this.#claim = claim;
  }

  set(value: unknown): Promise<void> {
    const encoded = encodeWithKeys(value);
    if (encoded.length <= bytesMax) return this.#write(encoded);
    const message = `The progress of a job has ${encoded.length} bytes; the limit is ${bytesMax}.`;
    throw new DtpError('value-too-large', message, { limit: bytesMax });
  }

  clear(): Promise<void> {
    return this.#write(null);
  }

  /** One write is under way at a time, and the newest value overtakes those that wait. Never rejects. */
  #write(value: Uint8Array | null): Promise<void> {
    if (this.#unsent === undefined) this.#written = this.#written.then(() => this.#send());
    this.#unsent = value;
    return this.#written;
  }

  async #send(): Promise<void> {
    const { db, keys } = this.#consumer;
    const key = keys.progress(this.#claim.position, this.#claim.version);
    const value = this.#unsent;
    this.#unsent = undefined;
    try {
      await (value === null ? db.delete(key) : db.set(key, value, { expireInMs: keepMs }));
    } catch (error) {
      if (!this.#consumer.hasEnded) this.#consumer.report(error, idOf(this.#claim.envelope));
    }
  }
}
