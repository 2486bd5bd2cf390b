/** Applies a node's TLS and login settings to an HTTP request for its metrics or its dashboard. */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { localChannel } from '../../client/wire/transport/channel.ts';
import type { TransportPolicy } from '../clients/transport-policy.ts';
import type { WebAnswer, WebRequest } from '../runtime/runtime.ts';
import type { Logins } from './logins.ts';

/** Null if the request may proceed. */
export function httpDenial(
  { channel = localChannel, authorization }: Pick<WebRequest, 'channel' | 'authorization'>,
  { login, tls }: TransportPolicy,
  logins: Pick<Logins, 'identityOfRequest'>,
): WebAnswer | null {
  if (login !== 'required')
    return tls?.isRequired === true && !channel.isTls ? { status: 403, text: 'this node requires https://' } : null;
  const found = logins.identityOfRequest(channel, authorization);
  if (!Array.isArray(found)) return null;
  const { code, message: text } = fieldsOf(found);
  if (code === 'not-ready') return { status: 503, text };
  return { status: 401, text, headers: { 'WWW-Authenticate': 'Bearer' } };
}
