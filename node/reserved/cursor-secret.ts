/**
 * The secret behind the keys with which clients seal cursors. The first request for it creates it, so most databases have none. Nodes of
 * earlier releases keep and forward it like any system key, so it needs no feature level.
 */
import { hmac } from '../../client/wire/auth/scram.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { reservedKey } from '../../client/wire/placement/reserved-keys.ts';
import type { Notices } from './notices.ts';
import type { OwnCommits } from './own-commits.ts';

const secretKey = reservedKey('cursors');
const secretBytes = 32;

export interface CursorSecretOptions {
  readonly notices: Pick<Notices, 'get'>;
  readonly ownCommits: Pick<OwnCommits, 'write'>;
  readonly randomUint32: () => number;
  readonly isReadOnly: boolean | undefined;
}

/** `pending`: another node may be creating the secret. `none`: it cannot be created now. */
export type KeyOutcome = Uint8Array | 'pending' | 'none';

export class CursorSecret {
  readonly #options: CursorSecretOptions;

  constructor(options: CursorSecretOptions) {
    this.#options = options;
  }

  /** Each scope has a key of its own, so that the key of one tenant opens no cursor of another. */
  keyFor(scope: string, done: (outcome: KeyOutcome) => void): void {
    const { notices, ownCommits, randomUint32, isReadOnly } = this.#options;
    const derive = (secret: Uint8Array): void => done(hmac(secret, `cursor ${scope}`));
    const known = notices.get(secretKey)?.value ?? null;
    if (known !== null) return derive(known);
    if (isReadOnly === true) return done('none');
    const secret = new Uint8Array(Uint32Array.from({ length: secretBytes / 4 }, randomUint32).buffer);
    // If several requests create it, only one commits.
    ownCommits.write(secretKey, secret, 0, ([tag]) => {
      if (tag === Tag.committed) derive(secret);
      else done(tag === Tag.aborted ? 'pending' : 'none');
    });
  }
}
