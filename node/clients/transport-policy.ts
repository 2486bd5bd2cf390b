/**
 * Checks that a connection uses TLS where required, and that a node matches its certificate. The login identifies
 * clients afterwards.
 */
import type { LoginMode } from '../../client/wire/auth/access-record.ts';
import { certificateMismatch, subjectInWords, type Channel } from '../../client/wire/transport/channel.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { namesInHello } from '../../client/wire/transport/handshake-codec.ts';
import { refusal } from '../../client/wire/transport/handshake.ts';
import { Tag, type Hello, type Refuse, type Welcome } from '../../client/wire/messages/messages.ts';
import { viewOver } from '../../client/wire/transport/scheme.ts';
import type { View } from '../../client/wire/placement/view.ts';

export interface TransportPolicy {
  readonly view: Pick<View, 'cluster'>;
  readonly login: LoginMode;
  readonly tls?: { readonly isRequired: boolean };
}

/** Null if the connection satisfies the policy. */
export function transportRefusal(
  { view: { cluster }, login, tls }: TransportPolicy,
  channel: Channel,
  hello: Hello,
): Refuse | null {
  const { nodeId, protocolVersion } = fieldsOf(hello);
  const { certificate, isTls, isLoopback } = channel;
  if (certificate !== null) {
    if (certificate.cluster !== cluster) {
      return refusal(
        'wrong-cluster',
        `this is cluster ${cluster}, and the certificate belongs to ${subjectInWords(certificate)}`,
      );
    }
    const mismatch = nodeId === null ? null : certificateMismatch(channel, cluster, nodeId);
    return mismatch === null ? null : refusal('wrong-node', mismatch);
  }
  if (login !== 'required' && tls?.isRequired !== true) return null;
  // 0.1.0 would treat the newer codes as temporary failures.
  const code =
    protocolVersion === 1 ? 'wrong-version' : nodeId === null && login === 'required' ? 'login-failed' : 'tls-failed';
  const wants = (what: string): Refuse => refusal(code, `this node requires ${what}`);
  if (nodeId !== null)
    return wants('wss:// and a certificate from other nodes; give all of them the same "tls" (dtp certs)');
  if (isTls) return null;
  if (login !== 'required') return wants('wss://');
  if (tls === undefined)
    return isLoopback
      ? null
      : wants('a login, which needs TLS from other machines; configure "tls" on the node (dtp certs)');
  return isLoopback && namesInHello(hello).login !== undefined ? null : wants('wss:// and a login');
}

/** Rewrites the view in the response to the addresses that a client on this kind of channel must dial. */
export function answerOver(channel: Channel, hello: Hello, answer: Welcome | Refuse): Welcome | Refuse {
  if (!channel.isTls || answer[0] === Tag.refuse || fieldsOf(hello).nodeId !== null) return answer;
  const { view } = fieldsOf(answer);
  return answer.map((field) => (field === view ? viewOver(view as View, channel) : field)) as Welcome;
}
