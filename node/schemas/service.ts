/** Stores the records of versioned spaces, and puts them into force (docs/how-features-work.md). */
import { restoreKey } from '../../client/formats/ledger/rows.ts';
import {
  adoptionTurnMs,
  decodeSpaceRecord,
  delaysUnversioned,
  encodeSpaceRecord,
  indexStart,
  isMigrating,
  isSpaceRow,
  noSpaceRecord,
  prefixesOfSpace,
  spaceIdOfKey,
  spaceKeyPrefix,
  spaceNameOfId,
  spaceRecordsMax,
  spaceRecordBytesMax,
  spaceRowKey,
  withFields,
  type SpaceId,
  type SpaceRecord,
} from '../../client/formats/space-record.ts';
import { prefixOfTenants, tenantIdOf } from '../../client/formats/tenant-keys.ts';
import { DtpError, type ErrorCode } from '../../client/wire/errors.ts';
import { limits } from '../../client/wire/limits.ts';
import { fieldsOf, namesOf } from '../../client/wire/messages/fields.ts';
import { each } from '../../client/wire/messages/flat.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import { levelOfSchemaVersions, type SpaceRequest } from '../../client/wire/messages/space-messages.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { isTupleKey } from '../../client/wire/placement/tuple-keys.ts';
import { needsNewerRestore, type Loading } from '../backup/loading.ts';
import { parseBody, type ParsedBody } from '../commit/body.ts';
import type { Client } from '../commit/client.ts';
import { operationKeys } from '../commit/coordinator/operations.ts';
import type { SpaceRecords } from '../commit/coordinator/space-checks.ts';
import type { ReadEntry } from '../commit/reads/quorum-reads.ts';
import type { Ledger as TransactionTable } from '../commit/replica/ledger.ts';
import type { TxnRecord } from '../commit/replica/record.ts';
import type { SpaceRule, SpaceRules } from '../commit/space-rules.ts';
import { ClusterRows, type ClusterRowsOptions, type Row, type RowPage } from '../ledger/cluster-rows.ts';
import { Tasks, wait, type Task, type TasksOptions } from '../ledger/tasks.ts';
import { levelRefusal, type LevelSources } from '../membership/level-refusal.ts';
import type { Topology } from '../membership/topology.ts';
import { Enforcement, type EnforcementOptions } from '../reserved/enforcement.ts';
import type { Notices } from '../reserved/notices.ts';
import { RecordCopies } from './record-copies.ts';

export interface SchemaServiceOptions extends ClusterRowsOptions, TasksOptions, EnforcementOptions, LevelSources {
  readonly topology: Topology;
  readonly ledger: Pick<TransactionTable, 'undecided' | 'parse'>;
  readonly notices: Pick<Notices, 'followAll' | 'learn' | 'get'>;

  readonly loading: Pick<Loading, 'mark'>;
  readonly spaceRules: SpaceRules;
}

type Refusal = readonly [ErrorCode, string];

const turnRetryMs = 20;
const requestsMax = 1_024;
/** The status lists this many unfinished migrations. */
const migrationsShownMax = 20;
const tooManySpaces = [
  'change-refused',
  `the database has reached its limit of ${spaceRecordsMax} versioned spaces`,
] as const;
const recordIsFull = [
  'change-refused',
  'the record of the space has no room for another schema: migrate to a new version',
] as const;

export class SchemaService implements SpaceRecords {
  readonly copies: RecordCopies;
  readonly #options: SchemaServiceOptions;
  readonly #tasks: Tasks;
  readonly #rows: ClusterRows;
  readonly #enforcement: Enforcement;
  /** The spaces whose `newestRow` or `otherFields` this node is changing. */
  readonly #raising = new Set<SpaceId>();
  /** With what resumes the commits that wait here. */
  readonly #endingTurns = new Map<SpaceId, (() => void)[]>();
  /** The undecided votes in a space that this replica had at the first probe for its rule. They include all from before it. */
  readonly #earlierVotes = new WeakMap<SpaceRule, TxnRecord[]>();
  #requests = 0;

  constructor(options: SchemaServiceOptions) {
    this.#options = options;
    this.copies = new RecordCopies(options);
    this.#tasks = new Tasks(options);
    this.#rows = new ClusterRows(options, 'the record of the space');
    this.#enforcement = new Enforcement(options);
    options.notices.followAll(spaceKeyPrefix, (notice) => options.spaceRules.follow(notice));
  }

  stop(): void {
    this.#tasks.stop();
  }

  /** Undefined without versioned spaces. */
  get status(): object | undefined {
    const { spaceRules } = this.#options;
    if (spaceRules.size === 0) return undefined;
    const migrations = [...spaceRules.all]
      .filter(({ record }) => isMigrating(record))
      .map(({ name, record: { version, migration } }) => ({ space: name, version, ...migration }));
    return { spaces: spaceRules.size, migrations: migrations.slice(0, migrationsShownMax) };
  }

  /** The error response to a client's write of a record's row, or null. */
  refusalOf(message: Message, client: Client): Message | null {
    if (message[0] !== Tag.commit) return null;
    const { request, body: bytes, operations } = fieldsOf(message);
    const body = parseBody(bytes, this.#options.topology.partitionOf);
    if (!body.writeKeys.some(isSpaceRow) && (operations === null || !operationKeys(operations).some(isSpaceRow)))
      return null;
    if (!body.readKeys.includes(restoreKey))
      return [Tag.failed, request, 'not-allowed', 'Only nodes may write the records of spaces.'];
    if ((client.level ?? 0) < levelOfSchemaVersions) return [Tag.failed, request, ...needsNewerRestore];
    return this.#isClosed ? null : [Tag.failed, request, 'not-ready', 'no restore has closed the cluster'];
  }

  isOfRestore({ body }: { readonly body: ParsedBody }): boolean {
    return this.#isClosed && body.readKeys.includes(restoreKey);
  }

  admitRows(id: SpaceId, version: number, fields?: string): Refusal {
    const refusal = this.#refusalFor(id);
    if (refusal !== null) return refusal;
    if (this.#options.spaceRules.get(id) === undefined && this.#isFull) return tooManySpaces;
    if (!this.#raising.has(id)) {
      const next = withRows(this.#options.spaceRules.get(id)?.record ?? noSpaceRecord, version, fields);
      // Schemas leave room for the migration that removes them.
      if (encodeSpaceRecord(next).length > (fields === undefined ? 1 : 0.8) * spaceRecordBytesMax) return recordIsFull;
      const end = (): void => void this.#raising.delete(id);
      this.#raising.add(id);
      // The client repeats its commit, which starts this again after a failure.
      this.#tasks.run(this.#raise(id, version, fields), end, end);
    }
    return ['not-ready', `the nodes are recording schema version ${version} of space "${spaceNameOfId(id)}"`];
  }

  isEndingTurn(id: SpaceId): boolean {
    return this.#endingTurns.has(id);
  }

  endTurn(id: SpaceId, resume?: () => void): void {
    const waiting = this.#endingTurns.get(id) ?? [];
    if (resume !== undefined) waiting.push(resume);
    if (this.isEndingTurn(id)) return;
    const end = (): void => {
      this.#endingTurns.delete(id);
      for (const action of waiting) action();
    };
    this.#endingTurns.set(id, waiting);
    this.#tasks.run(this.#admitUnversioned(id), end, end);
  }

  onRequest(client: Client, message: SpaceRequest): void {
    const [, request, id] = message;
    const refusal: Refusal | null =
      this.#requests < requestsMax
        ? this.#refusalFor(message[0] === Tag.restoreSpaces ? '' : id)
        : ['overloaded', 'too many requests about spaces are in progress on this node'];
    if (refusal !== null) return client.send([Tag.failed, request, ...refusal]);
    const respond = (response: Message): void => {
      this.#requests--;
      client.send(response);
    };
    this.#requests++;
    this.#tasks.run(
      this.#answer(client, message),
      ({ version, value }) => respond([Tag.spaceIs, request, version, shownTo(client, id, value)]),
      ({ code, message: why }) => respond([Tag.failed, request, code, why]),
    );
  }

  onProbe(from: string, id: SpaceId, version: Version): void {
    const { spaceRules, ledger, outbox } = this.#options;
    const rule = spaceRules.get(id);
    if (rule === undefined || rule.version < version || !spaceRules.isStored(rule)) return;
    const writesSpace = ({ body }: TxnRecord): boolean =>
      spaceRules.rulesOf(ledger.parse(body as Uint8Array)).includes(rule);
    const earlier = this.#earlierVotes.get(rule) ?? [...ledger.undecided].filter(writesSpace);
    const undecided = earlier.filter((record) => ledger.undecided.has(record));
    this.#earlierVotes.set(rule, undecided);
    if (undecided.length === 0) outbox.send(from, [Tag.spaceReady, id, version]);
  }

  onReady(from: string, id: SpaceId, version: Version): void {
    this.#enforcement.confirm(spaceKeyPrefix + id, from, version);
  }

  get #isClosed(): boolean {
    const { mark } = this.#options.loading;
    return mark.phase !== 'open' || mark.restoring !== undefined;
  }

  get #isFull(): boolean {
    return this.#options.spaceRules.size >= spaceRecordsMax;
  }

  #refusalFor(id: SpaceId): Refusal | null {
    const row = spaceRowKey(id);
    if (row.length > limits.keyBytesMax || !isTupleKey(row) || spaceIdOfKey(`\x02${id}\0`) !== id)
      return ['invalid-argument', 'that is not a valid name for a versioned space, or it is too long'];
    return levelRefusal(this.#options, levelOfSchemaVersions, 'A schema version');
  }

  *#answer(client: Client, message: SpaceRequest): Task<ReadEntry> {
    if (message[0] === Tag.restoreSpaces) return yield* this.#restore(fieldsOf(message));
    if (this.#isClosed) throw new DtpError('unavailable', 'the cluster is closed while it is restored or loaded');
    const { space: id } = fieldsOf(message);
    const { anyGroup, isLocal, onlyNewFunctions } = namesOf(message);
    if (message[0] === Tag.spaceWanted && isLocal === true) return this.copies.own(id);
    if (message[0] === Tag.spaceWanted && typeof anyGroup === 'number') return yield* this.copies.read(id, anyGroup);
    let stored = yield* this.#read(id);
    if (message[0] === Tag.spaceWanted) return stored;
    const { seen, record } = fieldsOf(message);
    if (stored.version !== seen) throw new DtpError('conflict', 'the record of the space was changed concurrently');
    const isHidden = prefixesOfSpace(id).some((prefix) => client.mayRead?.(prefix) === false);
    if (stored.value === null && isHidden && this.#options.spaceRules.isTenant(tenantIdOf(id)))
      yield* this.#requireUnused(id);
    if (record !== null) {
      if ((client.level ?? 0) < (decodeSpaceRecord(stored.value).writerLevel ?? 0))
        throw new DtpError(
          'change-refused',
          `"${spaceNameOfId(id)}" needs a client of 0.8.0 or later: upgrade dtp-cluster`,
        );
      const given = decodeSpaceRecord(record);
      stored = yield* this.#write(
        id,
        stored,
        onlyNewFunctions === true ? withNewFunctions(stored.value, given) : given,
      );
    }
    if (stored.value !== null) yield* this.#untilEnforced(id, stored.version);
    return stored;
  }

  /** The record of a space in tenants would lock an ordinary space of that name, which this client has no right to see. */
  *#requireUnused(id: SpaceId): Task<void> {
    for (const prefix of prefixesOfSpace(id))
      for (let from: Key | null = prefix; from !== null;) {
        const page: RowPage = yield* this.#rows.page({ from, to: `${prefix}\xff` });
        if (page.rows.length > 0)
          throw new DtpError(
            'change-refused',
            `"${spaceNameOfId(id)}" is the name of a space outside tenants; choose another`,
          );
        from = page.next;
      }
  }

  /** Also learns the record, in case this node has missed the notice. */
  *#read(id: SpaceId): Task<ReadEntry> {
    const key = spaceKeyPrefix + id;
    const { version, value } = yield* this.#rows.get(key);
    if (value === null) {
      // Nodes of an older release may have restored the row.
      const none = { version: 0, value };
      const row = yield* this.#rows.get(spaceRowKey(id));
      return row.value === null ? none : yield* this.#write(id, none, decodeSpaceRecord(row.value));
    }
    this.#options.notices.learn(key, version, value);
    return { version, value };
  }

  /** The `renewed` rows get a new version in the same commit. */
  *#write(id: SpaceId, stored: ReadEntry, wanted: SpaceRecord, renewed: readonly Row[] = []): Task<ReadEntry> {
    const key = spaceKeyPrefix + id;
    const old = decodeSpaceRecord(stored.value);
    if (stored.value === null && this.#isFull) throw new DtpError(...tooManySpaces);
    if (wanted.version < old.version)
      throw new DtpError(
        'change-refused',
        `schema version ${old.version} is in force; only a higher one can follow it`,
      );
    if (old.isTenant === true && old.migration === null && (wanted.isTenant !== true || wanted.version > 0))
      throw new DtpError('change-refused', `"${spaceNameOfId(id)}" is the name of tenants`);
    const newestRow = Math.max(old.newestRow, wanted.newestRow, wanted.version);
    const value = encodeSpaceRecord({ ...wanted, newestRow });
    if (value.length > spaceRecordBytesMax) throw new DtpError(...recordIsFull);
    const version = yield* this.#rows.commit(
      [key, stored.version, ...renewed.flatMap((row) => [row.key, row.version])],
      [key, value, spaceRowKey(id), value, ...renewed.flatMap((row) => [row.key, row.value])],
    );
    this.#options.notices.learn(key, version, value);
    return { version, value };
  }

  /** It need not wait for enforcement: a replica that votes for such a row has the new record on disk. */
  *#raise(id: SpaceId, newestRow: number, fields: string | undefined): Task<void> {
    const stored = yield* this.#read(id);
    const record = decodeSpaceRecord(stored.value);
    const next = withRows(record, newestRow, fields);
    if (next !== record) yield* this.#write(id, stored, next);
  }

  *#admitUnversioned(id: SpaceId): Task<void> {
    try {
      yield* this.#endTurn(id);
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      // Usually another node is ending it. If not, the delayed commits start this again.
      yield* wait<void>((done) => this.#options.after(turnRetryMs, done));
    }
    // Replicas refuse the commits until they have stored the record.
    yield* this.#untilEnforced(id, (yield* this.#read(id)).version);
  }

  /** The transactions that rely on the turn have read the state of an index, so none commits after this. */
  *#endTurn(id: SpaceId): Task<void> {
    const seen = decodeSpaceRecord((yield* this.#read(id)).value);
    if (!delaysUnversioned(seen)) return;
    if (seen.isChangingTurn !== true) yield* wait<void>((done) => this.#options.after(adoptionTurnMs(seen), done));
    let stored = yield* this.#read(id);
    const record = decodeSpaceRecord(stored.value);
    if (!delaysUnversioned(record) || record.turn !== seen.turn) return;
    // This stops further transactions, whose reads would keep the states locked.
    if (record.isChangingTurn !== true) stored = yield* this.#write(id, stored, { ...record, isChangingTurn: true });
    const from = `${indexStart}\x02${id}\0\0`;
    const states = yield* this.#rows.all({ from, to: `${from}\xff` });
    yield* this.#write(id, stored, { ...record, turn: (record.turn as number) + 1, isChangingTurn: false }, states);
  }

  /** Writes only the system keys, because the rows come with the backup. A restore that was given up may have left some. */
  *#restore({ from, to, records }: { from: Key; to: Key | null; records: (Key | Uint8Array)[] }): Task<ReadEntry> {
    const { spaceRules, notices } = this.#options;
    if (!this.#isClosed) throw new DtpError('not-ready', 'no restore has closed the cluster');
    const wanted = new Map<SpaceId, Value>();
    for (const { id } of spaceRules.all) if (id >= from && (to === null || id < to)) wanted.set(id, null);
    for (const [id, value] of each<[SpaceId, Uint8Array]>(records, 2)) {
      const refusal = this.#refusalFor(id);
      if (refusal !== null) throw new DtpError(...refusal);
      wanted.set(id, encodeSpaceRecord(decodeSpaceRecord(value)));
    }
    for (const all = [...wanted]; all.length > 0;) {
      const part = all.splice(0, limits.transactionKeysMax);
      const version = yield* this.#rows.commit(
        [],
        part.flatMap(([id, value]) => [spaceKeyPrefix + id, value]),
      );
      for (const [id, value] of part) notices.learn(spaceKeyPrefix + id, version, value);
      for (const [id, value] of part) if (value !== null) yield* this.#untilEnforced(id, version);
    }
    return { version: 0, value: null };
  }

  *#untilEnforced(id: SpaceId, version: Version): Task<void> {
    const missing = yield* wait<string[] | null>((done) =>
      this.#enforcement.whenEnforced(spaceKeyPrefix + id, version, [Tag.spaceProbe, id, version], done),
    );
    if (missing === null) return;
    const problem = `the record of space "${spaceNameOfId(id)}" is not yet enforced by ${missing.join(', ')}`;
    throw new DtpError('unavailable', `${problem}: see dtp status`);
  }
}

function withRows(record: SpaceRecord, newestRow: number, fields: string | undefined): SpaceRecord {
  const raised = newestRow > record.newestRow ? { ...record, newestRow } : record;
  return fields === undefined ? raised : (withFields(raised, fields) ?? raised);
}

/** A user who may not migrate can ask for this, so it replaces nothing and leaves room for a migration. */
function withNewFunctions(stored: Value, given: SpaceRecord): SpaceRecord {
  const record = decodeSpaceRecord(stored);
  const { functions: old = [] } = record;
  const added = given.functions?.filter(({ version }) => !old.some((each) => each.version === version)) ?? [];
  const next = { ...record, functions: [...old, ...added] };
  if (encodeSpaceRecord(next).length <= 0.75 * spaceRecordBytesMax) return next;
  throw new DtpError(
    'change-refused',
    'the record of the space has no room for more migration functions; run db.migrate(space)',
  );
}

/** The progress of a migration counts the rows of all tenants. */
function shownTo(client: Client, id: SpaceId, value: Value): Value {
  const record = decodeSpaceRecord(value);
  if (record.isOfTenant !== true || record.migration === null) return value;
  if (client.mayRead?.(prefixOfTenants(tenantIdOf(id) ?? '')) !== false) return value;
  return encodeSpaceRecord({ ...record, migration: { ...record.migration, rows: 0 } });
}
