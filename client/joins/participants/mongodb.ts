/** `dtp-cluster/participants/mongodb`: a MongoDB replica set as the participant whose commit decides the transaction. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClientSession, Collection, MongoClient, MongoError, TransactionOptions } from 'mongodb';
import { participantError, recoveryOptionNames } from '../participant.ts';
import type { BranchOrigin, Participant, RecoveryOptions } from '../participant.ts';
import { invalid, refuseUnknown } from '../../options.ts';
import { untracked } from '../../transaction/function-context.ts';
import { PoolWatch } from '../../transaction/pool-use.ts';
import { DtpError } from '../../wire/errors.ts';
import { keptEnd, keptNameOf, keptPrefix, type KeepCommits } from './kept-commits.ts';
import { defaultTable, markerLockTimeoutMs, poolExhausted } from './sql-driver.ts';
import type { BranchGuard, SqlConnection, SqlDriver } from './sql-driver.ts';
import { SqlParticipant, unpreparedSettingsOf } from './sql-participant.ts';
import { refuseEnding, UnpreparedConnection } from './unprepared.ts';

export interface MongodbOptions extends RecoveryOptions {
  /** Identifies the replica set in all programs: 1 to 24 letters, digits, hyphens and underscores. */
  name: string;
  /** The database of the marker collection. By default that of the connection string. */
  database?: string | undefined;
  /** By default `dtp_branches`. */
  collection?: string | undefined;
  /** `false` allows what could break atomicity, such as an operation without the joined session inside the function. */
  strict?: boolean | undefined;
}

const optionNames = { name: true, database: true, collection: true, strict: true, ...recoveryOptionNames } as const;

type Markers = Collection<{ _id: string; value?: string }>;

const writeConcern = { w: 'majority', journal: true } as const;
const durable: TransactionOptions = { readConcern: { level: 'snapshot' }, readPreference: 'primary', writeConcern };
const endings: readonly unknown[] = [
  'startTransaction',
  'commitTransaction',
  'abortTransaction',
  'withTransaction',
  'endSession',
];
const writeConflict = 112;
const unauthorized = 13;
const pollMs = 50;

/**
 * Creates a participant for `tx.join` from the client of a replica set. Its commit decides the transaction.
 *
 * @example
 * const shop = mongodb(client, { name: 'shop' });
 * await db.transaction(async (tx) => {
 *   const session = await tx.join(shop);
 *   await client.db().collection('orders').insertOne({ item: 17 }, { session });
 * });
 */
export function mongodb(client: MongoClient, options: MongodbOptions): Participant<ClientSession> {
  if (typeof client?.startSession !== 'function' || typeof client.db !== 'function')
    throw new DtpError('invalid-argument', 'mongodb() takes a MongoClient, not a database or a connection string.');
  refuseUnknown(options, optionNames, 'the options of a participant');
  const { database, collection = defaultTable, ...others } = options;
  for (const [option, value] of Object.entries({ database, collection }))
    if (value !== undefined && (typeof value !== 'string' || value === '')) throw invalid(option, 'a name', value);
  const settings = unpreparedSettingsOf(others);
  const markers: Markers = client.db(database).collection(collection, { readPreference: 'primary', writeConcern });
  // The driver starts a session for each operation that has none.
  const watch = PoolWatch.of(client, 'startSession', `participant "${settings.name}"`);
  const connect = async (): Promise<MongoConnection> =>
    withoutTracking(watch.exempt(() => new MongoConnection(client, markers, settings.name)));
  const driver: SqlDriver<ClientSession> = {
    async connect() {
      if (settings.strict) watch.joined();
      return connect();
    },
    connectForRecovery: connect,
    isTransient: (error) => (error as MongoError | null)?.hasErrorLabel?.('TransientTransactionError') === true,
    isDriverError: (error) => String((error as Error).name).startsWith('Mongo'),
    isCopy,
    explain: () => undefined,
    noConnection: () => poolExhausted(settings.name, 'maxPoolSize', client.options.maxPoolSize),
  };
  return new SqlParticipant(driver, settings);
}

/** The participant's own operations run in the async context of the function that joins. */
function withoutTracking(connection: MongoConnection): MongoConnection {
  return new Proxy(connection, {
    get(_, name) {
      const value: unknown = Reflect.get(connection, name);
      return typeof value === 'function'
        ? (...args: unknown[]): unknown => untracked(() => value.apply(connection, args))
        : value;
    },
  });
}

/** The UUID is missing for a user who may not list collections. */
function isCopy(origin: string, current: string): boolean {
  const then = String(origin).split('/');
  const now = current.split('/');
  return then.some((part, i) => part !== '' && now[i] !== '' && part !== now[i]);
}

class MongoConnection extends UnpreparedConnection implements SqlConnection<ClientSession> {
  readonly #client: MongoClient;
  readonly #markers: Markers;
  readonly #name: string;
  readonly #session: ClientSession;
  #isReleased = false;

  constructor(client: MongoClient, markers: Markers, name: string) {
    super();
    this.#client = client;
    this.#markers = markers;
    this.#name = name;
    this.#session = client.startSession();
  }

  get session(): string | undefined {
    return this.#session.id?.id.toString('hex');
  }

  async setUp(): Promise<string> {
    const markers = this.#markers;
    let identity = await markers.findOne({ _id: 'identity' }, { readConcern: { level: 'majority' } });
    if (identity === null) {
      if ((await this.#client.db('admin').command({ hello: 1 }))['setName'] === undefined) {
        const advice = 'Start mongod with --replSet and run rs.initiate(). One member is enough.';
        throw participantError('not-supported', this.#name, 'the server is not part of a replica set.', advice);
      }
      const change = { $setOnInsert: { value: randomBytes(8).toString('hex') } };
      identity = await markers.findOneAndUpdate({ _id: 'identity' }, change, { upsert: true, returnDocument: 'after' });
    }
    return `${markers.dbName}/${identity?.value}`;
  }

  /** The members of a replica set agree on both parts. A loaded dump has another UUID, and a copy of the files usually another name. */
  async currentInstance(): Promise<string> {
    const { dbName, collectionName: name } = this.#markers;
    const database = this.#client.db(dbName, { readPreference: 'primary' });
    const { setName } = await database.command({ hello: 1 });
    const [found] = await database
      .listCollections({ name }, { nameOnly: false })
      .toArray()
      .catch((error: unknown) => {
        if ((error as MongoError).code !== unauthorized) throw error;
        return [];
      });
    return `${found?.info?.uuid?.toString('hex') ?? ''}/${String(setName)}`;
  }

  async begin(branch: string): Promise<void> {
    this.#session.startTransaction(durable);
    await this.#markers.insertOne({ _id: branch }, { session: this.#until(() => this.#isReleased) });
  }

  handle(guard: BranchGuard): ClientSession {
    return this.#until(() => !guard.isOpen, guard);
  }

  async commit(): Promise<void> {
    await this.#session.commitTransaction();
  }

  async abort(): Promise<void> {
    await this.#session.abortTransaction();
  }

  /** The server keeps a dead client's transaction for a minute, so one that stays in the way is aborted. */
  async hasCommitted(branch: string, { session }: BranchOrigin): Promise<boolean> {
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      try {
        return await this.#writeMarker(branch);
      } catch (error) {
        if ((error as MongoError).code !== writeConflict || waitedMs >= markerLockTimeoutMs) throw error;
      }
      if (this.#session.inTransaction()) await this.abort();
      if (waitedMs === markerLockTimeoutMs / 2 && session !== undefined) await this.#kill(session);
      await sleep(pollMs);
    }
  }

  async deleteMarkers(branches: readonly string[], keep?: KeepCommits): Promise<void> {
    const filter = { _id: { $in: branches } };
    const { rows = [], expiredBefore = keptPrefix } =
      keep?.(await this.#markers.distinct('_id', filter), Date.now()) ?? {};
    await this.#markers.bulkWrite([
      ...rows.map((_id) => ({ replaceOne: { filter: { _id }, replacement: {}, upsert: true } })),
      { deleteMany: { filter } },
      { deleteMany: { filter: { _id: { $gte: keptPrefix, $lt: expiredBefore } } } },
    ]);
  }

  async remembersCommit(branch: string, from = keptPrefix): Promise<boolean> {
    const isKept = { $gte: from, $lt: keptEnd, $regex: keptNameOf(branch) };
    return ((await this.#markers.findOne({ _id: branch })) ?? (await this.#markers.findOne({ _id: isKept }))) !== null;
  }

  /** Also aborts an open transaction. */
  release(): void {
    if (!this.#isReleased) this.#session.endSession().catch(() => {});
    this.#isReleased = true;
  }

  destroy(): void {
    this.release();
  }

  /** A write conflicts with a branch that is still running. Its commit proves that no failover can change the answer. */
  async #writeMarker(_id: string): Promise<boolean> {
    const session = this.#session;
    session.startTransaction(durable);
    const change = { $set: { value: randomBytes(8).toString('hex') } };
    const { matchedCount } = await this.#markers.updateOne({ _id }, change, { session, upsert: true });
    if (matchedCount === 0) await this.#markers.deleteOne({ _id }, { session });
    await this.commit();
    return matchedCount > 0;
  }

  async #kill(session: string): Promise<void> {
    // The class of the application's own copy of the driver.
    const Binary = this.#session.id?.id.constructor as new (bytes: Buffer, subtype: number) => unknown;
    await this.#client.db('admin').command({ killSessions: [{ id: new Binary(Buffer.from(session, 'hex'), 4) }] });
  }

  /**
   * Between the end of its transaction and its own end, a session would commit each operation alone. The driver checks `hasEnded`
   * just before it sends one.
   */
  #until(hasEnded: () => boolean, guard?: BranchGuard): ClientSession {
    return new Proxy(this.#session, {
      get(session, name) {
        if (name === 'hasEnded') return hasEnded();
        const value: unknown = Reflect.get(session, name);
        if (typeof value !== 'function' || name === 'constructor') return value;
        if (guard === undefined || !(endings.includes(name) || name === Symbol.asyncDispose))
          return value.bind(session);
        return () => {
          throw refuseEnding(guard, String(name));
        };
      },
    });
  }
}
