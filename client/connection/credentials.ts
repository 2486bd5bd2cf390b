/** The login options of `connect`. Errors never include a secret's value. */
import { isAccessName, nameRule } from '../wire/auth/access-record.ts';
import { DtpError } from '../wire/errors.ts';
import { isToken, PasswordLogin, TokenLogin, type Login } from '../wire/auth/login.ts';
import { stripFileArtifacts } from '../wire/auth/secret-text.ts';

/** If none of these is given, the environment variables DTP_TOKEN, or DTP_USER and DTP_PASSWORD, are used. */
export interface LoginOptions {
  /** A token as printed by `dtp user add`. It identifies the user. */
  token?: string | undefined;
  /** The user to log in as, with `password`. */
  user?: string | undefined;
  /** The password of `user`. */
  password?: string | undefined;
}

export function wrongSecret(argument: string, why: string): DtpError {
  return new DtpError('invalid-argument', `${argument}: ${why}.`, { argument });
}

/** Returns undefined if there are no credentials. @throws DtpError `invalid-argument`. */
export function loginOf({ token, user, password }: LoginOptions): Login | undefined {
  if (token !== undefined) {
    if (user !== undefined || password !== undefined)
      throw wrongSecret('token', 'it identifies the user; do not pass user or password with it');
    const text: unknown = typeof token === 'string' ? stripFileArtifacts(token).trim() : token;
    if (isToken(text)) return new TokenLogin(text);
    if (typeof text !== 'string') throw wrongSecret('token', 'expected a string; read a token file with an encoding');
    if (/^(["']).*\1$/.test(text)) throw wrongSecret('token', 'it is enclosed in quotation marks; remove them');
    throw wrongSecret(
      'token',
      'dtp_, the name of the cluster, _ and 64 hex digits expected; check that it was copied completely',
    );
  }
  if (user === undefined && password === undefined) return undefined;
  const name: unknown = typeof user === 'string' ? stripFileArtifacts(user).normalize() : user;
  if (!isAccessName(name)) throw wrongSecret('user', `${nameRule} expected`);
  if (typeof password !== 'string' || password === '')
    throw wrongSecret('password', 'a user needs one (DTP_PASSWORD), as a string');
  const stripped = stripFileArtifacts(password);
  // 0.2.0 stored a password together with its line break, so the exact text may be the right one.
  return new PasswordLogin(name, stripped, stripped === password ? undefined : new PasswordLogin(name, password));
}
