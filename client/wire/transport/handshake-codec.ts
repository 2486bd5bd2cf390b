/**
 * The wire format of handshake messages. Each has its own frame, and they precede all other messages.
 *
 * Version 1 encodes fields by position. Version 2 encodes them by name and ignores unknown names, so later releases can
 * add fields without a new version. Its welcome consists of two messages: the node's identity, and `ready` with the
 * data that only an accepted peer may see.
 *
 * All other code sees the single form declared in messages.ts, whichever version was used.
 */
import type { Challenge, Prove } from '../messages/access-messages.ts';
import { BadFrame, decodePlain, encodeFrame } from '../messages/codec.ts';
import { DtpError } from '../errors.ts';
import { addNames, fieldNames, namesOf } from '../messages/fields.ts';
import { faultOf } from '../messages/grammar.ts';
import { limits } from '../limits.ts';
import { Tag, tagNames, type Hello, type Message, type Refuse, type Welcome } from '../messages/messages.ts';

export type HandshakeMessage = Hello | Challenge | Prove | Welcome | Refuse;
type Introduction = Hello | Welcome;

/**
 * The length of a version 1 hello or welcome, and the feature level of every release that supports only that version.
 */
const first = { length: 10, level: 1 } as const;

/** The defaults of omitted fields, where they are not nil. */
const absent: Readonly<Record<string, unknown>> = { incarnation: 0, rebornAt: 0, nonce: 0, position: 0 };

/** The named extensions that follow a hello's fields. They are not validated. */
export interface HelloNames {
  /** The node's view, unless it is its configuration's ring. After a membership change, the replica list is omitted. */
  readonly view?: unknown;
  /** The node's own address. */
  readonly url?: unknown;
  /** Set if the node dials although its peer normally would (node/membership/dialer.ts). */
  readonly knocks?: unknown;
  /** From a client: the claimed identity (login.ts) and a nonce. */
  readonly login?: unknown;
  /** From a client that only observes: `true` asks for heartbeats at `quietHeartbeatIntervalMs`. */
  readonly quiet?: unknown;
  /** From a node; also sent in its welcome (node/membership/cluster-identity.ts). */
  readonly clusterIdentity?: unknown;
}

export function withNames(hello: Hello, { view, url, knocks, login, quiet, clusterIdentity }: HelloNames): Hello {
  const named = Object.entries({ view, url, knocks, login, quiet, clusterIdentity }).filter(
    ([, value]) => value !== undefined,
  );
  return named.length === 0 ? hello : addNames(hello, Object.fromEntries(named));
}

export function namesInHello(hello: Hello): HelloNames {
  return namesOf(hello);
}

export function encodeHandshake(step: HandshakeMessage): Uint8Array {
  if (step[0] !== Tag.hello && step[0] !== Tag.welcome) return encodeFrame([step]);
  const [tag, version] = step;
  const frame: unknown[] = version === 1 ? [step.slice(0, first.length)] : [[tag, version, toNames(step)]];
  if (tag === Tag.welcome && version > 1) {
    const { clusterId, nodeId, level, ...rest } = toNames(step);
    frame.splice(0, 1, [tag, version, { clusterId, nodeId, level }], [Tag.ready, rest]);
  }
  return encodeFrame(frame as Message[]);
}

/**
 * Checks the version before the shape, because another version may have any fields.
 *
 * @throws BadFrame; DtpError `wrong-version` for a version above `versionMax`.
 */
export function decodeHandshake(bytes: Uint8Array, versionMax: number, isDialled = false): HandshakeMessage {
  const bytesMax = isDialled ? limits.welcomeBytesMax : limits.greetingBytesMax;
  if (bytes.length > bytesMax) throw new BadFrame(`a handshake of ${bytes.length} bytes, more than ${bytesMax}`);
  const messages = decodePlain(bytes, 'a handshake');
  const [sent, ...others] = (Array.isArray(messages) ? messages : []) as unknown[];
  if (!Array.isArray(sent)) throw new BadFrame('a handshake that is not a message');
  const [tag, version] = sent as unknown[];
  if (tag === Tag.refuse || tag === Tag.challenge || tag === Tag.prove) return checked(sent, others);
  if (tag !== Tag.hello && tag !== Tag.welcome) throw new BadFrame('a session that begins without a handshake');
  if (Number.isSafeInteger(version) && ((version as number) < 1 || (version as number) > versionMax)) {
    const spoken = versionMax === 1 ? '1' : `1 to ${versionMax}`;
    throw new DtpError('wrong-version', `protocol version ${String(version)}; this side supports ${spoken}`);
  }
  if (version === 2) return checked(fromNames(tag, sent, others), others);
  if (sent.length !== first.length) {
    throw new BadFrame(`${tagNames.get(tag)} with ${sent.length - 1} fields instead of ${first.length - 1}`);
  }
  return checked([...(sent as unknown[]), first.level], others);
}

function checked(step: unknown[], others: readonly unknown[]): HandshakeMessage {
  const fault = faultOf(step) ?? (others.length > 0 ? 'a handshake with more messages in its frame' : null);
  if (fault !== null) throw new BadFrame(fault);
  return step as HandshakeMessage;
}

function toNames(step: Introduction): Record<string, unknown> {
  const fields = fieldNames[step[0]].map((name, i) => [name, step[i + 1]] as const);
  const sent = fields.filter(([name, value]) => name !== 'protocolVersion' && value !== (absent[name] ?? null));
  return { ...Object.fromEntries(sent), ...namesOf(step) };
}

/** For a welcome, also consumes the `ready` message that follows it. */
function fromNames(tag: Introduction[0], sent: readonly unknown[], others: unknown[]): unknown[] {
  const named = namesIn(sent, 2);
  if (tag === Tag.welcome) Object.assign(named, namesIn(others.shift(), 1));
  const step = [
    tag,
    ...fieldNames[tag].map((name) => (name === 'protocolVersion' ? sent[1] : (named[name] ?? absent[name] ?? null))),
  ];
  if (tag === Tag.hello) return withNames(step as Hello, named);
  const { signature, clusterIdentity, clusterLevel } = named;
  const names = Object.entries({ signature, clusterIdentity, clusterLevel }).filter(([, value]) => value !== undefined);
  return names.length === 0 ? step : addNames(step as Welcome, Object.fromEntries(names));
}

function namesIn(message: unknown, at: number): Record<string, unknown> {
  const names: unknown = Array.isArray(message) && message.length === at + 1 ? message[at] : null;
  if (typeof names !== 'object' || names === null) throw new BadFrame('a handshake without its named fields');
  return names as Record<string, unknown>;
}
