/** The messages for logins and for administering users and roles. */
import { bytes, flat, message, name, request, uint, type Declared } from './field-types.ts';
import type { Version } from './transaction.ts';

export const accessMessages = {
  /** Answers a hello that has a login. `costs` are scrypt's N, r and p. It does not reveal whether the user exists. */
  challenge: message(
    128,
    ['clusterId', name],
    ['nodeId', name],
    ['nonce', bytes],
    ['salt', bytes],
    ['costs', flat(uint)],
  ),
  prove: message(129, ['proof', bytes]),
  /** The answer is `values`: the version and bytes of the node's current access record, or 0 and nil for none. */
  accessWanted: message(130, request),
  /** Replaces the record if its version is still `seen`. The answer is `committed`, or `failed` with `conflict`. */
  setAccess: message(131, request, ['seen', uint], ['record', bytes]),
};

export type Challenge = Declared<typeof accessMessages.challenge>;
export type Prove = Declared<typeof accessMessages.prove>;
export type AccessWanted = Declared<typeof accessMessages.accessWanted>;
export type SetAccess = Declared<typeof accessMessages.setAccess>;

/** The `access` field of a node's status. Counts are since the node started. */
export interface AccessStatus {
  /** The node's login mode. */
  readonly login: 'none' | 'optional' | 'required';
  /** The version of the access record that the node enforces; 0 for none. */
  readonly version: Version;
  /** The number of successful logins. */
  readonly logins: number;
  /** The number of refused handshakes. */
  readonly refused: number;
  /** The number of requests that lacked a permission. */
  readonly notAllowed: number;
  /** While logins are optional: peers accepted in the last hour that will be refused once logins are required. */
  readonly unsecured: readonly {
    readonly address: string;
    readonly lacks: 'a login' | 'TLS and a login' | 'a node’s certificate';
    /** The number of open sessions. If there are none, `agoMs` is the time since the last one closed. */
    readonly sessions: number;
    readonly agoMs: number;
  }[];
}
