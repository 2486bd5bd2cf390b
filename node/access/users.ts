/** One version of the user record, indexed for lookups. */
import { decodeAccess, firstRecord, type AccessRecord, type UserRecord } from '../../client/wire/auth/access-record.ts';
import { tokenIdOf } from '../../client/wire/auth/login.ts';
import { hmac, isSame, keyBytes, saltBytes, type Verifier } from '../../client/wire/auth/scram.ts';
import type { Value, Version } from '../../client/wire/messages/transaction.ts';
import { invariant } from '../invariant.ts';
import { allRights, noRights, Rights } from './rights.ts';
import { grantOf, type IsTenant } from './tenant-roles.ts';

/**
 * A client's identity and the credential that proved it. It is valid while the user record contains that credential.
 */
export type Identity = { readonly name: string } & (
  | { readonly by: 'secret'; readonly verifier: Verifier }
  | { readonly by: 'certificate'; readonly validFromMs: number }
  | { readonly by: 'rescue'; readonly verifier: Verifier; readonly untilMs: number }
  // A machine that connects as a client with a node certificate, in order to start or to join.
  | { readonly by: 'node' }
);

export type SecretIdentity = Extract<Identity, { verifier: Verifier }>;

export class Users {
  /** 0 if there is no record. Then only administrators can log in, and the mask need not hide anything from them. */
  readonly version: Version;
  readonly bytes: Value;
  readonly record: AccessRecord;
  readonly #users: ReadonlyMap<string, { readonly user: UserRecord; readonly rights: Rights }>;
  readonly #tokens = new Map<string, SecretIdentity>();

  constructor(version: Version, bytes: Value, isTenant: IsTenant = () => false) {
    const record = bytes === null ? firstRecord(new Uint8Array(keyBytes)) : decodeAccess(bytes);
    invariant(typeof record !== 'string', 'an invalid user record was committed');
    this.version = version;
    this.bytes = bytes;
    this.record = record;
    const roles = new Map(record.roles.map((role) => [role.name, grantOf(role, isTenant)]));
    const rightsOf = (user: UserRecord): Rights => new Rights(user.roles.flatMap((name) => roles.get(name) ?? []));
    this.#users = new Map(record.users.map((user) => [user.name, { user, rights: rightsOf(user) }]));
    for (const { name, tokens } of record.users) {
      for (const verifier of tokens) this.#tokens.set(tokenIdOf(verifier), { name, by: 'secret', verifier });
    }
  }

  /** A name without a password gets a decoy salt, which is the same on every call and node and costs the same work. */
  saltOf(name: string): Uint8Array {
    const decoy = hmac(this.record.mask, `salt ${name}`).subarray(0, saltBytes);
    return this.#users.get(name)?.user.password?.salt ?? decoy;
  }

  withPassword(name: string): SecretIdentity | null {
    const verifier = this.#users.get(name)?.user.password ?? null;
    return verifier && { name, by: 'secret', verifier };
  }

  withToken(id: string): SecretIdentity | null {
    return this.#tokens.get(id) ?? null;
  }

  /** The earliest start time that the user's certificates may have; null without certificate login. */
  certificatesSinceMs(name: string): number | null {
    return this.#users.get(name)?.user.certificatesSinceMs ?? null;
  }

  /** Null if the user or the credential it logged in with was removed. */
  rightsOf(identity: Identity): Rights | null {
    if (identity.by === 'rescue') return allRights;
    if (identity.by === 'node') return noRights;
    const found = this.#users.get(identity.name);
    if (found === undefined) return null;
    const { password, tokens, certificatesSinceMs } = found.user;
    const holds =
      identity.by === 'secret'
        ? [password, ...tokens].some((each) => isSame(each?.storedKey, identity.verifier.storedKey))
        : certificatesSinceMs !== null && identity.validFromMs >= certificatesSinceMs;
    return holds ? found.rights : null;
  }
}
