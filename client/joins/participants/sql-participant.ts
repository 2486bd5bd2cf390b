/**
 * What all databases have in common, whether their branches are prepared or decide.
 *
 * Every branch inserts a marker row with its own name. The row is visible if and only if the branch committed, so it tells how a branch
 * ended when the server no longer knows the name. Transaction IDs cannot do that: servers reuse them after a crash or a failover.
 */
import { checkName, participantError, usedTooLate } from '../participant.ts';
import {
  keepDecisionsMsDefault,
  recoveryOptionNames,
  recoveryOptionsOf,
  type RecoveryOptions,
} from '../participant.ts';
import type { Branch, BranchContext, BranchOrigin, Decision, Ending, Participant } from '../participant.ts';
import { boundedInteger, flagOf, invalid, refuseUnknown } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { messageOf } from '../../wire/message-of.ts';
import { keptCommits, keptUntil, type KeepCommits } from './kept-commits.ts';
import { SqlBranch } from './sql-branch.ts';
import { defaultTable, markerBatch, type SqlConnection, type SqlDriver } from './sql-driver.ts';

const isolationLevels = ['read committed', 'repeatable read', 'serializable'] as const;

/** The server's own limits are for a client that is gone. A live client acts first, and has this long to finish its branch. */
const graceMs = 5_000;

export interface SqlOptions extends RecoveryOptions {
  /** Identifies the database in all programs: 1 to 24 letters, digits, hyphens and underscores. */
  name: string;
  /** By default the connection's. */
  isolation?: (typeof isolationLevels)[number] | undefined;
  /** Above read committed, lets transactions that expect a pool read the branch's snapshot. By default they see current rows or fail. */
  sharedSnapshot?: boolean | undefined;
  /** `false` allows what could break atomicity or isolation, such as use of the pool inside the function. */
  strict?: boolean | undefined;
  /** A statement waits between half of this time and all of it for a lock. Then the transaction runs again. By default 2,000. */
  lockTimeoutMs?: number | undefined;
  /** The table of marker rows, optionally with its schema. It is created if it is missing. */
  table?: string | undefined;
}

export interface SqlSettings extends RecoveryOptions {
  readonly name: string;
  readonly isolation: SqlOptions['isolation'];
  readonly sharedSnapshot: boolean;
  readonly strict: boolean;
  /** Whether tables without transactions count in all databases of a MySQL server. */
  readonly checksAllDatabases: boolean;
  readonly lockTimeoutMs: number;
  readonly table: string;
  readonly isDefaultTable: boolean;
  readonly decides?: boolean;
}

const optionNames: Record<keyof SqlOptions, true> = {
  name: true,
  isolation: true,
  sharedSnapshot: true,
  strict: true,
  lockTimeoutMs: true,
  table: true,
  ...recoveryOptionNames,
};

export function sqlSettingsOf(options: SqlOptions): SqlSettings {
  refuseUnknown(options, optionNames, 'the options of a participant');
  const { name, isolation, lockTimeoutMs = 2_000, table = defaultTable } = options;
  if (isolation !== undefined && !isolationLevels.includes(isolation))
    throw invalid('isolation', `one of ${isolationLevels.join(', ')}`, isolation);
  if (typeof table !== 'string' || !/^([a-z_][a-z0-9_]*\.)?[a-z_][a-z0-9_]*$/.test(table))
    throw invalid('table', 'a lower-case table or schema.table', table);
  boundedInteger('lockTimeoutMs', lockTimeoutMs, limits.deadlineMsMax);
  return {
    name: checkName(name),
    isolation,
    sharedSnapshot: flagOf('sharedSnapshot', options.sharedSnapshot),
    strict: flagOf('strict', options.strict ?? true),
    checksAllDatabases: options.strict === true,
    lockTimeoutMs,
    table,
    isDefaultTable: options.table === undefined,
    ...recoveryOptionsOf(options),
  };
}

/** For a database that can do without prepared transactions. */
export function settingsWithPrepare(options: SqlOptions & { prepare?: boolean | undefined }): SqlSettings {
  refuseUnknown(options, { ...optionNames, prepare: true }, 'the options of a participant');
  const { prepare = true, ...others } = options;
  if (typeof prepare !== 'boolean') throw invalid('prepare', 'true or false', prepare);
  return { ...sqlSettingsOf(others), decides: !prepare };
}

/** For a database that has no prepared transactions, and one isolation level. */
export function unpreparedSettingsOf(options: Omit<SqlOptions, 'isolation'>): SqlSettings {
  const settings = sqlSettingsOf(options);
  if (settings.isolation !== undefined) throw invalid('isolation', 'omitted for this database', settings.isolation);
  return { ...settings, decides: true };
}

export class SqlParticipant<Handle> implements Participant<Handle> {
  readonly name: string;
  readonly decides: boolean;
  readonly isStrict: boolean;
  readonly unwrapped: object = this;
  readonly #driver: SqlDriver<Handle>;
  readonly #lockTimeoutMs: number;
  readonly #keepMs: number;
  #identity: string | undefined;
  /** By the identity of each marker table. */
  #instances = new Map<unknown, string | undefined>();

  constructor(driver: SqlDriver<Handle>, { name, lockTimeoutMs, ...others }: SqlSettings) {
    Object.assign(this, recoveryOptionsOf(others));
    this.name = name;
    this.decides = others.decides === true;
    this.isStrict = others.strict;
    this.#driver = driver;
    this.#keepMs = others.keepDecisionsMs ?? keepDecisionsMsDefault;
    this.#lockTimeoutMs = lockTimeoutMs;
  }

  async begin(branch: string, context: BranchContext): Promise<Branch<Handle>> {
    // Both sides of a lock cycle would give up together after equal timeouts. A third of the time leaves room for the retry.
    const waitMs =
      Math.ceil(Math.min(this.#lockTimeoutMs, context.remainingMs() / 3) * (1 - context.random() / 2)) || 1;
    const connection = await this.#acquire(context, waitMs);
    const destroy = (): void => connection.destroy();
    context.signal.addEventListener('abort', destroy);
    try {
      if (context.signal.aborted) throw usedTooLate(this.name);
      const identity = (this.#identity ??= await this.#setUp(connection));
      await connection.begin(branch, waitMs, Math.ceil(context.remainingMs()) + graceMs);
      const begun = new SqlBranch(this, branch, this.#driver, connection, context);
      begun.instance = connection.instance ?? this.#instances.get(identity);
      return begun;
    } catch (error) {
      destroy();
      if (this.#driver.isTransient(error)) context.retry(error);
      else this.#identity = undefined;
      throw this.#driver.explain(error) ?? error;
    } finally {
      context.signal.removeEventListener('abort', destroy);
    }
  }

  commit(branch: string): Promise<Ending> {
    return this.#finish(branch, 'commit');
  }

  rollback(branch: string): Promise<Ending> {
    return this.#finish(branch, 'rollback');
  }

  outcome(branch: string, origin: BranchOrigin): Promise<Decision> {
    return this.#use(async (connection) => {
      // On this very connection, because every other database lacks the marker.
      const identities = [await connection.setUp(), ...this.otherIdentities()];
      if (connection.hasCommitted === undefined || !identities.includes(origin.identity as string)) {
        const problem = `branch ${branch} began in another database.`;
        throw participantError('not-ready', this.name, problem, 'Recover it with the original one.');
      }
      try {
        if (await connection.hasCommitted(branch, origin)) return 'commit';
      } catch (error) {
        if (!this.#driver.isTransient(error)) throw error;
        const advice = 'If its client hangs, end that process or its connection.';
        throw participantError('not-ready', this.name, `branch ${branch} may still be running.`, advice, error);
      }
      if (!this.#isCopy(origin, await connection.currentInstance?.(origin.identity as string))) return 'rollback';
      const problem = `it leads to a copy of the database in which branch ${branch} began, and a copy cannot prove a rollback.`;
      const advice =
        'If the address is wrong, recover with the original. If the server was upgraded, see dtp participants.';
      throw participantError('not-ready', this.name, problem, advice);
    });
  }

  isCopy(origin: BranchOrigin): boolean {
    return this.#isCopy(origin, this.#instances.get(origin.identity));
  }

  async remembersCommit(branch: string, keptUntilMs?: number): Promise<boolean> {
    const from = keptUntilMs === undefined ? undefined : keptUntil(keptUntilMs);
    await this.identity();
    return this.#use((connection) => connection.remembersCommit?.(branch, from) ?? connection.hasMarker(branch));
  }

  /** Also reads the identity again, in case the pool now leads to another database. */
  async pending(prefix: string): Promise<string[]> {
    const prepared = await this.#use(async (connection) => {
      this.#identity = await this.#setUp(connection);
      return connection.prepared();
    }).catch((error: unknown) => {
      if (!(error instanceof DtpError && error.code === 'not-ready')) throw error;
      this.#identity = undefined;
      return this.#use((connection) => connection.prepared());
    });
    return prepared.filter((branch) => branch.startsWith(prefix));
  }

  async identity(): Promise<string> {
    return (this.#identity ??= await this.#use((connection) => this.#setUp(connection)));
  }

  otherIdentities(): readonly string[] {
    return this.#driver.otherIdentities ?? [];
  }

  async forget(branches: readonly string[], keepMs = this.#keepMs): Promise<void> {
    if (branches.length === 0) return;
    const keep: KeepCommits = (found, nowMs) => keptCommits(found, nowMs, keepMs);
    await this.#use(async (connection) => {
      this.#identity ??= await this.#setUp(connection);
      await connection.deleteMarkers(branches, this.decides ? keep : undefined);
    });
  }

  /** For `xaService`, whose callers do not say when a marker can go. */
  async forgetBetween(from: string, to: string): Promise<void> {
    await this.identity();
    for (;;) {
      const branches = await this.#use(async (connection) => (await connection.markersBetween?.(from, to)) ?? []);
      await this.forget(branches);
      if (branches.length < markerBatch) return;
    }
  }

  async #setUp(connection: SqlConnection<Handle>): Promise<string> {
    const own = await connection.setUp();
    const instances = new Map<unknown, string | undefined>();
    for (const identity of [...this.otherIdentities(), own])
      instances.set(identity, await connection.currentInstance?.(identity));
    this.#instances = instances;
    return own;
  }

  /** The record of an older release names no instance. */
  #isCopy({ instance }: BranchOrigin, current: string | undefined): boolean {
    if (instance === undefined || current === undefined) return false;
    return this.#driver.isCopy?.(instance, current) ?? instance !== current;
  }

  #finish(branch: string, decision: Decision): Promise<Ending> {
    return this.#use(async (connection) => {
      const wasFound = await connection.finish(branch, decision);
      // MySQL reports an unknown name as long as the connection that prepared the branch is open. Its host may be dead.
      if (!wasFound && (await connection.prepared()).includes(branch)) {
        await connection.detach?.(branch);
        if (!(await connection.finish(branch, decision)) && (await connection.prepared()).includes(branch)) {
          const problem = `branch ${branch} is still attached to the connection that prepared it.`;
          throw participantError(
            'not-ready',
            this.name,
            problem,
            'It can be finished once that connection has closed.',
          );
        }
      }
      // Only now, because the branch may be what keeps the marker table locked.
      this.#identity ??= await this.#setUp(connection);
      if (!(await connection.hasMarker(branch))) return 'rollback';
      // Whoever committed it may not have waited for the standby.
      if (!wasFound) await connection.flush?.(branch);
      return 'commit';
    });
  }

  async #use<T>(work: (connection: SqlConnection<Handle>) => Promise<T>): Promise<T> {
    const connection = await this.#connect(this.#driver.connectForRecovery());
    try {
      const result = await work(connection);
      // Otherwise the next step could open a second connection, which the server may refuse.
      await connection.release();
      return result;
    } catch (error) {
      connection.destroy();
      if (!this.#driver.isTransient(error)) throw this.#driver.explain(error) ?? error;
      const advice = 'Look for a schema change or maintenance that holds or awaits a lock on it.';
      throw participantError('not-ready', this.name, 'its marker table is locked.', advice, error);
    }
  }

  async #connect(connecting: Promise<SqlConnection<Handle>>): Promise<SqlConnection<Handle>> {
    try {
      return await connecting;
    } catch (error) {
      if (error instanceof DtpError) throw error;
      const problem = `no connection could be opened (${messageOf(error)}).`;
      const advice = 'Check that the server is running, and the address and login of the pool.';
      throw this.#driver.explain(error) ?? participantError('unreachable', this.name, problem, advice, error);
    }
  }

  /** Waiting for a pool is normal. But attempts that hold a connection of one pool while they wait for another can form a cycle. */
  #acquire(context: BranchContext, waitMs: number): Promise<SqlConnection<Handle>> {
    return new Promise((resolve, reject) => {
      let hasGivenUp = false;
      const giveUp = (error: DtpError): void => {
        hasGivenUp = true;
        stopWatching();
        reject(error);
      };
      const onAbort = (): void => giveUp(usedTooLate(this.name));
      const check = (): void => {
        // The error must arrive before the transaction's own deadline, which would not name the cause.
        const isLast = context.remainingMs() <= 1.5 * waitMs;
        if (!isLast && !context.hasOtherBranches()) return void (timer = context.after(waitMs, check));
        const error = this.#driver.noConnection();
        giveUp(error);
        if (!isLast) context.retry(error);
      };
      let timer = context.after(waitMs, check);
      const stopWatching = (): void => {
        timer.cancel();
        context.signal.removeEventListener('abort', onAbort);
      };
      context.signal.addEventListener('abort', onAbort);
      this.#connect(this.#driver.connect()).then((connection) => {
        stopWatching();
        if (hasGivenUp) void connection.release();
        else resolve(connection);
      }, giveUp);
    });
  }
}
