/** Records logins and failed logins, by WebSocket and by HTTP. */
import type { AuditEvent } from '../../client/formats/audit/format.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import type { Hello } from '../../client/wire/messages/messages.ts';
import { localChannel, type Channel } from '../../client/wire/transport/channel.ts';
import { namesInHello } from '../../client/wire/transport/handshake-codec.ts';
import type { SessionEnd } from '../../client/wire/transport/session.ts';
import type { Logins } from '../access/logins.ts';
import type { Identity, Users } from '../access/users.ts';
import type { WebAnswer, WebRequest } from '../runtime/runtime.ts';
import { rates, type AuditRecorder } from './recorder.ts';

export interface LoginEventsOptions {
  readonly recorder: AuditRecorder;
  readonly users: () => Users;
  /** Null unless HTTP requests need a login. */
  readonly httpLogins: Pick<Logins, 'identityOfRequest'> | null;
}

interface Claim {
  readonly method: string;
  readonly user?: string | undefined;
  readonly tokenId?: string | undefined;
}

const action = 'login';

export class LoginEvents {
  readonly #options: LoginEventsOptions;

  constructor(options: LoginEventsOptions) {
    this.#options = options;
  }

  accepted(channel: Channel, hello: Hello | null, identity: Identity | null): void {
    const { recorder } = this.#options;
    const { method, tokenId } = this.#claimIn(channel, hello);
    const details = { method: identity === null ? 'none' : identity.by === 'rescue' ? 'rescue' : method, tokenId };
    const event: AuditEvent = { action, outcome: 'done', user: identity?.name, address: channel.address, details };
    if (identity === null) recorder.ofAnonymous(event);
    else if (identity.by === 'rescue') recorder.append('admin', event);
    else recorder.ofUser(event);
  }

  /** A connection that merely broke, or came while the node was starting or stopping, is no failed login. */
  refused(channel: Channel, hello: Hello | null, { code, message }: SessionEnd): void {
    if (code === null || code === 'unreachable' || code === 'not-ready') return;
    const { user, ...claim } = this.#claimIn(channel, hello);
    // The text of these may quote what the peer has sent.
    const isQuoting = code === 'bad-message' || message.startsWith('the peer refused');
    const details = { ...claim, error: code, reason: isQuoting ? undefined : message };
    this.#options.recorder.ofAnonymous({ action, outcome: 'refused', user, address: channel.address, details });
  }

  /** `answer` is the node's response, or null if it lets the request proceed. */
  http(page: string, request: Pick<WebRequest, 'channel' | 'authorization'>, answer: WebAnswer | null): void {
    const { recorder, httpLogins } = this.#options;
    const { channel = localChannel, authorization } = request;
    const { address, certificate } = channel;
    const method = authorization !== undefined ? 'token' : certificate === null ? 'none' : 'certificate';
    if (answer?.status === 401 || answer?.status === 403) {
      const user = method === 'certificate' ? certificate?.name : undefined;
      const details = { method, page, reason: answer.text };
      return recorder.ofAnonymous({ action, outcome: 'refused', user, address, details });
    }
    if (httpLogins === null || (answer !== null && answer.status !== 200)) return;
    const identity = httpLogins.identityOfRequest(channel, authorization);
    if (Array.isArray(identity)) return;
    recorder.ofUser({ action, outcome: 'done', user: identity.name, address, details: { method, page } }, rates.http);
  }

  /** A claimed name counts only if that user exists. Otherwise it may be a password typed into the wrong field. */
  #claimIn({ certificate }: Channel, hello: Hello | null): Claim {
    const users = this.#options.users();
    const { user, tokenId } = ((hello && namesInHello(hello).login) ?? {}) as Record<string, unknown>;
    if (hello !== null && fieldsOf(hello).nodeId !== null) return { method: 'node' };
    if (typeof user === 'string')
      return { method: 'password', user: users.record.users.find(({ name }) => name === user)?.name };
    if (typeof tokenId === 'string') {
      const owner = users.withToken(tokenId)?.name;
      return { method: 'token', user: owner, tokenId: owner === undefined ? undefined : tokenId };
    }
    if (certificate === null) return { method: 'none' };
    return { method: certificate.kind === 'node' ? 'node' : 'certificate', user: certificate.name.normalize() };
  }
}
