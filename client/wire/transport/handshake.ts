/**
 * The two sides of the handshake. Each step is a separate frame, and a refusal may replace any of them:
 *
 *     hello ──►  ◄── welcome                                     without a login
 *     hello ──►  ◄── challenge   prove ──►   ◄── welcome         with one; this welcome is signed (scram.ts)
 */
import type { Challenge } from '../messages/access-messages.ts';
import { certificateMismatch, type Channel } from './channel.ts';
import type { Environment } from '../environment.ts';
import type { ErrorCode } from '../errors.ts';
import { fieldsOf, namesOf } from '../messages/fields.ts';
import { encodeHandshake, withNames, type HandshakeMessage } from './handshake-codec.ts';
import type { Login } from '../auth/login.ts';
import { Tag, tagNames, type Hello, type Refuse, type Welcome } from '../messages/messages.ts';
import { isSame, nonceBytes, proofOf, randomBytes, signatureOf, verifierOf } from '../auth/scram.ts';

export function refusal(code: ErrorCode, message: string, detail = 0): Refuse {
  return [Tag.refuse, code, message, detail];
}

/** The session that is being opened. After it has closed, these methods do nothing. */
export interface PendingSession {
  channel(): Channel;
  send(frame: Uint8Array): void;
  refuse(rejection: Refuse): void;
  /** `theirs` is the peer's hello or welcome. */
  open(theirs: Hello | Welcome, welcome: Welcome): void;
}

type Step = Exclude<HandshakeMessage, Refuse>;

export interface Handshake {
  /** Implemented by the dialling side, which sends first. */
  begin?(): void;
  heard(step: Step, frame: Uint8Array): void;
  /** Called when the peer refuses. */
  refused?(rejection: Refuse): void;
}

/** Refuses a plaintext login beyond loopback: an eavesdropper could run a dictionary attack on it. */
export function refusalOfPlainLogin({ isTls, isLoopback }: Channel): Refuse | null {
  return isTls || isLoopback
    ? null
    : refusal('login-failed', 'a login beyond loopback needs TLS: connect to wss:// with the cluster’s CA certificate');
}

export interface DialingOptions {
  readonly environment: Environment;
  readonly hello: Hello;
  readonly login: Login | undefined;
  readonly judge: (welcome: Welcome) => Refuse | null;
}

export class Dialing implements Handshake {
  readonly #session: PendingSession;
  readonly #options: DialingOptions;
  /** The encoded hello, while a challenge is expected. */
  #sent: Uint8Array | null = null;
  /** The signature that the welcome must carry, once the proof is sent. */
  #signature: Uint8Array | null = null;
  /** The node that the proof was sent to, and the salt used. */
  #tried: [node: string, salt: Uint8Array] | null = null;

  constructor(session: PendingSession, options: DialingOptions) {
    this.#session = session;
    this.#options = options;
  }

  begin(): void {
    const { environment, hello, login } = this.#options;
    if (login === undefined) return this.#session.send(encodeHandshake(hello));
    const rejection = refusalOfPlainLogin(this.#session.channel());
    if (rejection !== null) return this.#session.refuse(rejection);
    const claim = { ...login.claim, nonce: randomBytes(environment, nonceBytes) };
    this.#sent = encodeHandshake(withNames(hello, { login: claim }));
    this.#session.send(this.#sent);
  }

  heard(step: Step, frame: Uint8Array): void {
    const session = this.#session;
    const sent = this.#sent;
    this.#sent = null;
    if (step[0] !== Tag.welcome && (step[0] !== Tag.challenge || sent === null)) {
      return session.refuse(refusal('bad-message', `a ${tagNames.get(step[0])} in answer to a hello`));
    }
    const { clusterId, nodeId } = fieldsOf(step);
    const mismatch = certificateMismatch(session.channel(), clusterId, nodeId);
    if (mismatch !== null) return session.refuse(refusal('wrong-node', mismatch));
    if (step[0] === Tag.challenge) return this.#prove(step, Buffer.concat([sent as Uint8Array, frame]));
    const rejection = this.#checkSignature(step) ?? this.#options.judge(step);
    if (rejection === null) session.open(step, step);
    else session.refuse(rejection);
  }

  refused([, code]: Refuse): void {
    if (code === 'login-failed' && this.#tried !== null) this.#options.login?.wrongWith?.set(...this.#tried);
  }

  #prove(challenge: Challenge, transcript: Uint8Array): void {
    const { environment, login } = this.#options;
    const { nodeId, salt, costs } = fieldsOf(challenge);
    if (isSame(login?.wrongWith?.get(nodeId), salt))
      return this.#session.refuse(refusal('login-failed', 'wrong user or secret'));
    login?.salted(environment, salt, costs, (salted) => {
      if (salted instanceof Error) return this.#session.refuse(refusal('login-failed', salted.message));
      this.#tried = [nodeId, Uint8Array.from(salt)];
      this.#signature = signatureOf(verifierOf(salted), transcript);
      this.#session.send(encodeHandshake([Tag.prove, proofOf(salted, transcript)]));
    });
  }

  #checkSignature(welcome: Welcome): Refuse | null {
    if (this.#options.login === undefined) return null;
    if (this.#signature === null)
      return refusal('login-failed', 'the node does not support logins: upgrade it, or connect without one');
    const isSigned = isSame(namesOf(welcome)['signature'], this.#signature);
    return isSigned
      ? null
      : refusal('login-failed', 'the peer can’t prove that it knows this user, so it is not a node of the cluster');
  }
}

/** The response to a hello with a login: a challenge, and the check of its proof. */
export interface LoginChallenge {
  readonly challenge: Challenge;
  judge(proof: Uint8Array, transcript: Uint8Array): Welcome | Refuse;
}

export type Verdict = Welcome | Refuse | LoginChallenge;

export class Accepting implements Handshake {
  readonly #session: PendingSession;
  readonly #judge: (hello: Hello) => Verdict;
  #onProof: ((proof: Uint8Array) => void) | null = null;

  constructor(session: PendingSession, judge: (hello: Hello) => Verdict) {
    this.#session = session;
    this.#judge = judge;
  }

  heard(step: Step, frame: Uint8Array): void {
    if (this.#onProof === null && step[0] === Tag.hello) return this.#onHello(step, frame);
    if (this.#onProof !== null && step[0] === Tag.prove) return this.#onProof(fieldsOf(step).proof);
    const due = this.#onProof === null ? 'hello' : 'proof';
    this.#session.refuse(refusal('bad-message', `a ${tagNames.get(step[0])} in place of a ${due}`));
  }

  #onHello(hello: Hello, frame: Uint8Array): void {
    const { nodeId, storeId } = fieldsOf(hello);
    const isWhole = (nodeId === null) === (storeId === null);
    const verdict = isWhole
      ? this.#judge(hello)
      : refusal('bad-message', 'a hello with only one of node id and store id');
    if (Array.isArray(verdict)) return this.#conclude(hello, verdict);
    const challenge = encodeHandshake(verdict.challenge);
    const transcript = Buffer.concat([frame, challenge]);
    this.#onProof = (proof) => this.#conclude(hello, verdict.judge(proof, transcript));
    this.#session.send(challenge);
  }

  #conclude(hello: Hello, answer: Welcome | Refuse): void {
    if (answer[0] === Tag.refuse) return this.#session.refuse(answer);
    this.#session.send(encodeHandshake(answer));
    this.#session.open(hello, answer);
  }
}
