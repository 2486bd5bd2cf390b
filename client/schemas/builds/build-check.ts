/** Lets a build of the index functions write and look up only while it agrees with the stored entries (docs/how-features-work.md). */
import type { Router } from '../../connection/routing.ts';
import { afterWriteBy, buildIn, withBuild, withoutBuild } from '../../formats/space-builds.ts';
import type { RecordedBuild, SourceHashes, SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { isEditedSource, isKeptSource, isSameSource } from '../../keys/identity/function-source.ts';
import type { BuiltState } from '../../keys/index-states.ts';
import type { Index, TenantFamily } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey } from '../../keys/keys.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { keepsIndex, outdated, sourceOfIndexes } from '../compatibility.ts';
import { changeRecord, lastStored, readCopy, recordFor, type Change, type Stored } from '../records.ts';
import { clusterTimeMs, firstDifference, openIndexes, type Difference, type Extent } from './comparison.ts';

/** A write, or a lookup in an index with this state. */
export type Use = 'write' | { readonly index: Index; readonly state: BuiltState };

/** A handle that uses a space reads its record this often, beside its calls. */
const refreshMs = 10_000;
/** A build may write for this long after it has read a record in which all other builds are behind. */
const leaseMs = 30_000;
/** By then, the leases of the other builds have ended, and their last commits too. */
const quietMs = 2 * leaseMs;
/** A handle pauses for a multiple of a comparison's duration. */
const pauseFactor = 20;
const pauseMsMin = 15_000;
/** A build with partial hashes never stops comparing, because another may have the same. Once it is current, it pauses longer. */
const partialPauseFactor = 50;
/** The first call waits for this many rows, and that of an unknown build for as many more as this time allows. */
const rowsAtStart = 1_000;
const waitMsMax = 2_000;
/** Forgetting costs only another comparison. */
const rememberedMax = 100_000;

const isDenied = (error: unknown): boolean => error instanceof DtpError && error.code === 'not-allowed';

/** The comparisons of one handle, in the whole space or in one tenant. */
interface Scope {
  readonly family: TenantFamily | undefined;
  isAdmitted: boolean;
  dueAtMs: number;
  admitting?: Promise<void> | undefined;
  difference?: Difference | undefined;
}

const newScope = (family?: TenantFamily): Scope => ({ family, isAdmitted: false, dueAtMs: -Infinity });

/** The pauses leave half of the time to the calls, and let an idle process end. */
function pacing(router: Router): (count: number) => Promise<boolean> {
  let startMs = router.nowMs();
  return async (count) => {
    if (count >= rowsAtStart)
      await new Promise<void>((resolve) =>
        router.later(router.nowMs() - startMs, resolve, router.environment.background),
      );
    startMs = router.nowMs();
    return true;
  };
}

/** What one handle knows of one build, under one version in force. */
class BuildCheck {
  readonly inForce: number;
  readonly #router: Router;
  readonly #space: SpaceDefinition;
  readonly #indexes: readonly Index[];
  readonly #source: SourceHashes;
  #whole = newScope();
  readonly #tenants = new Map<string, Scope>();
  readonly #singles = new Map<string, BuildCheck>();
  readonly #version: number;
  #record: SpaceRecord;
  #recorded: RecordedBuild | undefined;
  /** Comparisons leave out the indexes that a migration is building. */
  #isBuilding: boolean;
  #mustReport = false;
  #leaseEndMs = -Infinity;
  #reporting: Promise<void> | undefined;
  #renewAtMs = -Infinity;
  #refreshAtMs = -Infinity;
  #mayReadAll = true;
  #mayRecord: boolean;

  constructor(router: Router, space: SpaceDefinition, indexes: readonly Index[], record: SpaceRecord) {
    this.#router = router;
    this.#space = space;
    this.#indexes = indexes;
    this.#source = sourceOfIndexes(indexes);
    this.#version = schemaVersionFor(space).version;
    // A copy, so that `#learn` does not take it as known.
    this.#record = { ...record };
    this.#isBuilding = record.migration !== null;
    this.#mayRecord = this.#version >= record.version;
    this.inForce = record.version;
  }

  isFor({ versioning }: SpaceDefinition, source: SourceHashes): boolean {
    return versioning === this.#space.versioning || isSameSource(source, this.#source);
  }

  /** Whether the call need not wait for `admit`. It also starts the work that is due beside the calls. */
  allows(use: Use, family?: TenantFamily): boolean {
    if (this.#indexes.length === 0) return true;
    this.#learn();
    if (use !== 'write' && use.state.version === this.inForce) this.#noteBuilt();
    const scope = this.#scopeOf(use, family);
    scope.isAdmitted ||= this.#isCurrent;
    if (scope.difference !== undefined) return this.#singleFor(use, scope)?.allows(use, family) === true;
    if (!scope.isAdmitted) return false;
    if (use === 'write' && !this.#hasLease) return false;
    this.#keepUp(use, family);
    return true;
  }

  async admit(use: Use, family?: TenantFamily): Promise<void> {
    if (this.allows(use, family)) return;
    const scope = this.#scopeOf(use, family);
    await (scope.admitting ??= this.#admit(scope).finally(() => (scope.admitting = undefined)));
    const single = this.#singleFor(use, scope);
    if (single !== undefined) return single.admit(use, family);
    this.#requireNoDifference(scope);
    if (this.#scopeOf(use, family) !== scope) return this.admit(use, family);
    if (use === 'write') await this.reportWrite();
    this.#learn();
    this.#keepUp(use, family);
  }

  /** Compares all rows, unless the record says that they agree. */
  async confirm(calls: OperationOptions): Promise<void> {
    this.#learn();
    if (this.#indexes.length === 0 || this.#isCurrent) return;
    await this.#admit(this.#whole, calls);
    this.#requireNoDifference(this.#whole);
  }

  /** Resolves when the other builds are certain to compare what this one writes next. */
  async reportWrite(): Promise<void> {
    this.#learn();
    if (this.#indexes.length > 0 && !this.#hasLease) await this.#renewLease();
  }

  #renewLease(): Promise<void> {
    const renew = async (): Promise<void> => {
      await this.#refresh();
      if (this.#mustReport) await this.#change((record) => afterWriteBy(record, this.#source));
    };
    return (this.#reporting ??= renew().finally(() => (this.#reporting = undefined)));
  }

  get #hasLease(): boolean {
    return this.#router.nowMs() < this.#leaseEndMs;
  }

  get #isCurrent(): boolean {
    return this.#recorded?.isCurrent === true && this.#source.isPartial !== true;
  }

  /** Whether its code has agreed with all rows. Another version has the code of the one in force, or states that it keeps the indexes. */
  get #isAccepted(): boolean {
    const isKnown = ({ source }: RecordedBuild): boolean => isKeptSource(source, this.#source);
    return this.#version !== this.inForce || this.#record.builds?.some(isKnown) === true;
  }

  get #isUnknown(): boolean {
    return this.#recorded === undefined || this.#source.isPartial === true;
  }

  #learn(): void {
    const { record, askedMs } = lastStored(this.#router, this.#space.name) as Stored;
    if (record === this.#record || record.version !== this.inForce) return;
    this.#record = record;
    this.#recorded = buildIn(record, this.#source);
    this.#mustReport = afterWriteBy(record, this.#source) !== undefined;
    if (!this.#mustReport) this.#leaseEndMs = askedMs + leaseMs;
    this.#refreshAtMs = askedMs + refreshMs;
    if (record.migration === null) this.#noteBuilt();
  }

  #noteBuilt(): void {
    if (!this.#isBuilding) return;
    this.#isBuilding = false;
    this.#whole = newScope();
    this.#tenants.clear();
  }

  /** A call within a tenant waits only for that tenant's rows, unless it could take a value that another tenant has. */
  #scopeOf(use: Use, family: TenantFamily | undefined): Scope {
    const whole = this.#whole;
    if (family === undefined || whole.difference !== undefined || this.#isCurrent) return whole;
    if (whole.isAdmitted && this.#mayReadAll) return whole;
    const spans = use === 'write' && this.#indexes.some(({ isGlobal, isUnique }) => isGlobal && isUnique);
    const needsWhole = this.#mayReadAll ? this.#isUnknown && this.#version === this.inForce : !this.#isAccepted;
    return spans && needsWhole ? whole : this.#tenantScope(family);
  }

  /** A difference in one index says nothing about a lookup in another, so that is compared by itself. */
  #singleFor(use: Use, { difference }: Scope): BuildCheck | undefined {
    if (use === 'write' || difference === undefined || difference.index.name === use.index.name) return undefined;
    const single =
      this.#singles.get(use.index.name) ?? new BuildCheck(this.#router, this.#space, [use.index], this.#record);
    single.#mayRecord = false;
    this.#singles.set(use.index.name, single);
    return single;
  }

  #tenantScope(family: TenantFamily): Scope {
    const key = encodeKey([family]);
    if (this.#tenants.size === rememberedMax) this.#tenants.clear();
    if (!this.#tenants.has(key)) this.#tenants.set(key, newScope(family));
    return this.#tenants.get(key) as Scope;
  }

  /** Calls drive this work, so an idle handle has no timers. A later call repeats whatever fails. */
  #keepUp(use: Use, family: TenantFamily | undefined): void {
    const nowMs = this.#router.nowMs();
    if (use === 'write' && nowMs >= this.#renewAtMs && nowMs >= this.#leaseEndMs - leaseMs + refreshMs) {
      this.#renewAtMs = nowMs + refreshMs;
      this.#renewLease().catch(() => {});
    } else if (nowMs >= this.#refreshAtMs) this.#refresh().catch(() => {});
    if (this.#isCurrent) return;
    const scope = this.#mayReadAll ? this.#whole : family && this.#tenantScope(family);
    if (scope === undefined || nowMs < scope.dueAtMs) return;
    this.#compare(scope, { afterPage: pacing(this.#router) }).catch(() => {});
  }

  async #refresh(): Promise<void> {
    this.#refreshAtMs = this.#router.nowMs() + refreshMs;
    await readCopy(this.#router, this.#space.name);
    this.#learn();
  }

  /** With `calls`, it compares all rows, however long that takes. */
  async #admit(scope: Scope, calls?: OperationOptions): Promise<void> {
    if (scope.isAdmitted && scope.difference === undefined && calls === undefined) return;
    const isEdited = ({ source }: RecordedBuild): boolean => isEditedSource(source, this.#source);
    if (this.#version === this.inForce && this.#recorded === undefined && this.#record.builds?.some(isEdited))
      throw this.#refusal(
        'a constant of its indexes differs from a recorded build',
        'Raise the version, and run db.migrate(space).',
      );
    const needsAll = scope.difference !== undefined || calls !== undefined;
    try {
      if ((await scope.difference?.persists()) !== true)
        await this.#compare(scope, needsAll ? { calls: calls ?? {} } : { afterPage: this.#whileCallWaits() });
    } catch (error) {
      if (!isDenied(error)) throw error;
      // Another user may have recorded the build since.
      await this.#refresh();
      if (!this.#isAccepted)
        throw this.#refusal(
          'this build of its index functions must be compared with rows that the user may not read',
          'Call db.migrate(space) once in this build, as a user with rights on the whole space.',
        );
    }
    scope.isAdmitted ||= scope.difference === undefined;
  }

  #requireNoDifference(scope: Scope): void {
    if (scope.difference === undefined) return;
    const [index, key] = [scope.difference.index.name, decodeParts(scope.difference.row)];
    throw this.#refusal(
      `another function has written the index ${inspect(index)} for the row ${inspect(key)}`,
      'Raise the version, and run db.migrate(space). Or stop the programs with the other function, and run db.reindex(space).',
      { index, key },
    );
  }

  #whileCallWaits(): (count: number) => boolean {
    const router = this.#router;
    if (this.#version !== this.inForce || !this.#isUnknown) return (count) => count < rowsAtStart;
    const endMs = router.nowMs() + Math.min(waitMsMax, router.settings.timeoutMs / 4);
    return (count) => {
      if (count < rowsAtStart || router.nowMs() < endMs) return true;
      router.environment.warn?.(
        `Space ${inspect(this.#space.name)} is in use while this build of its index functions is still being compared with its rows. ` +
          'To finish that first, call db.migrate(space) when the program starts.',
      );
      return false;
    };
  }

  #refusal(problem: string, advice: string, more = {}): DtpError {
    return outdated(this.#space, problem, advice, { inForce: this.inForce, ...more });
  }

  async #compare(scope: Scope, extent: Pick<Extent, 'afterPage' | 'calls'>): Promise<void> {
    const [router, space, source, { family }] = [this.#router, this.#space, this.#source, scope];
    const [startMs, isMigrating] = [router.nowMs(), this.#record.migration !== null];
    const time = (): Promise<number> => clusterTimeMs(router, this.#indexes[0] as Index);
    scope.dueAtMs = Infinity;
    try {
      const [indexes, beginMs] = await Promise.all([
        openIndexes(router, space, this.#indexes, this.#record),
        family === undefined ? time() : 0,
      ]);
      // A migration deletes surplus entries last.
      const withEntries = this.#isUnknown && !this.#isBuilding;
      const outcome = await firstDifference(router, space, indexes, { ...extent, family, withEntries });
      if (outcome === 'unfinished') return void (scope.dueAtMs = -Infinity);
      if (outcome !== 'equal') {
        // A migration that has begun meanwhile explains a difference.
        const now = await recordFor(router, space);
        if (now.version !== this.inForce || (now.migration !== null && !isMigrating)) return;
        scope.difference = outcome;
        return await this.#store((record) => buildIn(record, source) && withoutBuild(record, source));
      }
      scope.difference = undefined;
      scope.isAdmitted = true;
      if (family !== undefined || isMigrating || indexes.length < this.#indexes.length) return;
      await this.#store(async (record) => {
        const { isCurrent, quietSinceMs = Infinity } = buildIn(record, source) ?? {};
        if (isCurrent === true) return undefined;
        if (beginMs >= quietSinceMs + quietMs) return withBuild(record, { source, isCurrent: true });
        const nowMs = await time();
        return nowMs < quietSinceMs ? withBuild(record, { source, quietSinceMs: nowMs }) : undefined;
      });
    } catch (error) {
      // From here on, each tenant stands for itself.
      if (isDenied(error) && family === undefined) this.#mayReadAll = false;
      throw error;
    } finally {
      const pauseMs = Math.max(pauseMsMin, pauseFactor * (router.nowMs() - startMs));
      const factor = source.isPartial && this.#recorded?.isCurrent ? partialPauseFactor : 1;
      if (scope.dueAtMs === Infinity) scope.dueAtMs = router.nowMs() + factor * pauseMs;
    }
  }

  /** The result of a comparison only saves other handles their own, so no call fails for want of it. */
  async #store(change: Change): Promise<void> {
    if (this.#mayRecord) await this.#change(change).catch((error: unknown) => (this.#mayRecord = !isDenied(error)));
  }

  async #change(change: Change): Promise<void> {
    await changeRecord(this.#router, this.#space.name, (record) =>
      record.version === this.inForce ? change(record) : undefined,
    );
  }
}

interface Checks {
  readonly byDefinition: WeakMap<SpaceDefinition, BuildCheck>;
  /** A program may call `space()` again for each request. */
  readonly bySource: Map<string, BuildCheck[]>;
}

/** Beyond this, definitions that may differ only in a cache or in unreadable parts share a check, or each call would compare the rows. */
const variantsMax = 8;

const checksOfHandles = new WeakMap<Router, Checks>();

export function buildCheckOf(router: Router, space: SpaceDefinition, record: SpaceRecord): BuildCheck {
  const checks: Checks = checksOfHandles.get(router) ?? { byDefinition: new WeakMap(), bySource: new Map() };
  let check = checks.byDefinition.get(space);
  if (check?.inForce === record.version) return check;
  const { version } = schemaVersionFor(space);
  const kept = record.indexes.filter((old) => version <= record.version || keepsIndex(space, old, record.version));
  const indexes = space.indexes.filter((index) => !index.isOfTable && kept.some(({ name }) => name === index.name));
  const source = sourceOfIndexes(indexes);
  const key = JSON.stringify([space.name, version, source.code, source.constants]);
  const variants = checks.bySource.get(key)?.filter(({ inForce }) => inForce === record.version) ?? [];
  check = variants.find((each) => each.isFor(space, source)) ?? variants[variantsMax - 1];
  if (check === undefined) {
    variants.push((check = new BuildCheck(router, space, indexes, record)));
    if (variants.length === variantsMax)
      router.environment.warn?.(
        `Space ${inspect(space.name)} is defined again and again, with index functions that may differ. ` +
          'Further definitions are not compared with its rows. Define the space once.',
      );
  }
  if (checks.bySource.size === rememberedMax) checks.bySource.clear();
  checks.bySource.set(key, variants);
  checks.byDefinition.set(space, check);
  checksOfHandles.set(router, checks);
  return check;
}

/** For each commit that repairs entries, after the record was read. */
export function reportWrite(router: Router, space: SpaceDefinition): Promise<void> {
  return buildCheckOf(router, space, (lastStored(router, space.name) as Stored).record).reportWrite();
}

/** Whether `requireBuild` would resolve without a request. */
export function isBuildAdmitted(router: Router, space: SpaceDefinition, use: Use, family?: TenantFamily): boolean {
  const record = lastStored(router, space.name)?.record;
  return record !== undefined && buildCheckOf(router, space, record).allows(use, family);
}

/** @throws (rejects with) DtpError `space-outdated` for a write, and `index-not-built` for a lookup. */
export async function requireBuild(
  router: Router,
  space: SpaceDefinition,
  use: Use,
  family?: TenantFamily,
): Promise<void> {
  const record = lastStored(router, space.name)?.record ?? (await recordFor(router, space));
  try {
    await buildCheckOf(router, space, record).admit(use, family);
  } catch (error) {
    if (use === 'write' || !(error instanceof DtpError) || error.code !== 'space-outdated') throw error;
    const { index, key, advice } = error.details;
    throw new DtpError('index-not-built', error.message, { space: space.name, index, key, advice });
  }
}
