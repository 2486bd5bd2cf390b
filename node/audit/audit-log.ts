/**
 * A node's audit log. Without settings it records no events and creates no files, but it still serves an earlier log
 * and records the chain heads of nodes that have one.
 */
import {
  chainNames,
  entryChains,
  startAction,
  type AuditEvent,
  type ChainName,
} from '../../client/formats/audit/format.ts';
import { auditBytes, type AuditSettings } from '../../client/formats/audit/settings.ts';
import { isCovered } from '../../client/formats/ledger/rows.ts';
import type { LoginMode } from '../../client/wire/auth/access-record.ts';
import type { Timer } from '../../client/wire/environment.ts';
import type { AuditLogWanted } from '../../client/wire/messages/audit-log-messages.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Hello } from '../../client/wire/messages/messages.ts';
import { presentRelease } from '../../client/wire/release.ts';
import type { Session, SessionMessage } from '../../client/wire/transport/session.ts';
import type { Authorizer } from '../access/authorizer.ts';
import type { Logins } from '../access/logins.ts';
import type { Identity, Users } from '../access/users.ts';
import type { Caller } from '../clients/caller.ts';
import type { SpaceRules } from '../commit/space-rules.ts';
import type { Topology } from '../membership/topology.ts';
import type { LogFolder, Runtime } from '../runtime/runtime.ts';
import type { Store } from '../store/store.ts';
import { AuditedSession, type SessionSurroundings } from './audited-session.ts';
import { Chain } from './chain.ts';
import { Heads, type HeadsOptions } from './heads.ts';
import { LoginEvents } from './logins.ts';
import { AuditRecorder } from './recorder.ts';

export interface AuditLogOptions extends Pick<HeadsOptions, 'levels' | 'outbox' | 'nowMs'> {
  readonly runtime: Runtime;
  readonly spaceRules: Pick<SpaceRules, 'get'>;
  readonly settings: AuditSettings | undefined;
  readonly login: LoginMode;
  readonly topology: Topology;
  readonly store: Pick<Store, 'ownIdentity'>;
  readonly authorizer: Pick<Authorizer, 'users' | 'nameOf'>;
  readonly logins: Pick<Logins, 'identityOfRequest'>;
  readonly commits: SessionSurroundings['commits'];
  readonly during: (work: () => void) => void;
}

const shares: Readonly<Record<ChainName, number>> = {
  admin: 1 / 8,
  access: 1 / 8,
  anonymous: 1 / 4,
  writes: 3 / 8,
  heads: 1 / 8,
};

/** How long a stopping node waits for a disk that hangs. */
const closeMsMax = 2_000;

const checkFilesIntervalMs = 5_000;

const noFolder = (): never => {
  throw new Error('this disk has no folder for an audit log');
};
const absentFolder: LogFolder = { logs: () => [], readLog: noFolder, openLog: noFolder, removeLog: noFolder };

export class AuditLog {
  readonly heads: Heads;
  /** Null if this node records no events. */
  readonly logins: LoginEvents | null;
  readonly #options: AuditLogOptions;
  readonly #chains: Readonly<Record<ChainName, Chain>>;
  readonly #sessions: SessionSurroundings;
  readonly #readers = new WeakSet<Caller>();
  readonly #hasOwnLog: boolean;
  #checkFilesAtMs = 0;

  /** Throws what the file system throws. */
  constructor(options: AuditLogOptions) {
    const { runtime, settings, topology, store, authorizer, during } = options;
    const { storeId: disk, incarnation } = store.ownIdentity.current;
    const { bytesMax, writes } = settings ?? { bytesMax: auditBytes.usual, writes: [] };
    const folder = runtime.disk.auditFiles ?? absentFolder;
    const common = { runtime, folder, present: folder.logs(), cipher: runtime.encryption?.cipher, during };
    // A node without settings must not rotate an earlier log, whose limit it does not know.
    const limitOf = (name: ChainName): number =>
      shares[name] * (settings === undefined && name !== 'heads' ? auditBytes.most : bytesMax);
    const chains = Object.fromEntries(
      chainNames.map((name) => [name, new Chain(name, { ...common, bytesMax: limitOf(name) })]),
    ) as Record<ChainName, Chain>;
    const recorder = new AuditRecorder(chains, limitOf('anonymous'), runtime.clock);
    const users = (): Users => authorizer.users;
    const schemaVersionOf = (space: string): number => options.spaceRules.get(space)?.record.version ?? 0;
    const { self: node, partitionOf } = topology;
    const context = { node, incarnation, prefixes: writes, partitionOf, users, schemaVersionOf };
    const httpLogins = options.login === 'required' ? options.logins : null;
    this.#options = options;
    this.#chains = chains;
    this.#hasOwnLog = settings !== undefined || chainNames.some((name) => chains[name].lastNumber > 0);
    this.#sessions = { ...options, recorder, context, holding: { sessions: new Set(), bytes: 0 } };
    this.heads = new Heads({ ...options, disk, own: entryChains.map((name) => chains[name]), records: chains.heads });
    this.logins = settings === undefined ? null : new LoginEvents({ recorder, users, httpLogins });
    if (settings !== undefined || chains.admin.lastNumber > 0) this.#recordStart();
  }

  /** Undefined if this node records no events. */
  get status(): { readonly error: string | null; readonly tamperedFiles: number } | undefined {
    if (this.#options.settings === undefined) return undefined;
    const chains = Object.values(this.#chains);
    return {
      error: chains.find(({ error }) => error !== null)?.error?.message ?? null,
      tamperedFiles: chains.reduce((sum, { tamperedFiles }) => sum + tamperedFiles.size, 0),
    };
  }

  recordsWritesUnder(prefix: string): boolean {
    return this.#options.settings?.writes.some((audited) => isCovered(audited, prefix)) === true;
  }

  /** Records an action that the node takes by itself. The action does not wait for the entry. */
  record(event: AuditEvent): void {
    if (this.#options.settings === undefined) return;
    this.#sessions.recorder.append('admin', event);
    this.#chains.admin.whenDurable(() => {});
  }

  /** See `OpenFiles.endAuditFiles`. */
  endFiles(done: (error?: Error) => void, [chain, ...others] = Object.values(this.#chains)): void {
    if (chain === undefined) return done();
    chain.endFile((error) => (error === undefined ? this.endFiles(done, others) : done(error)));
  }

  /** Records the login. Returns null if this node records no events. */
  opened(
    session: Session,
    hello: Hello | null,
    identity: Identity | null,
    handle: (client: Caller, message: SessionMessage) => void,
  ): AuditedSession | null {
    if (this.logins === null) return null;
    this.logins.accepted(session.channel, hello, identity);
    return new AuditedSession(session, identity?.name, this.#sessions, handle);
  }

  onWanted(client: Caller, message: AuditLogWanted): void {
    const { store, settings, authorizer } = this.#options;
    const { request, chain: name, file, offset, sinceMs } = fieldsOf(message);
    const chain = this.#chains[name];
    if (name === 'heads') this.heads.recordPending();
    if (!this.#readers.has(client) && authorizer.nameOf(client) !== undefined) this.#sessions.recorder.flushCounts();
    this.#readers.add(client);
    chain.whenDurable(() => {
      let page: ReturnType<Chain['page']>;
      try {
        page = chain.page({ file, offset }, sinceMs);
      } catch (error) {
        return client.send([
          Tag.failed,
          request,
          'disk-failed',
          `The audit log cannot be read: ${(error as Error).message}`,
        ]);
      }
      const { lines, next, hasMore } = page;
      const { id, durable, error } = chain;
      const head = [store.ownIdentity.current.storeId, id, durable.number, durable.hash] as const;
      const state = [settings !== undefined, error?.message ?? null] as const;
      client.send([Tag.auditLogPage, request, lines, next.file, next.offset, hasMore, ...head, ...state]);
    });
  }

  tick(): void {
    if (!this.#hasOwnLog && !this.heads.hasSenders) return;
    const { holding, recorder } = this.#sessions;
    for (const session of holding.sessions) session.release();
    recorder.tick();
    this.heads.tick();
    for (const name of chainNames) this.#chains[name].tick();
    this.#checkFiles();
  }

  peerDown(node: string): void {
    this.heads.peerDown(node);
  }

  /** Called repeatedly while the node prepares to stop. True once all entries are durable and announced. */
  drain(): boolean {
    const { holding, recorder } = this.#sessions;
    this.tick();
    return holding.sessions.size === 0 && !recorder.isBusy;
  }

  /** Refuses the requests that still wait. */
  turnAway(why: string): void {
    for (const session of this.#sessions.holding.sessions) session.release(['not-ready', why]);
  }

  flushCounts(): void {
    this.#sessions.recorder.flushCounts();
  }

  /** `mustWait`: another node will use the files in this process. */
  close(done: () => void, mustWait: boolean): void {
    this.flushCounts();
    this.heads.recordPending();
    let open: number = chainNames.length;
    let timer: Timer | null = null;
    for (const name of chainNames) {
      this.#chains[name].close(() => {
        if (--open !== 0) return;
        timer?.cancel();
        done();
      });
    }
    if (open === 0 || mustWait) return;
    timer = this.#options.runtime.after(closeMsMax, () => {
      open = 0;
      done();
    });
  }

  #checkFiles(): void {
    const { settings, runtime, nowMs } = this.#options;
    if (settings === undefined || nowMs() < this.#checkFilesAtMs) return;
    this.#checkFilesAtMs = nowMs() + checkFilesIntervalMs;
    let present: ReadonlySet<string>;
    try {
      present = new Set(runtime.disk.auditFiles?.logs());
    } catch {
      // The next write reports a failing disk.
      return;
    }
    for (const name of chainNames) this.#chains[name].checkFiles(present);
  }

  #recordStart(): void {
    const { settings, store, login } = this.#options;
    const { storeId: disk, incarnation, dataLost } = store.ownIdentity.current;
    const torn = chainNames.filter((name) => this.#chains[name].wasTorn);
    const details = {
      release: presentRelease.version,
      disk,
      incarnation,
      dataLost,
      login,
      recording: settings !== undefined,
      bytesMax: settings?.bytesMax,
      prefixes: settings?.writes,
      torn: torn.length === 0 ? undefined : torn,
    };
    this.#sessions.recorder.append('admin', { action: startAction, outcome: 'done', details });
    this.#chains.admin.whenDurable(() => {});
  }
}
