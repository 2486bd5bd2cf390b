/**
 * Encrypts the bound of a cursor that stands at a row which `where` has left out. The nodes derive the key from a secret of the database,
 * so every process that may list the range can open the cursor.
 *
 * A sealed bound is a nonce, the padded bound under AES-256-GCM, and the tag. The nonce is a keyed hash of the content, so that sealing
 * needs no randomness, and a nonce is repeated only with the same content.
 */
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import { perRouter } from '../connection/per-router.ts';
import type { Router } from '../connection/routing.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { invalid, type OperationOptions } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { Tag } from '../wire/messages/messages.ts';
import { levelOfWholeSpaces, NEWEST, RangeFlag } from '../wire/messages/range-messages.ts';
import type { KeyRange } from '../wire/placement/key-range.ts';
import { keyScopeOf, type Place } from './cursor.ts';
import { asking } from './page-call.ts';
import { noKeys } from './pages.ts';

const algorithm = 'aes-256-gcm';
const nonceBytes = 12;
const authTagLength = 16;
/** Padding hides the length of a key. */
const blockBytes = 64;
/** A list goes on without the key, so it does not wait long for it. */
const prepareMsMax = 2_000;

interface CursorKey {
  readonly bytes: Uint8Array;
  /** Another timeline may have another secret. */
  readonly line: string;
}

/** By scope. */
const keysOf = perRouter(() => new LRUCache<string, CursorKey>({ max: 1_000 }));

const hash = (key: Uint8Array, text: string): Buffer => createHmac('sha256', key).update(text, 'latin1').digest();

export function sealBound(key: Uint8Array, subject: string, bound: EncodedKey): string {
  const padded = `${bound}\x01`.padEnd(blockBytes * Math.ceil((bound.length + 1) / blockBytes), '\0');
  const nonce = hash(key, `nonce ${subject} ${bound}`).subarray(0, nonceBytes);
  const cipher = createCipheriv(algorithm, hash(key, `key ${subject}`), nonce, { authTagLength });
  return Buffer.concat([nonce, cipher.update(padded, 'latin1'), cipher.final(), cipher.getAuthTag()]).toString(
    'latin1',
  );
}

/** Undefined if the bound was changed, or was sealed with another key or for another subject. */
export function openBound(key: Uint8Array, subject: string, sealed: string): EncodedKey | undefined {
  const bytes = Buffer.from(sealed, 'latin1');
  try {
    const nonce = bytes.subarray(0, nonceBytes);
    const decipher = createDecipheriv(algorithm, hash(key, `key ${subject}`), nonce, { authTagLength });
    decipher.setAuthTag(bytes.subarray(-authTagLength));
    const padded = Buffer.concat([decipher.update(bytes.subarray(nonceBytes, -authTagLength)), decipher.final()]);
    return padded.toString('latin1', 0, padded.lastIndexOf(1));
  } catch {
    return undefined;
  }
}

/** Seals and opens the cursors of one list. */
export class CursorSeal {
  readonly #router: Router;
  readonly #range: KeyRange;
  readonly #scope: string;
  readonly #options: OperationOptions;
  #key: CursorKey | undefined;
  #isPrepared = false;

  constructor(router: Router, range: KeyRange, { timeoutMs, signal }: OperationOptions) {
    this.#router = router;
    this.#range = range;
    this.#scope = keyScopeOf(range);
    this.#options = { timeoutMs, signal };
  }

  /** Tries once to get the key. While there is a node of 0.7.0, another process might not get it. */
  async prepare(line: string | null): Promise<void> {
    if (this.#isPrepared || this.#router.hasMemberBelow(levelOfWholeSpaces)) return;
    this.#isPrepared = true;
    const { timeoutMs = prepareMsMax, signal } = this.#options;
    try {
      await this.#load(line, { timeoutMs: Math.min(timeoutMs, prepareMsMax), signal });
    } catch (error) {
      // If the cause concerns the list too, its next page reports it.
      if (!(error instanceof DtpError)) throw error;
    }
  }

  canSeal(line: string | null): boolean {
    return this.#key?.line === line;
  }

  /** Precondition: `canSeal`. */
  sealed(subject: string, place: Place): Place {
    return { ...place, bound: sealBound((this.#key as CursorKey).bytes, subject, place.bound), isSealed: true };
  }

  /** @throws DtpError `invalid-argument`; `history-gone` if the cursor is from before a restore. */
  async open(subject: string, { line, bound: sealed }: Place, cursor: unknown): Promise<EncodedKey> {
    const key = await this.#load(line, this.#options);
    if (key === undefined)
      throw new DtpError('unavailable', 'The node could not provide the key of this sealed cursor.');
    const bound = openBound(key.bytes, subject, sealed);
    if (bound !== undefined) return bound;
    if (key.line === line) throw invalid('cursor', 'the cursor of a list', cursor);
    const message = 'cursor: this cursor is from before a restore, or from another cluster.';
    throw new DtpError('history-gone', message, { argument: 'cursor', value: cursor });
  }

  async #load(wantedLine: string | null, options: OperationOptions): Promise<CursorKey | undefined> {
    const keys = keysOf(this.#router);
    this.#key = keys.get(this.#scope);
    if (this.canSeal(wantedLine)) return this.#key;
    // The node checks the right to read the range, and so grants the key of its family.
    const { from, to, first, end } = this.#scope === '' ? noKeys(this.#router) : this.#range;
    const { cursorKey, line } = await asking(
      this.#router,
      options,
    )({
      route: { partition: first, detour: null },
      isWatch: false,
      compose: (...head) => [Tag.range, ...head, from, to, first, end, NEWEST, 0, RangeFlag.cursorKey, null],
    });
    this.#key = cursorKey && { bytes: new Uint8Array(cursorKey), line };
    keys.set(this.#scope, this.#key);
    return this.#key;
  }
}
