/** Keeps two migration functions from sharing a version number: the record has the function before any row of that version exists. */
import type { Router } from '../../connection/routing.ts';
import type { RecordedFunction, SpaceRecord } from '../../formats/space-record.ts';
import { hashOf } from '../../keys/identity/scopes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { Conversion, Versioning } from '../../keys/versions.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { oldestRowOf, outdated } from '../compatibility.ts';
import { changeRecord, recordFor } from '../records.ts';
import { identityOf, type Likeness } from './identity.ts';
import { inspect } from '../../inspect.ts';

/** Of one version, the record keeps this many functions with their hashes, and this many names without. */
const [variantsMax, namesMax] = [3, 8];

export interface Finding extends Conversion {
  /** `hidden`: the same, except perhaps for parts that cannot be compared. */
  readonly likeness: Likeness | 'hidden' | 'unrecorded' | 'other history';
  /** No stored row needs the function. */
  readonly isUsedUp: boolean;
}

const codeNameOf = ({ version, previous, convert }: Conversion): string =>
  `${version}-${identityOf(convert).nameAfter(previous)}`;

/** Stands for the hidden parts, if there are any. */
function tokenOf({ convert, revision }: Conversion): string | undefined {
  const { token } = identityOf(convert);
  return token === undefined || revision === undefined ? token : hashOf([revision]).slice(0, 8);
}

export function nameOf(conversion: Conversion): string {
  const token = tokenOf(conversion);
  return token === undefined ? codeNameOf(conversion) : `${codeNameOf(conversion)}.${token}`;
}

const isOfOneProcess = (conversion: Conversion): boolean =>
  conversion.revision === undefined && tokenOf(conversion) !== undefined;

const tokenIn = (name: string): string | undefined => name.split('.')[2];
export const isFunctionName = (name: string): boolean =>
  /^[1-9]\d{0,4}-[\da-f]{12}(?:\.[\da-f]{6}(?:\.[\da-f]{8})?)?$/.test(name);
export const functionNamed = (name: string): RecordedFunction => ({ version: Number.parseInt(name, 10), name });
/** If the code of one hides nothing, the other differs from it only in side effects. */
export const isSameName = (a: string, b: string): boolean => a === b || a.startsWith(`${b}.`) || b.startsWith(`${a}.`);

function likenessOf(conversion: Conversion, record: SpaceRecord): Finding['likeness'] {
  const { version, previous, convert } = conversion;
  const likenessTo = ({ name, hashes }: RecordedFunction): Finding['likeness'] => {
    if (hashes === undefined) return isSameName(name, codeNameOf(conversion)) ? 'same' : 'unproven';
    // A row names only its last function. One that is used up may have been deleted, which other checks deal with.
    const isRelated =
      hashes.previous === previous || (hashes.previous > previous && hashes.previous <= oldestRowOf(record));
    return isRelated ? identityOf(convert).likenessTo(hashes) : 'other history';
  };
  const found = (record.functions ?? [])
    .filter((each) => each.version === version)
    .map((each) => {
      const likeness = likenessTo(each);
      return likeness === 'same' && tokenIn(each.name) !== tokenOf(conversion) ? 'hidden' : likeness;
    });
  if (found.includes('same')) return 'same';
  return found.find((each) => each === 'hidden' || each === 'alike') ?? found[0] ?? 'unrecorded';
}

const findings = new WeakMap<SpaceRecord, WeakMap<Versioning, readonly Finding[]>>();
const none: readonly Finding[] = [];

/** The functions of the definition that are not known to be the recorded ones, in ascending order. */
export function openFunctions({ versioning }: SpaceDefinition, record: SpaceRecord): readonly Finding[] {
  if (versioning === undefined || versioning.conversions.length === 0) return none;
  let open = findings.get(record)?.get(versioning);
  if (open !== undefined) return open;
  open = versioning.conversions
    .map((each): Finding => {
      const [likeness, isUsedUp] = [likenessOf(each, record), each.version <= oldestRowOf(record)];
      // A name cannot tell an edit from other wording, which must not begin to stop a program when its function grows old.
      const isTolerated = likeness === 'unproven' && isUsedUp && each.version < versioning.oldestHashed;
      return { ...each, likeness: isTolerated ? 'alike' : likeness, isUsedUp };
    })
    .filter(({ likeness }) => likeness !== 'same');
  findings.set(record, (findings.get(record) ?? new WeakMap()).set(versioning, open));
  return open;
}

export const isOther = ({ likeness }: Finding): boolean => likeness !== 'unrecorded';
export const isAlike = ({ likeness }: Finding): boolean => likeness === 'alike' || likeness === 'hidden';
/** Other code converts no row, so it writes only when there is nothing left to convert. */
export const mayWrite = (finding: Finding): boolean => isAlike(finding) && finding.isUsedUp;
const isRefused = (finding: Finding): boolean => isOther(finding) && !mayWrite(finding);

export function howToConfirm(refused: readonly Finding[]): string {
  // Any name that another process could confirm would also cover a later edit.
  const unnamed = refused.filter(isOfOneProcess);
  if (unnamed.length > 0) return `${revisionAdvice(unnamed)}, and confirm the name that this error then gives.`;
  const names = refused.map(nameOf);
  const call = `call db.migrate(space, { acceptFunctions: ['${names.join("', '")}'] })`;
  return `${call}, or run dtp migrate ${names.map((name) => `--accept-function ${name}`).join(' ')}.`;
}

const revisionAdvice = (conversions: readonly Conversion[]): string =>
  `set ${conversions.map(({ version }) => `migrations.${version}.revision`).join(' and ')} to the hash of the program's commit`;

/** `refused` must not be empty. */
export function otherFunctionError(space: SpaceDefinition, refused: readonly Finding[]): DtpError {
  const finding = refused[0] as Finding;
  const [{ version, likeness }, name] = [finding, nameOf(finding)];
  if (likeness === 'hidden') {
    const all = refused.filter((each) => each.likeness === 'hidden');
    const hidden = [...new Set(all.flatMap(({ convert }) => identityOf(convert).hidden))];
    const versions = all.map((each) => each.version).join(' and ');
    const subject = all.length > 1 ? `functions for versions ${versions} have` : `function for version ${versions} has`;
    return outdated(
      space,
      `its ${subject} parts that cannot be compared with those of the process that used it first: ` + hidden.join(', '),
      `If they were edited since, undo that. To confirm that they are unchanged, ${howToConfirm(all)}`,
      { migration: version, function: name, hidden },
    );
  }
  const how =
    likeness === 'different'
      ? 'gives other results'
      : likeness !== 'other history'
        ? 'has other code or constants'
        : 'follows other functions';
  const advice =
    'Put the earlier function back, and make the change in a higher version. If the stored rows are right for this function too, ' +
    howToConfirm([finding]);
  const problem = `its function for version ${version} ${how} than the one that this database has used under that number`;
  return outdated(space, problem, advice, { migration: version, function: name });
}

/** @throws DtpError `space-outdated` if the record has another function under one of the definition's numbers. */
export function requireSameFunctions(
  space: SpaceDefinition,
  record: SpaceRecord,
  accepted: readonly string[] = [],
): void {
  const refused = openFunctions(space, record).filter((each) => isRefused(each) && !accepted.includes(nameOf(each)));
  if (refused.length > 0) throw otherFunctionError(space, refused);
}

/** A developer with one process would otherwise first see the refusal in production. */
export function warningsOfHiddenParts(space: SpaceDefinition, record: SpaceRecord): string[] {
  return (space.versioning?.conversions ?? [])
    .filter((each) => each.version > oldestRowOf(record) && isOfOneProcess(each))
    .map(
      (each) =>
        `The function for version ${each.version} of space ${inspect(space.name)} has parts that cannot be compared between ` +
        `processes: ${identityOf(each.convert).hidden.join(', ')}. So until the migration has finished, only one process can ` +
        `convert or write rows. To let all processes of one source do so, ${revisionAdvice([each])}.`,
    );
}

/** Undefined if the record needs no change. */
function withFunctions(
  space: SpaceDefinition,
  record: SpaceRecord,
  accepted: readonly string[],
): SpaceRecord | undefined {
  requireSameFunctions(space, record, accepted);
  const { oldestHashed } = space.versioning as Versioning;
  const own = openFunctions(space, record)
    .filter((each) => !isOther(each) || accepted.includes(nameOf(each)))
    .map((each) => ({
      ...functionNamed(nameOf(each)),
      ...(each.version >= oldestHashed && { hashes: { ...identityOf(each.convert).hashes, previous: each.previous } }),
    }));
  const known = [...(record.functions ?? []), ...own];
  // Those of another build, or of a file.
  const others = [...new Set(accepted.filter(isFunctionName))]
    .map(functionNamed)
    .filter(
      ({ version, name }) =>
        known.some((each) => each.version === version) && !known.some((each) => each.name === name),
    );
  // A write can only add functions, so it leaves these to the migration.
  const hasOldHashes = known.some(({ version, hashes }) => version < oldestHashed && hashes !== undefined);
  if (own.length + others.length === 0 && !hasOldHashes) return undefined;
  const functions = [...known, ...others]
    .map((each) => (each.version < oldestHashed ? functionNamed(each.name) : each))
    .filter(({ version, hashes }, i, all) => {
      const later = all.slice(i).filter((each) => each.version === version && !each.hashes === !hashes);
      return later.length <= (hashes ? variantsMax : namesMax);
    });
  return { ...record, functions };
}

/** Call it before the first write of a definition. `known` may be out of date. @throws (rejects with) DtpError `space-outdated`. */
export async function recordForWrite(router: Router, space: SpaceDefinition, known: SpaceRecord): Promise<void> {
  const record = openFunctions(space, known).some(isRefused) ? await recordFor(router, space) : known;
  requireSameFunctions(space, record);
  const unrecorded = openFunctions(space, record).find((each) => !isOther(each));
  if (unrecorded === undefined) return;
  try {
    await changeRecord(router, space.name, (now) => withFunctions(space, now, []), { onlyNewFunctions: true });
  } catch (error) {
    if (!(error instanceof DtpError) || error.code !== 'not-allowed' || router.settings.readOnly === true) throw error;
    // The owner of the space may have recorded it since `known` was read.
    const now = await recordFor(router, space);
    requireSameFunctions(space, now);
    if (openFunctions(space, now).every(mayWrite)) return;
    const advice = 'Run db.migrate(space) as a user with rights on the whole space.';
    const problem = `This user may not record the function for version ${unrecorded.version} of space ${inspect(space.name)}`;
    throw new DtpError(error.code, `${problem}, which binds all its writers. ${advice}`, { space: space.name, advice });
  }
}

/** Also records the `accepted` functions. @throws (rejects with) DtpError `space-outdated`. */
export async function recordForMigration(
  router: Router,
  space: SpaceDefinition,
  known: SpaceRecord,
  accepted: readonly string[],
  calls: OperationOptions,
): Promise<void> {
  if (withFunctions(space, known, accepted) === undefined) return;
  await changeRecord(router, space.name, (now) => withFunctions(space, now, accepted), calls);
}
