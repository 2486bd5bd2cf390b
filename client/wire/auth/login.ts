/** A client's credentials: a password or a token. The secret is in a private field, so it is never printed. */
import type { Environment } from '../environment.ts';
import { areValidCosts, saltPassword } from './password.ts';
import { keyBytes, randomBytes, saltBytes, sha256, verifierOf, type Verifier } from './scram.ts';

/** How a hello identifies the credentials: by user name or token ID. */
export type Claim = { readonly user: string } | { readonly tokenId: string };

export interface Login {
  readonly claim: Claim;
  /**
   * For each node, the salt with which it rejected the password. Setting a password changes the salt, so retrying with
   * the same salt is useless. It would also count as a guess and throttle every client at this address, including those
   * with the right password.
   */
  readonly wrongWith?: Map<string, Uint8Array>;
  /** Tried immediately if this login fails. */
  readonly fallback?: Login | undefined;
  /** Derives the key for the proof from the node's challenge. `done` may be called synchronously. */
  salted(environment: Environment, salt: Uint8Array, costs: unknown, done: (salted: Uint8Array | Error) => void): void;
}

export class PasswordLogin implements Login {
  readonly claim: Claim;
  readonly wrongWith = new Map<string, Uint8Array>();
  readonly fallback: Login | undefined;
  readonly #password: string;

  constructor(user: string, password: string, fallback?: Login) {
    this.fallback = fallback;
    this.claim = { user };
    this.#password = password;
  }

  salted(environment: Environment, salt: Uint8Array, costs: unknown, done: (salted: Uint8Array | Error) => void): void {
    if (salt.length === saltBytes && areValidCosts(costs)) saltPassword(environment, this.#password, salt, costs, done);
    else done(new Error('the node requested an invalid salt or invalid scrypt costs; the password was not used'));
  }
}

/** The fixed prefix lets secret scanners find leaked tokens. */
const tokenForm = /^dtp_[a-z0-9-]+_([0-9a-f]{64})$/i;

export const isToken = (text: unknown): text is string => typeof text === 'string' && tokenForm.test(text);

/** The ID is not secret: it appears in listings and in the hello. */
export const tokenIdOf = ({ storedKey }: Verifier): string => sha256(storedKey).toString('hex', 0, 8);

export function drawToken(
  environment: Pick<Environment, 'randomUint32'>,
  cluster: string,
): { text: string; verifier: Verifier } {
  const secret = randomBytes(environment, keyBytes);
  return { text: `dtp_${cluster}_${secret.toString('hex')}`, verifier: verifierOf(secret) };
}

/** Precondition: `isToken`. */
export const secretOfToken = (token: string): Uint8Array => Buffer.alloc(keyBytes, token.slice(-2 * keyBytes), 'hex');

export class TokenLogin implements Login {
  readonly claim: Claim;
  readonly #secret: Uint8Array;

  /** Precondition: `isToken`. */
  constructor(token: string) {
    this.#secret = secretOfToken(token);
    this.claim = { tokenId: tokenIdOf(verifierOf(this.#secret)) };
  }

  salted(_environment: Environment, _salt: Uint8Array, _costs: unknown, done: (salted: Uint8Array) => void): void {
    done(this.#secret);
  }
}
