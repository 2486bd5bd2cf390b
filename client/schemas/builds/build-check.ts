/** Lets a build of the index functions write and look up only while it agrees with the stored entries (docs/how-features-work.md). */
import type { Router } from '../../connection/routing.ts';
import { afterWriteBy, buildIn, withBuild, withoutBuild } from '../../formats/space-builds.ts';
import type { RecordedBuild, SourceHashes, SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { isEditedSource } from '../../keys/identity/function-source.ts';
import type { Index, TenantFamily } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey } from '../../keys/keys.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { keepsIndex, outdated, sourceOfIndexes } from '../compatibility.ts';
import { changeRecord, lastStored, recordFor } from '../records.ts';
import { firstDifference, type Difference, type Extent } from './comparison.ts';

export type Use = 'write' | 'lookup';

/** A handle that uses a space reads its record this often, beside its calls. */
const refreshMs = 5_000;
/** By then, every writer has seen that a build is waiting for silence. */
const quietMs = 3 * refreshMs;
/** A handle pauses for this multiple of a comparison's duration. */
const pauseFactor = 20;
/** The first call of a recorded build waits for this many rows, if another build has written. */
const rowsAtStart = 1_000;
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

/** What one handle knows of one build, under one version in force. */
class BuildCheck {
  readonly inForce: number;
  readonly #router: Router;
  readonly #space: SpaceDefinition;
  readonly #indexes: readonly Index[];
  readonly #source: SourceHashes;
  readonly #whole: Scope = { family: undefined, isAdmitted: false, dueAtMs: -Infinity };
  readonly #tenants = new Map<string, Scope>();
  #record: SpaceRecord | undefined;
  #recorded: RecordedBuild | undefined;
  #mustReport = false;
  #hasWritten = false;
  #reporting: Promise<void> | undefined;
  #reportedAtMs = -Infinity;
  #refreshAtMs = -Infinity;
  #mayReadAll = true;
  #mayRecord = true;

  constructor(router: Router, space: SpaceDefinition, indexes: readonly Index[], inForce: number) {
    this.#router = router;
    this.#space = space;
    this.#indexes = indexes;
    this.#source = sourceOfIndexes(indexes);
    this.inForce = inForce;
  }

  /** Whether the call need not wait for `admit`. It also starts the work that is due beside the calls. */
  allows(use: Use, family?: TenantFamily): boolean {
    if (this.#indexes.length === 0) return true;
    this.#learn();
    const scope = this.#scopeOf(use, family);
    // The entries are in flux during a migration, so the comparison follows it.
    scope.isAdmitted ||= this.#isCurrent || this.#record?.migration !== null;
    if (!scope.isAdmitted || scope.difference !== undefined) return false;
    if (use === 'write' && this.#mustReport && !this.#hasWritten) return false;
    this.#hasWritten ||= use === 'write';
    this.#keepUp(use, family);
    return true;
  }

  async admit(use: Use, family?: TenantFamily): Promise<void> {
    if (this.allows(use, family)) return;
    const scope = this.#scopeOf(use, family);
    await (scope.admitting ??= this.#admit(scope).finally(() => (scope.admitting = undefined)));
    if (use === 'write') await this.reportWrite();
    this.#learn();
    this.#keepUp(use, family);
  }

  /** Compares all rows, unless the record says that they agree. */
  async confirm(calls: OperationOptions): Promise<void> {
    this.#learn();
    if (this.#indexes.length > 0 && !this.#isCurrent) await this.#admit(this.#whole, calls);
  }

  async reportWrite(): Promise<void> {
    this.#learn();
    if (this.#mustReport)
      await (this.#reporting ??= this.#change((record) => afterWriteBy(record, this.#source)).finally(
        () => (this.#reporting = undefined),
      ));
    this.#hasWritten = true;
  }

  get #isCurrent(): boolean {
    return this.#recorded?.isCurrent === true && (this.#source.isPartial !== true || this.#whole.isAdmitted);
  }

  /** A later version has the hashes of the one in force, or states that it keeps the indexes. */
  get #isAccepted(): boolean {
    const { versioning } = this.#space;
    if (schemaVersionFor(this.#space).version === this.inForce)
      return this.#recorded !== undefined && !this.#source.isPartial;
    return this.#indexes.every(({ name, source }) => !source.isPartial || versioning?.namesIndex(name, this.inForce));
  }

  #learn(): void {
    const stored = lastStored(this.#router, this.#space.name);
    if (stored === undefined || stored.record === this.#record || stored.record.version !== this.inForce) return;
    this.#record = stored.record;
    this.#recorded = buildIn(stored.record, this.#source);
    this.#mustReport = afterWriteBy(stored.record, this.#source) !== undefined;
    this.#refreshAtMs = stored.askedMs + refreshMs;
  }

  /** A call within a tenant waits only for that tenant's rows, unless it could take a value that another tenant has. */
  #scopeOf(use: Use, family: TenantFamily | undefined): Scope {
    const whole = this.#whole;
    if (family === undefined || whole.isAdmitted || whole.difference !== undefined || this.#isCurrent) return whole;
    const spans = use === 'write' && this.#indexes.some(({ isGlobal, isUnique }) => isGlobal && isUnique);
    return spans && !this.#isAccepted ? whole : this.#tenantScope(family);
  }

  #tenantScope(family: TenantFamily): Scope {
    const key = encodeKey([family]);
    if (this.#tenants.size === rememberedMax) this.#tenants.clear();
    if (!this.#tenants.has(key)) this.#tenants.set(key, { family, isAdmitted: false, dueAtMs: -Infinity });
    return this.#tenants.get(key) as Scope;
  }

  /** Calls drive this work, so an idle handle has no timers. A later call repeats whatever fails. */
  #keepUp(use: Use, family: TenantFamily | undefined): void {
    const nowMs = this.#router.nowMs();
    if (
      use === 'write' &&
      nowMs >= this.#reportedAtMs + refreshMs &&
      (this.#mustReport || nowMs >= this.#refreshAtMs)
    ) {
      this.#reportedAtMs = nowMs;
      this.#refresh()
        .then(() => this.reportWrite())
        .catch(() => {});
    } else if (use === 'lookup' && nowMs >= this.#refreshAtMs + refreshMs) this.#refresh().catch(() => {});
    if (this.#isCurrent || this.#record?.migration !== null) return;
    const scope = this.#mayReadAll ? this.#whole : family && this.#tenantScope(family);
    if (scope === undefined || nowMs < scope.dueAtMs) return;
    this.#compare(scope, { withEntries: this.#recorded === undefined }).catch(() => {});
  }

  #refresh(): Promise<unknown> {
    this.#refreshAtMs = this.#router.nowMs() + refreshMs;
    return recordFor(this.#router, this.#space);
  }

  /** With `calls`, it compares all rows even for an accepted build. */
  async #admit(scope: Scope, calls?: OperationOptions): Promise<void> {
    if (scope.isAdmitted && scope.difference === undefined && calls === undefined) return;
    const isNew = !this.#isAccepted;
    if (
      isNew &&
      this.#recorded === undefined &&
      this.#record?.builds?.some(({ source }) => isEditedSource(source, this.#source))
    )
      throw this.#refusal(
        'a constant of its indexes differs from a recorded build',
        'Raise the version, and run db.migrate(space).',
      );
    const needsAll = isNew || scope.difference !== undefined || calls !== undefined;
    try {
      if ((await scope.difference?.persists()) !== true)
        await this.#compare(scope, {
          withEntries: isNew,
          calls: calls ?? {},
          ...(!needsAll && { rowsMax: rowsAtStart }),
        });
    } catch (error) {
      if (!isDenied(error)) throw error;
      // Another user may have recorded the build since.
      await this.#refresh();
      this.#learn();
      const advice = this.#source.isPartial
        ? 'Grant read of the whole space, or let the index functions use only their arguments.'
        : 'Call db.migrate(space) once in this build, as a user with rights on the whole space.';
      if (!this.#isAccepted)
        throw this.#refusal(
          'this build of its index functions must be compared with rows that the user may not read',
          advice,
        );
    }
    if (scope.difference === undefined) return void (scope.isAdmitted = true);
    const [index, key] = [scope.difference.index.name, decodeParts(scope.difference.row)];
    throw this.#refusal(
      `another function has written the index ${inspect(index)} for the row ${inspect(key)}`,
      'Raise the version, and run db.migrate(space). Or stop the programs with the other function, and run db.reindex(space).',
      { index, key },
    );
  }

  #refusal(problem: string, advice: string, more = {}): DtpError {
    return outdated(this.#space, problem, advice, { inForce: this.inForce, ...more });
  }

  async #compare(scope: Scope, extent: Extent): Promise<void> {
    const [router, source, isComplete] = [this.#router, this.#source, extent.rowsMax === undefined];
    const [startMs, wallMs, since] = [router.nowMs(), router.environment.clock.wallMs(), this.#recorded?.quietSinceMs];
    if (isComplete) scope.dueAtMs = Infinity;
    try {
      const difference = await firstDifference(router, this.#space, this.#indexes, { ...extent, family: scope.family });
      const now = difference && (await recordFor(router, this.#space));
      // A migration that has begun meanwhile explains a difference.
      if (now !== undefined && (now.version !== this.inForce || now.migration !== null)) return;
      if (isComplete || difference !== undefined) scope.difference = difference;
      if (difference !== undefined)
        return await this.#store((record) => buildIn(record, source) && withoutBuild(record, source));
      if (!isComplete || scope !== this.#whole) return;
      scope.isAdmitted = true;
      await this.#store((record) => {
        const { isCurrent, quietSinceMs } = buildIn(record, source) ?? {};
        if (isCurrent === true) return undefined;
        if (quietSinceMs === undefined)
          return withBuild(record, { source, quietSinceMs: router.environment.clock.wallMs() });
        const wasQuiet = quietSinceMs === since && Math.abs(wallMs - since) >= quietMs;
        return wasQuiet ? withBuild(record, { source, isCurrent: true }) : undefined;
      });
    } catch (error) {
      // From here on, each tenant stands for itself.
      if (isDenied(error) && scope === this.#whole) {
        this.#mayReadAll = false;
        scope.isAdmitted &&= this.#space.tenant === undefined;
      }
      throw error;
    } finally {
      if (isComplete) scope.dueAtMs = router.nowMs() + Math.max(quietMs, pauseFactor * (router.nowMs() - startMs));
    }
  }

  /** The result of a comparison only saves other handles their own, so no call fails for want of it. */
  async #store(change: (record: SpaceRecord) => SpaceRecord | undefined): Promise<void> {
    if (this.#mayRecord) await this.#change(change).catch((error: unknown) => (this.#mayRecord = !isDenied(error)));
  }

  async #change(change: (record: SpaceRecord) => SpaceRecord | undefined): Promise<void> {
    await changeRecord(this.#router, this.#space.name, (record) =>
      record.version === this.inForce ? change(record) : undefined,
    );
  }
}

interface Checks {
  readonly byDefinition: WeakMap<SpaceDefinition, BuildCheck>;
  /** A program may define its spaces anew for each call. */
  readonly bySource: Map<string | SpaceDefinition['versioning'], BuildCheck>;
}

const checksOfHandles = new WeakMap<Router, Checks>();

export function buildCheckOf(router: Router, space: SpaceDefinition, record: SpaceRecord): BuildCheck {
  const checks: Checks = checksOfHandles.get(router) ?? { byDefinition: new WeakMap(), bySource: new Map() };
  let check = checks.byDefinition.get(space);
  if (check?.inForce === record.version) return check;
  const { version } = schemaVersionFor(space);
  const kept = record.indexes.filter(
    (old) => version === record.version || (version > record.version && keepsIndex(space, old, record.version)),
  );
  const indexes = space.indexes.filter((index) => !index.isOfTable && kept.some(({ name }) => name === index.name));
  const source = sourceOfIndexes(indexes);
  // Partial hashes do not show that two definitions are equal.
  const key = source.isPartial ? space.versioning : JSON.stringify([space.name, version, source]);
  check = checks.bySource.get(key);
  if (check?.inForce !== record.version) check = new BuildCheck(router, space, indexes, record.version);
  if (checks.bySource.size === rememberedMax) checks.bySource.clear();
  checks.bySource.set(key, check);
  checks.byDefinition.set(space, check);
  checksOfHandles.set(router, checks);
  return check;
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
