/**
 * `deleteAll` and `erase` of a tenant. They need no definitions, so they also cover the spaces of other programs.
 *
 * The rows go first, because lookups skip an entry without a row, but would miss a row without its entries. Each step empties a span
 * of rows at one version. A row that is created later writes all of its entries, so exactly the entries up to that version are stale.
 */
import { claimsOf } from '../spaces/claims.ts';
import { isEntryOf, targetOf } from '../../formats/index-entry.ts';
import { hasSequenceMark } from '../../formats/sequence-mark.ts';
import { claimFor, spaceIdOf, spaceNameOfId, type SpaceRecord } from '../../formats/space-record.ts';
import { globalEntryOf, indexNameOf, tenantMark, tenantSpaceIdOf } from '../../formats/tenant-keys.ts';
import { inspect } from '../../inspect.ts';
import type { TenantFamily } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { requireTenant, tenantOf } from '../../keys/tenant-selector.ts';
import { refuseUnknown, type OperationOptions } from '../../options.ts';
import { reportingProgress } from '../../partial-work.ts';
import { countDeletable, deleteOptionsOf, deletionProgress, type DeleteAllOptions } from '../../ranges/delete-all.ts';
import { firstKeyIn } from '../../ranges/point-read.ts';
import { scan, type StoredRow } from '../spaces/scan.ts';
import type { Conditions, Selector } from '../../ranges/selector.ts';
import { inHalves, inParallel, inSlices } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import { nameClash } from '../schemas/compatibility.ts';
import { readCopy } from '../spaces/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { RowReader } from '../../wire/messages/packed-rows.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { endOfKeys } from '../../wire/placement/key-range.ts';
import { untilDeadline } from '../calls/write-order.ts';
import type { Handle } from '../handle.ts';
import { releaseGlobal } from '../indexes/unique.ts';
import { firstWhere } from '../../wire/first-where.ts';
import { reserveName } from '../schemas/tenant-records.ts';

/** `timeoutMs` applies to each batch. */
export interface EraseOptions extends OperationOptions {
  /** Called after each batch with the number of rows deleted so far. By default nothing is reported. */
  onProgress?: ((deleted: number) => void) | undefined;
}

const eraseOptionNames: Record<keyof EraseOptions, true> = { onProgress: true, timeoutMs: true, signal: true };
const stepRows = 500;
/** Each may have a global copy. */
const stepEntries = 250;
const stepsAtOnce = 4;

/** The family, if the selector is a tenant without further conditions. */
export function wholeTenantOf(selector: Selector): TenantFamily | undefined {
  const { prefix } = (selector ?? {}) as Conditions<unknown>;
  return tenantOf(tenantOf(prefix) !== undefined && Object.keys(selector).length === 1 ? prefix : selector)?.family;
}

export async function erase(db: Handle, tenant: unknown, options: EraseOptions = {}): Promise<number> {
  const { family } = requireTenant('tenant', tenant);
  refuseUnknown(options, eraseOptionNames, 'the options of erase');
  const { calls, onProgress } = deleteOptionsOf(options);
  await reserveName(routerOf(db), family[0] as string, calls);
  await requireWholeId(db, family, calls);
  const mark = [family, tenantMark];
  // With a read, a lost attempt gets a reservation ahead of the tenant's writers.
  await db.transaction(async (tx) => (await tx.get(mark)) ?? tx.set(mark, true), untilDeadline(calls));
  const deletion = new Deletion(db, family, { calls, onProgress, isErasure: true });
  return reportingProgress(
    () => deletion.run(),
    () => ({
      hasChanged: true,
      summary: `erase closed the tenant to writes and deleted ${deletion.deleted} of its rows`,
      counts: { deleted: deletion.deleted },
    }),
  );
}

/** Otherwise the erasure of a customer that is split into several tenants would succeed, and delete nothing. */
async function requireWholeId(db: Handle, family: TenantFamily, calls: OperationOptions): Promise<void> {
  const router = routerOf(db);
  const own = encodeKey([family]);
  if ((await firstKeyIn(router, { from: own, to: `${own}\xff` }, calls)) !== undefined) return;
  // The family's own keys continue with a zero byte.
  const stem = own.slice(0, -1);
  const longer = await firstKeyIn(router, { from: `${stem}\x01`, to: `${stem}\xff` }, calls).catch((error: unknown) => {
    // The role of this tenant must not learn of others.
    if (error instanceof DtpError && error.code === 'not-allowed') return undefined;
    throw error;
  });
  if (longer === undefined) return;
  const message =
    `tenant: ${inspect(family)} has no rows, but is the beginning of ${inspect(decodeParts(longer)[0])}. ` +
    'Nothing was erased. Erase each tenant by its whole id.';
  throw new DtpError('invalid-argument', message, { argument: 'tenant', value: family });
}

export async function deleteTenant(db: Handle, family: TenantFamily, options: DeleteAllOptions = {}): Promise<number> {
  const {
    dryRun,
    onProgress,
    calls: { timeoutMs, signal },
  } = deleteOptionsOf(options);
  const name = family[0] as string;
  const calls = { timeoutMs, signal };
  if (dryRun) return countDeletable(routerOf(db), { prefix: [family], start: [family, ''] }, calls);
  // In this order, because the name is recorded before the first row is written.
  if ((await db.list([family], { ...calls, limit: 1, keysOnly: true }).toArray()).length === 0) return 0;
  if ((await readCopy(routerOf(db), name, calls)).record.isTenant !== true) throw nameClash(name);
  const deletion = new Deletion(db, family, { calls, onProgress, isErasure: false });
  return reportingProgress(
    () => deletion.run(),
    () => deletionProgress(deletion.deleted, deletion.uncertain),
  );
}

/** For a migration, whose writes the nodes refuse in what an unfinished erasure has left. */
export async function finishErasure(db: Handle, family: TenantFamily, calls: OperationOptions): Promise<void> {
  await new Deletion(db, family, { calls, isErasure: true }).run().catch((error: unknown) => {
    if (!(error instanceof DtpError) || error.details['reason'] !== 'restored') throw error;
  });
}

interface DeletionOptions extends Pick<EraseOptions, 'onProgress'> {
  readonly calls: OperationOptions;
  /** Each step requires the erasure mark, so that none deletes what a restore has brought back. Sequences are deleted too. */
  readonly isErasure: boolean;
}

class Deletion {
  deleted = 0;
  /** The rows of a step whose outcome is unknown. */
  uncertain = 0;
  readonly #db: Handle;
  readonly #family: TenantFamily;
  readonly #calls: OperationOptions;
  readonly #onProgress: EraseOptions['onProgress'];
  readonly #isErasure: boolean;
  readonly #records = new Map<string, SpaceRecord>();
  readonly #keptSequences = new Set<EncodedKey>();
  /** In the order of keys: there was no row between the previous span and `through` at some time from this version on. */
  readonly #emptied: { readonly through: EncodedKey; readonly at: Version }[] = [];

  constructor(db: Handle, family: TenantFamily, { calls, onProgress, isErasure }: DeletionOptions) {
    this.#isErasure = isErasure;
    this.#db = db;
    this.#family = family;
    this.#calls = calls;
    this.#onProgress = onProgress;
  }

  async run(): Promise<number> {
    const start = this.#db.list([this.#family], { ...this.#calls, limit: 1, keysOnly: true });
    await start.toArray();
    while (!this.#hasEmptiedAll)
      await inHalves(Array.from({ length: stepRows }), ({ length }) => this.#deleteRows(length, start.at as Version));
    const mark = [this.#family, tenantMark];
    for await (const { rows } of scan(routerOf(this.#db), [{ prefix: mark, after: mark }], this.#calls)) {
      const stale = rows.filter(({ version, value }) => version <= this.#emptiedAt(targetOf(value) ?? ''));
      await inParallel(inSlices(stale, stepEntries), stepsAtOnce, (step) =>
        inHalves(step, (some) => this.#deleteEntries(some)),
      );
    }
    return this.deleted;
  }

  get #hasEmptiedAll(): boolean {
    return this.#emptied.at(-1)?.through === endOfKeys;
  }

  async #deleteRows(limit: number, startedAt: Version): Promise<void> {
    if (this.#hasEmptiedAll) return;
    const last = this.#emptied.at(-1)?.through;
    const rest = {
      prefix: [this.#family],
      start: [this.#family, ''],
      after: last === undefined ? undefined : decodeParts(last),
    };
    let at = startedAt;
    const decode = ({ key, values, valueAt, valueEnd }: RowReader): { key: EncodedKey; isKept: boolean } => ({
      key,
      isKept: values !== null && hasSequenceMark(values.subarray(valueAt, valueEnd)),
    });
    const rows = await this.#commit(async (tx) => {
      const options = { limit, keysOnly: this.#isErasure };
      const listed = await tx.lists.list(rest, options, { triesPoint: false, asKey: undefined, decode }).toArray();
      const found = listed.filter(({ isKept }) => !isKept).map(({ key }) => key);
      for (const key of found) {
        await this.#claim(tx, key);
        tx.delete(decodeParts(key));
      }
      tx.attempt().afterOutcome((outcome) => {
        if (outcome.kind === 'committed') at = Math.max(at, outcome.version ?? 0);
        if (outcome.kind === 'unknown') this.uncertain = found.length;
      });
      return listed;
    });
    this.#emptied.push({ through: rows[limit - 1]?.key ?? endOfKeys, at });
    for (const { key, isKept } of rows) {
      if (isKept) this.#keptSequences.add(key);
      else this.deleted++;
    }
    if (rows.some(({ isKept }) => !isKept)) this.#onProgress?.(this.deleted);
  }

  #emptiedAt(row: EncodedKey): Version {
    if (this.#keptSequences.has(row)) return 0;
    const step = firstWhere(this.#emptied.length - 1, (i) => (this.#emptied[i]?.through as EncodedKey) >= row);
    return this.#emptied[step]?.at as Version;
  }

  #deleteEntries(entries: readonly StoredRow[]): Promise<void> {
    return this.#commit(async (tx) => {
      // Conflicts are rare, so the first attempt saves the reads.
      const current =
        tx.attempt().number === 1
          ? entries
          : await Promise.all(entries.map(({ key }) => tx.committedValue(decodeParts(key))));
      for (const { key, version, value } of entries.filter((entry, i) => entry.version === current[i]?.version)) {
        const { indexes } = await this.#claim(tx, key);
        tx.deleteVersion(decodeParts(key), version);
        // The global entries of an earlier version are left to its migration.
        const index = indexes.find(({ name }) => spaceIdOf(name) === indexNameOf(key));
        if (index?.global === true && isEntryOf(index, key, value)) releaseGlobal(tx, globalEntryOf(key), value);
      }
    });
  }

  async #claim(tx: Transaction, key: EncodedKey): Promise<SpaceRecord> {
    const name = spaceNameOfId(tenantSpaceIdOf(key) ?? '');
    const record = this.#records.get(name) ?? (await readCopy(routerOf(this.#db), name, this.#calls)).record;
    this.#records.set(name, record);
    // A step that has used an older record for some of its keys must be refused.
    claimsOf(tx.footprint).addExplicit(
      name,
      Math.min(claimFor(record), claimsOf(tx.footprint).versionOf(name) ?? Infinity),
    );
    return record;
  }

  /** A migration may put another version into force meanwhile. */
  async #commit<R>(step: (tx: Transaction) => Promise<R>): Promise<R> {
    const checked = async (tx: Transaction): Promise<R> => {
      if (!this.#isErasure || (await tx.entry([this.#family, tenantMark])) !== undefined) return step(tx);
      const message = `A restore of the tenant ${inspect(this.#family)} has begun during its erasure.`;
      throw new DtpError('change-refused', message, { tenant: this.#family, reason: 'restored' });
    };
    for (;;) {
      try {
        return await this.#db.transaction(checked, untilDeadline(this.#calls));
      } catch (error) {
        if (!(error instanceof DtpError) || error.details['reason'] !== 'claim') throw error;
        this.#records.clear();
      }
    }
  }
}
