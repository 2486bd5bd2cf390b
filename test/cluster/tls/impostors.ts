/** Which peers may identify as node n2 in a handshake with n1, which runs alone and requires logins. */
import type { Environment } from '../../../client/wire/environment.ts';
import { Tag, type Hello } from '../../../client/wire/messages/messages.ts';
import { realEnvironment } from '../../../client/wire/real-environment.ts';
import { presentRelease } from '../../../client/wire/release.ts';
import { Session, sessionDefaults } from '../../../client/wire/transport/session.ts';
import { Authority, days, node, user, type Files } from '../../unit/tls/authority.ts';
import { showing } from '../../unit/tls/dialing.ts';

const helloOfN2: Hello = [Tag.hello, 2, 'test', 'n2', '0123456789abcdef', 1, 1, 1, 0, 'n1', presentRelease.level];

function greet(environment: Environment, url: string): Promise<string> {
  return new Promise((resolve) =>
    Session.dial(environment, url, helloOfN2, sessionDefaults, {
      judge: () => null,
      opened: (session) => session.close('welcome'),
      received: () => {},
      closed: (_session, { message }) => resolve(message),
    }),
  );
}

/** Returns the peers that were wrongly accepted or rejected, with the replies that they got. */
export async function misjudged(url: string, ours: Authority): Promise<Record<string, string>> {
  const trials: [who: string, files: Partial<Files> | null, answer: RegExp][] = [
    ['no TLS', null, /this node requires wss:\/\/ and a certificate/],
    ['no certificate', {}, /this node requires wss:\/\/ and a certificate/],
    ['another node', await ours.of(node('n3')), /node n2 of cluster test presents the certificate of node n3/],
    ['a user', await ours.of(user('n2')), /presents the certificate of user n2/],
    ['another cluster', await ours.of(node('n2', 'shop')), /node n2 of cluster shop/],
    ['another authority', await (await Authority.make()).of(node('n2')), /not in the tls.authority of the node/],
    ['expired', await ours.of(node('n2'), days(-2, -1)), /expired at/],
    ['n2', await ours.of(node('n2')), /^welcome$/],
  ];
  const wrong: Record<string, string> = {};
  for (const [who, files, answer] of trials) {
    const told = await greet(
      realEnvironment(files === null ? undefined : showing({ ...files, authority: ours.own.certificate })),
      url,
    );
    if (!answer.test(told)) wrong[who] = told;
  }
  return wrong;
}
