/** Keeps two migration functions from sharing a version number: the record has the function before any row of that version exists. */
import type { Router } from '../../connection/routing.ts';
import type { RecordedFunction, SpaceRecord } from '../../formats/space-record.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { Conversion, Versioning } from '../../keys/versions.ts';
import type { OperationOptions } from '../../options.ts';
import type { DtpError } from '../../wire/errors.ts';
import { oldestRowOf, outdated } from '../compatibility.ts';
import { changeRecord, recordFor } from '../records.ts';
import { identityOf, type Likeness } from './identity.ts';

/** The record keeps this many accepted functions of one version. */
const variantsMax = 3;

export interface Finding extends Conversion {
  readonly likeness: Likeness | 'unrecorded' | 'other history';
}

function likenessOf({ version, previous, convert }: Conversion, record: SpaceRecord): Finding['likeness'] {
  const [recorded, oldestRow] = [
    record.functions?.filter((each) => each.version === version) ?? [],
    oldestRowOf(record),
  ];
  if (recorded.length === 0) return 'unrecorded';
  // A row names only its last function. One that is used up may have been deleted, which other checks deal with.
  const related = recorded.filter(
    (each) => each.previous === previous || (each.previous > previous && each.previous <= oldestRow),
  );
  const found = related.map((each) => identityOf(convert).likenessTo(each, version <= oldestRow));
  return found.includes('same') ? 'same' : (found.at(-1) ?? 'other history');
}

const findings = new WeakMap<SpaceRecord, WeakMap<Versioning, readonly Finding[]>>();
const none: readonly Finding[] = [];

/** The functions of the definition that are not known to fit the stored rows, in ascending order. */
export function openFunctions({ versioning }: SpaceDefinition, record: SpaceRecord): readonly Finding[] {
  if (versioning === undefined || versioning.conversions.length === 0) return none;
  let open = findings.get(record)?.get(versioning);
  if (open !== undefined) return open;
  open = versioning.conversions
    .map((each) => ({ ...each, likeness: likenessOf(each, record) }))
    .filter(({ likeness }) => likeness !== 'same' && likeness !== 'corrected');
  findings.set(record, (findings.get(record) ?? new WeakMap()).set(versioning, open));
  return open;
}

export const isRefused = ({ likeness }: Finding): boolean => likeness !== 'unrecorded';
const nameOf = ({ version, convert }: Conversion): string => `${version}-${identityOf(convert).name}`;

export function otherFunctionError(space: SpaceDefinition, finding: Finding): DtpError {
  const [{ version, likeness }, name] = [finding, nameOf(finding)];
  const how =
    likeness === 'different'
      ? 'gives other results'
      : likeness === 'unproven'
        ? 'has other code or constants'
        : 'follows other functions';
  const advice =
    'Put the earlier function back, and make the change in a higher version. If the stored rows are right for this function too, ' +
    `call db.migrate(space, { acceptFunctions: ['${name}'] }), or run dtp migrate --accept-function ${name}.`;
  const problem = `its function for version ${version} ${how} than the one that this database has used under that number`;
  return outdated(space, problem, advice, { migration: version, function: name });
}

/** @throws DtpError `space-outdated` if the record has another function under one of the definition's numbers. */
export function requireSameFunctions(
  space: SpaceDefinition,
  record: SpaceRecord,
  accepted: readonly string[] = [],
): void {
  const refused = openFunctions(space, record).find((each) => isRefused(each) && !accepted.includes(nameOf(each)));
  if (refused !== undefined) throw otherFunctionError(space, refused);
}

/** Undefined if the record needs no change. */
function withFunctions(
  space: SpaceDefinition,
  record: SpaceRecord,
  accepted: readonly string[],
): SpaceRecord | undefined {
  requireSameFunctions(space, record, accepted);
  const { conversions, oldestCompared } = space.versioning as Versioning;
  const added = conversions
    .filter((each) => likenessOf(each, record) !== 'same')
    .map(({ version, previous, convert }): RecordedFunction => ({ version, previous, ...identityOf(convert).hashes }));
  if (added.length === 0) return undefined;
  const functions = [...(record.functions ?? []), ...added].filter(
    ({ version }, i, all) =>
      version >= oldestCompared && all.slice(i).filter((each) => each.version === version).length <= variantsMax,
  );
  return { ...record, functions };
}

/** Call it before the first write of a definition. `known` may be out of date. @throws (rejects with) DtpError `space-outdated`. */
export async function recordForWrite(router: Router, space: SpaceDefinition, known: SpaceRecord): Promise<void> {
  const record = openFunctions(space, known).some(isRefused) ? await recordFor(router, space) : known;
  requireSameFunctions(space, record);
  if (openFunctions(space, record).length === 0) return;
  await changeRecord(router, space.name, (now) => withFunctions(space, now, []), { onlyNewFunctions: true });
}

/** Also records corrected and `accepted` functions. @throws (rejects with) DtpError `space-outdated`. */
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
