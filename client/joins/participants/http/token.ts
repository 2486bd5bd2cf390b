/** The secret that a service shares with its callers. Errors never show it. */
import { hash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { DtpError } from '../../../wire/errors.ts';

/** For a caller whose `authorization` header serves another purpose, such as a proxy's login. */
const otherHeader = 'dtp-token';

export function checkToken(token: unknown): string {
  if (typeof token === 'string' && /^[!-~]+$/.test(token)) return token;
  const problem = 'token must be a string of ASCII characters, without spaces or line breaks.';
  throw new DtpError('invalid-argument', `${problem} Create one with: openssl rand -hex 32`, { argument: 'token' });
}

export function withToken(headers: Record<string, string>, token: string | undefined): Record<string, string> {
  if (token === undefined) return headers;
  const isTaken = Object.keys(headers).some((name) => name.toLowerCase() === 'authorization');
  return isTaken ? { ...headers, [otherHeader]: token } : { ...headers, authorization: `Bearer ${token}` };
}

/** Returns a test of whether a request has one of the tokens. Digests are compared, so its time shows nothing of them. */
export function tokenTest(tokens: string | readonly string[]): (headers: IncomingHttpHeaders) => boolean {
  const list: readonly unknown[] = Array.isArray(tokens) && tokens.length > 0 ? tokens : [tokens];
  const digests = list.map((token) => hash('sha256', checkToken(token), 'buffer'));
  return (headers) => {
    const given = headers[otherHeader] ?? /^Bearer +(.+)$/i.exec(headers.authorization ?? '')?.[1];
    if (typeof given !== 'string') return false;
    const digest = hash('sha256', given, 'buffer');
    return digests.some((each) => timingSafeEqual(each, digest));
  };
}
