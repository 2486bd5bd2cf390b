/** Warns where two conversions could get mixed, but a refusal would also stop correct programs. */
import type { Router } from '../../connection/routing.ts';
import { noSpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { tokenOf } from '../../keys/identity/scopes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { oldestRowOf } from '../../schemas/compatibility.ts';
import { identityOf } from '../../schemas/functions/identity.ts';
import { wasUsedEarly } from '../../schemas/functions/reads.ts';
import { mayWrite, nameOf, openFunctions } from '../../schemas/functions/recorded.ts';
import { lastStored } from '../../schemas/records.ts';
import { writerOf } from './writer.ts';

/** Call it after the record has admitted the functions, and before rows are stored. `rowVersion` is for a row of a file or a backup. */
export function warnOfUnprovenFunctions(router: Router, space: SpaceDefinition, rowVersion?: number): void {
  const record = lastStored(router, space.name)?.record ?? noSpaceRecord;
  const from = rowVersion ?? oldestRowOf(record);
  const warn = (version: number, text: string): void =>
    writerOf(router, space).warnOnce(
      `function ${version}`,
      `The function for version ${version} of space ${inspect(space.name)} ${text}`,
    );
  for (const { version, convert } of space.versioning?.conversions.filter((each) => each.version > from) ?? []) {
    const { hidden } = identityOf(convert);
    if (hidden.length === 0) continue;
    const recorded = record.functions?.filter((each) => each.version === version) ?? [];
    if (recorded.length === 0 || recorded.some(({ hashes }) => hashes?.token === tokenOf(convert))) continue;
    warn(
      version,
      `has parts that cannot be compared with those of the process that used it first: ${hidden.join(', ')}. ` +
        'If they were edited since, rows get two different conversions: undo the edit, and make it in a higher version. ' +
        (rowVersion === undefined
          ? 'Otherwise this warning ends when db.migrate(space) has finished.'
          : 'Otherwise the rows are right.'),
    );
  }
  for (const finding of openFunctions(space, record))
    if (mayWrite(finding) && wasUsedEarly(router, space, finding.version))
      warn(
        finding.version,
        'converted rows for this process before other code migrated them. Read those rows again before you store them. ' +
          `If both functions give the same values, run dtp migrate --accept-function ${nameOf(finding)}.`,
      );
}
