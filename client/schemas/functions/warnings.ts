/** Warns where two conversions could get mixed, but a refusal would also stop correct programs. */
import type { Router } from '../../connection/routing.ts';
import { noSpaceRecord, type SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { tokenOf } from '../../keys/identity/scopes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { oldestRowOf } from '../compatibility.ts';
import { identityOf } from './identity.ts';
import { functionNamed, isSameName, mayWrite, nameOf, openFunctions } from './recorded.ts';
import { lastStored } from '../records.ts';

/** What a handle has done with the functions of a space. */
interface Use {
  /** The functions that have converted a row before the handle found any in the record. */
  readonly usedEarly: Set<number>;
  /** The lowest version that stored rows could have when the handle began to read them. */
  oldestRowRead: number;
  readonly warned: Set<number>;
}

const uses = new WeakMap<Router, Map<string, Use>>();

export function useOf(router: Router, { name }: Pick<SpaceDefinition, 'name'>): Use {
  const spaces = uses.get(router) ?? new Map<string, Use>();
  const use = spaces.get(name) ?? { usedEarly: new Set(), oldestRowRead: Infinity, warned: new Set() };
  uses.set(router, spaces.set(name, use));
  return use;
}

function warnOnce(router: Router, space: Pick<SpaceDefinition, 'name'>, version: number, text: string): void {
  const { warned } = useOf(router, space);
  if (!warned.has(version))
    router.environment.warn?.(`The function for version ${version} of space ${inspect(space.name)} ${text}`);
  warned.add(version);
}

/** Call it after the record has admitted the functions, and before rows are stored. `rowVersion` is for a row from the past. */
export function warnOfUnprovenFunctions(router: Router, space: SpaceDefinition, rowVersion?: number): void {
  if (space.versioning?.conversions.length === 0) return;
  const record = lastStored(router, space.name)?.record ?? noSpaceRecord;
  const from = rowVersion ?? Math.min(oldestRowOf(record), useOf(router, space).oldestRowRead);
  const warn = (version: number, text: string): void => warnOnce(router, space, version, text);
  for (const { version, convert } of space.versioning?.conversions.filter((each) => each.version > from) ?? []) {
    const { hidden } = identityOf(convert);
    if (hidden.length === 0) continue;
    const recorded = record.functions?.filter((each) => each.version === version) ?? [];
    if (recorded.length === 0 || recorded.some(({ hashes }) => hashes?.token === tokenOf(convert))) continue;
    warn(
      version,
      `has parts that cannot be compared with those of the process that used it first: ${hidden.join(', ')}. ` +
        'If they were edited since, rows get two different conversions: undo the edit, and make it in a higher version. ' +
        (version > oldestRowOf(record)
          ? 'Otherwise this warning ends when db.migrate(space) has finished.'
          : 'Otherwise the rows are right.'),
    );
  }
  for (const finding of openFunctions(space, record))
    if (mayWrite(finding) && useOf(router, space).usedEarly.has(finding.version))
      warn(
        finding.version,
        'converted rows for this process before other code migrated them. Read those rows again before you store them. ' +
          `If both functions give the same values, run dtp migrate --accept-function ${nameOf(finding)}.`,
      );
}

/** Only the name of a function whose hashes leave something out has a dot. Recorded hashes tell whether that can change a result. */
function hidesNothing(name: string, { functions = [] }: SpaceRecord): boolean {
  return (
    !name.includes('.') ||
    functions.some(
      (each) => isSameName(each.name, name) && each.hashes !== undefined && each.hashes.token === undefined,
    )
  );
}

/** For rows that a file or a backup has in converted form. Equal `names` say nothing about the hidden parts. */
export function warnOfForeignRows(
  router: Router,
  space: Pick<SpaceDefinition, 'name' | 'versioning'>,
  record: SpaceRecord,
  names: readonly string[],
): void {
  for (const name of names) {
    const { version } = functionNamed(name);
    const convert = space.versioning?.conversions.find((each) => each.version === version)?.convert;
    const hidden = convert && identityOf(convert).hidden;
    if (hidden === undefined ? hidesNothing(name, record) : hidden.length === 0) continue;
    const parts = 'parts that cannot be compared with those of another database';
    const problem =
      hidden === undefined ? `may have ${parts}, which --definitions names` : `has ${parts}: ${hidden.join(', ')}`;
    warnOnce(
      router,
      space,
      version,
      `${problem}. If one converted these rows, they are right only if it had the same parts.`,
    );
  }
}
