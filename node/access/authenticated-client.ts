/** The session of an authenticated client. All responses to that client pass through it. */
import { addNames, fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Failed, type Grant, type Message } from '../../client/wire/messages/messages.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import { TransientMap } from '../../client/wire/transient.ts';
import { masked } from './masking.ts';
import type { Principal } from './permissions.ts';
import { noRights, type Rights } from './rights.ts';
import type { Charge, UserQuota } from './quota.ts';
import { withoutFamilyKey } from './space-rights.ts';
import { ticketFor } from './tickets.ts';
import type { Identity, Users } from './users.ts';

export type ClientSession = Pick<
  Session,
  'send' | 'flush' | 'open' | 'queuedBytes' | 'version' | 'welcome' | 'refuse' | 'abort'
>;

export class AuthenticatedClient implements Principal {
  readonly identity: Identity;
  readonly quota: UserQuota;
  readonly #session: ClientSession;
  readonly #inFlight = new TransientMap<number, Charge>();
  #users: Users;
  #rights: Rights;
  /** Why the session is about to be closed. */
  #end: Parameters<Session['refuse']> | null = null;
  refusedCommits = 0;

  constructor(session: ClientSession, identity: Identity, users: Users, quota: UserQuota) {
    this.#session = session;
    this.identity = identity;
    this.quota = quota;
    this.#users = users;
    this.#rights = users.rightsOf(identity) ?? noRights;
    quota.sessions++;
  }

  get rights(): Rights {
    return this.#rights;
  }

  get open(): boolean {
    return this.#session.open;
  }

  get queuedBytes(): number {
    return this.#session.queuedBytes;
  }

  get version(): number {
    return this.#session.version;
  }

  /** Counts a request as in flight, or returns the error that the caller must send with `sendRefusal`. */
  enter(message: Message): Failed | null {
    if (message[0] === Tag.giveUp) return null;
    const request = message[1] as number;
    if (this.#end !== null) return [Tag.failed, request, 'not-ready', this.#end[1]];
    if (this.#inFlight.has(request))
      return [Tag.failed, request, 'invalid-argument', `request ${request} is already in progress`];
    const charge = this.quota.take(message);
    if (charge === null)
      return [
        Tag.failed,
        request,
        'overloaded',
        `user ${this.identity.name} has too many requests in progress on this node`,
      ];
    this.#inFlight.set(request, charge);
    return null;
  }

  sendRefusal(refusal: Failed): void {
    this.#session.send(refusal);
  }

  flush(): void {
    this.#session.flush();
  }

  send(message: Message): void {
    if (message[0] === Tag.grant) return this.#session.send(this.#withTicket(message));
    const charge = this.#inFlight.get(message[1] as number);
    if (charge !== undefined) {
      this.#inFlight.delete(message[1] as number);
      this.quota.release(charge);
    }
    if (this.#end === null) return this.#session.send(this.#rights.admin ? message : this.#limited(message));
    if (charge?.tag !== Tag.setAccess) return;
    this.#session.send(message);
    this.#session.refuse(...this.#end);
  }

  /**
   * Revoking a permission closes the session, which ends everything started under it, such as a waiting read or a
   * watch. The client reconnects and resends its outstanding requests.
   */
  follow(users: Users): void {
    const former = this.#rights;
    const rights = users.rightsOf(this.identity);
    this.#users = users;
    this.#rights = rights ?? noRights;
    if (rights === null) this.disconnect('login-failed', `user ${this.identity.name} or its credential was removed`);
    else if (!rights.includes(former))
      this.disconnect('not-ready', `the rights of user ${this.identity.name} have changed`);
  }

  /** Closes the session. If this session's own change of users is in flight, its result is sent first. */
  disconnect(...end: Parameters<Session['refuse']>): void {
    this.#end = end;
    if (![...this.#inFlight.values()].some(({ tag }) => tag === Tag.setAccess)) this.#session.refuse(...end);
  }

  abort(why: string): void {
    this.#session.abort(why);
  }

  /**
   * Queued commits end with their session. Reads do not, so they stay charged; otherwise a user could occupy all read
   * capacity by reconnecting repeatedly.
   */
  closed(): void {
    this.quota.sessions--;
    this.release(({ tag }) => tag === Tag.commit);
  }

  get isIdle(): boolean {
    return this.#inFlight.size === 0;
  }

  release(isMeant: (charge: Charge) => boolean): void {
    for (const [request, charge] of this.#inFlight) {
      if (isMeant(charge) && this.#inFlight.delete(request)) this.quota.release(charge);
    }
  }

  #limited(message: Message): Message {
    if (message[0] === Tag.aborted) return withoutFamilyKey(message, this.#rights);
    return masked(message, this.#users.record.mask);
  }

  #withTicket(grant: Grant): Grant {
    const { nodeId: node, incarnation } = fieldsOf(this.#session.welcome);
    const { first: number, count } = fieldsOf(grant);
    return addNames(grant, {
      ticket: ticketFor(this.#users.record.mask, this.identity.name, { node, incarnation, number }, count),
    });
  }
}
