/**
 * Authenticates clients. Precondition: the connection satisfies the transport policy and has no certificate of another
 * cluster.
 */
import type { LoginMode } from '../../client/wire/auth/access-record.ts';
import type { Channel } from '../../client/wire/transport/channel.ts';
import { addNames, fieldsOf } from '../../client/wire/messages/fields.ts';
import { namesInHello } from '../../client/wire/transport/handshake-codec.ts';
import { refusalOfPlainLogin, refusal, type Verdict } from '../../client/wire/transport/handshake.ts';
import { limits } from '../../client/wire/limits.ts';
import { isToken, secretOfToken, tokenIdOf, type Claim } from '../../client/wire/auth/login.ts';
import { Tag, type Hello, type Refuse, type Welcome } from '../../client/wire/messages/messages.ts';
import {
  isBytes,
  isProven,
  isSame,
  keyBytes,
  nonceBytes,
  randomBytes,
  signatureOf,
  verifierOf,
} from '../../client/wire/auth/scram.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { LoginThrottle } from './login-throttle.ts';
import type { Identity, SecretIdentity, Users } from './users.ts';

export interface LoginsOptions {
  readonly runtime: Pick<Runtime, 'clock' | 'randomUint32' | 'rescue' | 'log'>;
  readonly cluster: string;
  readonly self: string;
  readonly login: LoginMode;
  readonly authorizer: {
    readonly users: Users;
    readonly mayLackRecord: boolean;
    objectionTo(identity: Identity): Refuse | null;
  };
}

export interface Arrival {
  readonly hello: Hello;
  readonly channel: Channel;
  /** The node's current response to the handshake, apart from authentication. */
  readonly welcome: () => Welcome | Refuse;
  /** Called after the client has proved its identity and before it is accepted. */
  readonly identified: (identity: Identity) => void;
}

/** Lets the proof of an unknown user take the same steps as a real one. No secret is known that hashes to it. */
const decoy = { storedKey: new Uint8Array(keyBytes), serverKey: new Uint8Array(keyBytes) };

export class Logins {
  readonly #options: LoginsOptions;
  readonly #throttle = new LoginThrottle();

  constructor(options: LoginsOptions) {
    this.#options = options;
  }

  judge(arrival: Arrival): Verdict {
    const {
      hello,
      channel,
      channel: { certificate },
      welcome,
    } = arrival;
    const { nodeId, protocolVersion } = fieldsOf(hello);
    if (nodeId !== null) return welcome();
    const claimed = namesInHello(hello).login;
    if (claimed !== undefined) return refusalOfPlainLogin(channel) ?? this.#challenge(arrival, claimed);
    if (certificate?.kind === 'user' && protocolVersion > 1) {
      return this.#admit(arrival, {
        name: certificate.name.normalize(),
        by: 'certificate',
        validFromMs: certificate.validFromMs,
      });
    }
    if (this.#options.login !== 'required') return welcome();
    if (certificate?.kind === 'node') return this.#admit(arrival, { name: certificate.name, by: 'node' });
    if (protocolVersion > 1) return refusal('login-failed', 'this node requires a login');
    // 0.1.0 would treat any other code as a temporary failure.
    return refusal(
      'wrong-version',
      'this node requires wss:// and a login, which this client’s release does not support: upgrade the client',
    );
  }

  /** Authenticates an HTTP request by its bearer token or, without one, by the certificate of a user. */
  identityOfRequest(channel: Channel, authorization: string | undefined): Identity | Refuse {
    const {
      cluster,
      authorizer: { users },
    } = this.#options;
    const { certificate } = channel;
    if (!channel.isTls && !channel.isLoopback)
      return refusal('login-failed', 'a login from another machine needs https://');
    if (authorization === undefined && certificate?.kind === 'user' && certificate.cluster === cluster) {
      const identity = {
        name: certificate.name.normalize(),
        by: 'certificate',
        validFromMs: certificate.validFromMs,
      } as const;
      return users.rightsOf(identity) === null ? this.#unknown(whyRejected(identity, users)) : identity;
    }
    const token = /^bearer +(\S+)$/i.exec(authorization ?? '')?.[1];
    if (!isToken(token))
      return refusal(
        'login-failed',
        'this node requires a login: send "Authorization: Bearer <token>" (dtp user --help)',
      );
    const verifier = verifierOf(secretOfToken(token));
    const identity = users.withToken(tokenIdOf(verifier));
    const isRight = isSame(verifier.storedKey, (identity?.verifier ?? decoy).storedKey);
    return isRight && identity !== null ? identity : this.#unknown('wrong token');
  }

  #challenge(arrival: Arrival, claimed: unknown): Verdict {
    const {
      runtime,
      cluster,
      self,
      authorizer: { users },
    } = this.#options;
    const claim = claimIn(claimed);
    if (claim === null) return refusal('bad-message', 'a login needs a nonce, and a user or a token');
    // A client that dialled the wrong node should get that error, not a password error.
    const early = arrival.welcome();
    if (early[0] === Tag.refuse) return early;
    const [salt, costs] = 'user' in claim ? [users.saltOf(claim.user), users.record.costs] : [new Uint8Array(0), []];
    return {
      challenge: [Tag.challenge, cluster, self, randomBytes(runtime, nonceBytes), salt, costs],
      judge: (proof, transcript) => {
        const isRight = (identity: SecretIdentity | null): identity is SecretIdentity =>
          isProven(identity?.verifier ?? decoy, transcript, proof) && identity !== null;
        const found =
          'user' in claim
            ? this.#byPassword(claim.user, arrival.channel, isRight)
            : this.#byToken(claim.tokenId, isRight);
        if (Array.isArray(found)) return found;
        const answer = this.#admit(arrival, found);
        return answer[0] === Tag.refuse
          ? answer
          : addNames(answer, { signature: signatureOf(found.verifier, transcript) });
      },
    };
  }

  #byPassword(user: string, { address }: Channel, isRight: IsRight): SecretIdentity | Refuse {
    const {
      runtime: { clock },
      authorizer: { users },
    } = this.#options;
    const pauseMs = this.#throttle.pauseMs(user, address, clock.monotonicMs());
    if (pauseMs > 0) {
      return refusal(
        'overloaded',
        `too many failed logins for this user from ${address}: try again in ${Math.ceil(pauseMs / 1_000)} s`,
      );
    }
    const identity = users.withPassword(user);
    if (isRight(identity)) {
      this.#throttle.succeeded(user, address);
      return identity;
    }
    if (users.version > 0) this.#throttle.failed(user, address, clock.monotonicMs());
    return this.#unknown('wrong user or secret');
  }

  #byToken(id: string, isRight: IsRight): SecretIdentity | Refuse {
    const identity = this.#options.authorizer.users.withToken(id) ?? this.#rescuerWith(id);
    return isRight(identity) ? identity : this.#unknown('wrong user or secret');
  }

  #rescuerWith(id: string): SecretIdentity | null {
    const { rescue, clock } = this.#options.runtime;
    const note = rescue?.read() ?? null;
    if (note === null || tokenIdOf(note) !== id || clock.wallMs() >= note.untilMs) return null;
    return { name: '(rescue)', by: 'rescue', verifier: note, untilMs: note.untilMs };
  }

  #admit({ channel: { address }, welcome, identified }: Arrival, identity: Identity): Welcome | Refuse {
    const {
      authorizer,
      runtime: { rescue, log },
    } = this.#options;
    if (authorizer.users.rightsOf(identity) === null) return this.#unknown(whyRejected(identity, authorizer.users));
    const answer = authorizer.objectionTo(identity) ?? welcome();
    if (answer[0] === Tag.refuse) return answer;
    if (identity.by === 'rescue') {
      if (rescue?.remove() !== true)
        return refusal('login-failed', 'this token is valid only once, and the node cannot remove its file');
      log.warn({ address }, 'an administrator logged in with dtp user rescue');
    }
    identified(identity);
    return answer;
  }

  #unknown(words: string): Refuse {
    const { users, mayLackRecord } = this.#options.authorizer;
    if (mayLackRecord) return refusal('not-ready', 'this node has not received the users from the other nodes yet');
    return refusal('login-failed', users.version === 0 ? 'this cluster has no users yet (dtp user --help)' : words);
  }
}

function whyRejected(identity: Identity, users: Users): string {
  const sinceMs = users.certificatesSinceMs(identity.name);
  if (identity.by !== 'certificate' || sinceMs === null)
    return `there is no user ${identity.name} who logs in by certificate (dtp user list)`;
  const [start, since] = [identity.validFromMs, sinceMs].map((ms) => new Date(ms).toISOString().replace(/\.\d+/, ''));
  return (
    `this certificate of user ${identity.name} is revoked: its validity starts at ${start}, and all that start before ${since} ` +
    'were revoked. If it is a new one, its CA backdated it: reissue it later, or with a later start time (notBefore)'
  );
}

type IsRight = (identity: SecretIdentity | null) => identity is SecretIdentity;

function claimIn(claimed: unknown): Claim | null {
  const { user, tokenId, nonce } = (claimed ?? {}) as Record<string, unknown>;
  const isShort = (text: unknown): text is string => typeof text === 'string' && text.length <= limits.nameLengthMax;
  if (!isBytes(nonce, nonceBytes)) return null;
  return isShort(user) ? { user } : isShort(tokenId) ? { tokenId } : null;
}
