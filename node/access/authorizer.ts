/**
 * Authorizes each client message before any handler sees it. It checks the permission table against the newest user
 * record that this node knows, and contacts no other node. Where clients without a login are admitted, they may do
 * everything except read or change that record.
 */
import { prefixOfTenants } from '../../client/formats/tenant-keys.ts';
import { accessKey } from '../../client/wire/auth/access-record.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { refusal } from '../../client/wire/transport/handshake.ts';
import { limits } from '../../client/wire/limits.ts';
import { Tag, type Failed, type Message, type MessageOf, type Refuse } from '../../client/wire/messages/messages.ts';
import type { Value, Version } from '../../client/wire/messages/transaction.ts';
import { Caller, type CallerOptions } from '../clients/caller.ts';
import type { Clients } from '../clients/clients.ts';
import { TracedCommits, type WaitReporter } from '../clients/traced-commits.ts';
import type { Commits } from '../commit/coordinator/commits.ts';
import type { SpaceRules } from '../commit/space-rules.ts';
import type { Topology } from '../membership/topology.ts';
import { RequestMeter, type RequestCounters } from '../counters/requests.ts';
import type { ViewAdoption } from '../moves/views.ts';
import type { Notices } from '../reserved/notices.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Store } from '../store/store.ts';
import { Backlog } from './backlog.ts';
import { permissions, withFairTurn, type ClientTag, type ClusterFacts, type PermissionCheck } from './permissions.ts';
import { UserQuota } from './quota.ts';
import { allRights, type Rights } from './rights.ts';
import { Users, type Identity } from './users.ts';
import { AuthenticatedClient, type ClientSession } from './authenticated-client.ts';

export interface AuthorizerOptions {
  readonly runtime: Pick<Runtime, 'clock' | 'log' | 'checkRestart'>;
  readonly topology: Pick<Topology, 'partitionOf' | 'view' | 'isBystander'>;
  readonly store: Pick<Store, 'ownIdentity' | 'syncState'>;
  readonly views: Pick<ViewAdoption, 'current'>;
  readonly notices: Pick<Notices, 'follow'>;
  readonly commits: Pick<Commits, 'clientOpened' | 'onGiveUp'>;
  readonly clients: Pick<Clients, 'max'>;
  readonly spaceRules: ClusterFacts['spaceRules'] & Pick<SpaceRules, 'followTenantNames'>;
  readonly requests: RequestCounters;
  readonly commitWaits: WaitReporter;
  readonly recoveryNeedsKeyRights?: boolean | undefined;
}

/**
 * One user's share of the node's client limit. One application often needs nearly all; the rest is kept for operators.
 */
const sessionShareMax = 0.9;
/** Half of the minimum of unused transaction numbers that a session holds (commit/coordinator/numbers.ts). */
const refusalsPerGrant = 256;
const openWithoutRecord: ReadonlySet<Tag> = new Set([Tag.status, Tag.progressWanted, Tag.viewWanted, Tag.giveUp]);

export class Authorizer {
  readonly #options: AuthorizerOptions;
  readonly #facts: ClusterFacts;
  readonly #clients = new Map<Caller, AuthenticatedClient>();
  /** Disconnected clients with outstanding requests, and the time by which all those requests have expired. */
  readonly #departed = new Map<AuthenticatedClient, number>();
  readonly #quotas = new Map<string, UserQuota>();
  readonly #backlog = new Backlog<AuthenticatedClient>();
  #users = new Users(0, null);
  readonly counters = { logins: 0, notAllowed: 0 };

  constructor(options: AuthorizerOptions) {
    const {
      topology: {
        partitionOf,
        view: { partitions },
      },
      views,
      notices,
      runtime: { log },
    } = options;
    this.#options = options;
    this.#facts = {
      partitionOf,
      partitions,
      spaceRules: options.spaceRules,
      mask: () => this.#users.record.mask,
      members: () => views.current.view.members,
    };
    notices.follow(accessKey, ({ version, value }) => {
      this.#enforce(version, value);
      log.info({ version, users: this.#users.record.users.length }, 'users and roles are in force');
    });
    options.spaceRules.followTenantNames(() => this.#enforce(this.#users.version, this.#users.bytes));
  }

  #enforce(version: Version, record: Value): void {
    this.#users = new Users(version, record, (name) => this.#options.spaceRules.isTenant(name));
    for (const client of this.#clients.values()) client.follow(this.#users);
  }

  get users(): Users {
    return this.#users;
  }

  /** A node with a new disk may have no user record although the cluster has one. */
  get mayLackRecord(): boolean {
    const {
      store: { ownIdentity, syncState },
      topology,
    } = this.#options;
    return this.#users.version === 0 && (ownIdentity.isBootstrapping || syncState.count > 0 || topology.isBystander);
  }

  /** Null if this user may open one more session. */
  objectionTo({ name }: Identity): Refuse | null {
    const sessions = this.#quotas.get(name)?.sessions ?? 0;
    if (sessions < Math.max(1, Math.floor(sessionShareMax * this.#options.clients.max))) return null;
    return refusal(
      'overloaded',
      `user ${name} has reached the limit of ${sessions} sessions on this node; raise the node’s ulimit -n`,
    );
  }

  opened(options: CallerOptions & { readonly session: ClientSession }, identity: Identity | null): Caller {
    const { requests, commitWaits } = this.#options;
    const observed = { ...options, meter: new RequestMeter(requests), traced: new TracedCommits(commitWaits) };
    if (identity === null) return new Caller(observed);
    const quota = this.#quotas.get(identity.name) ?? new UserQuota();
    this.#quotas.set(identity.name, quota);
    const client = new AuthenticatedClient(options.session, identity, this.#users, quota);
    const mayRelease = (key: string): boolean =>
      this.#options.recoveryNeedsKeyRights === false || client.rights.mayWrite(key);
    const caller = new Caller({
      ...observed,
      session: client,
      mayRelease,
      mayRead: (key) => client.rights.mayRead(key),
    });
    this.#clients.set(caller, client);
    this.counters.logins++;
    return caller;
  }

  closed(caller: Caller): void {
    const client = this.#clients.get(caller);
    if (client === undefined) return;
    this.#clients.delete(caller);
    client.closed();
    this.#departed.set(client, this.#options.runtime.clock.monotonicMs() + limits.deadlineMsMax);
  }

  /** A client without a login is admitted only where it may do everything. */
  rightsOf(caller: Caller): Rights {
    return this.#clients.get(caller)?.rights ?? allRights;
  }

  /** The answer to a client's question about its rights. `tenants` has names such as `org`, and no ids. */
  reportTo(caller: Caller): { read: string[]; tenants: string[] } {
    const rights = this.rightsOf(caller);
    const tenants = [...this.#options.spaceRules.all].filter(
      ({ id, record }) => record.isTenant === true && rights.mayUseSome(prefixOfTenants(id)),
    );
    return { read: rights.readPrefixes, tenants: tenants.map(({ name }) => name) };
  }

  nameOf(caller: Caller): string | undefined {
    return this.#clients.get(caller)?.identity.name;
  }

  /**
   * Authorizes a message before it is queued anywhere. If the permission is revoked meanwhile, the session is closed.
   */
  received(caller: Caller, message: Parameters<Caller['received']>[0]): void {
    const client = this.#clients.get(caller);
    const refused = this.#denialOf(message, client) ?? client?.enter(message) ?? null;
    if (refused === null) {
      if (message[0] === Tag.restart) return this.#admitRestart(caller, message);
      return caller.received(
        client !== undefined && message[0] === Tag.commit ? withFairTurn(message, client, this.#facts) : message,
      );
    }
    if (client === undefined) return caller.send(refused);
    client.sendRefusal(refused);
    this.#options.requests.failed(fieldsOf(refused).code);
    if (message[0] !== Tag.commit) return;
    // The coordinator never sees this commit, which has used a transaction number and may hold a reservation.
    const { commits } = this.#options;
    commits.onGiveUp(caller, fieldsOf(message).lease);
    if (++client.refusedCommits % refusalsPerGrant === 0) commits.clientOpened(caller);
  }

  tick(): void {
    const { clock, log } = this.#options.runtime;
    for (const [client, untilMs] of this.#departed) {
      if (clock.monotonicMs() >= untilMs) client.release(() => true);
      if (client.isIdle) this.#departed.delete(client);
    }
    if (this.#clients.size === 0) return;
    for (const client of this.#backlog.overLimit(this.#clients.values(), clock.monotonicMs())) {
      log.warn(
        { user: client.identity.name, bytes: client.queuedBytes },
        'disconnected a client that does not read its responses',
      );
      client.abort('too many unread response bytes for this client');
    }
    for (const client of this.#clients.values()) {
      const { identity } = client;
      if (identity.by === 'rescue' && clock.wallMs() >= identity.untilMs)
        client.disconnect('login-failed', 'the one-hour rescue login has expired');
    }
  }

  /** A restart request is passed on only if the node could start again. */
  #admitRestart(caller: Caller, message: MessageOf<typeof Tag.restart>): void {
    const { checkRestart, log } = this.#options.runtime;
    if (checkRestart === undefined) return caller.received(message);
    checkRestart((why) => {
      if (why === null) return caller.received(message);
      log.warn({ why }, 'restart refused: this node could not start again');
      const text = `The restart was refused and the node keeps running, because it could not start again: ${why}`;
      caller.send([Tag.failed, message[1], 'change-refused', text]);
    });
  }

  #denialOf(message: Message, client: AuthenticatedClient | undefined): Failed | null {
    const [tag, request] = message as [ClientTag, number];
    if (client === undefined) {
      if (tag !== Tag.accessWanted && tag !== Tag.setAccess) return null;
      return [
        Tag.failed,
        request,
        'not-allowed',
        'Only administrators may access users and roles, and this client has not logged in.',
      ];
    }
    const { by, name } = client.identity;
    // The initial administrator may have been removed long ago, so a certificate alone is not enough. But an operator
    // who bootstraps a cluster must be able to see which node is missing.
    if (by === 'certificate' && this.mayLackRecord && !openWithoutRecord.has(tag)) {
      return [Tag.failed, request, 'not-ready', 'this node has not received the users from the other nodes yet'];
    }
    const lack = (permissions[tag] as PermissionCheck<Message>)(message, client, this.#facts);
    if (lack === null) return null;
    this.counters.notAllowed++;
    return [
      Tag.failed,
      request,
      'not-allowed',
      `${by === 'node' ? 'The certificate of node' : 'User'} ${name} may not ${lack}.`,
    ];
  }
}
