/**
 * Warns of the writes that lose something: those without a version that erase a stored field, and those that leave out a built
 * index of a space without a version in force. No write waits for these checks.
 */
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import type { Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { warnOfMissingIndex } from '../../ranges/index-warnings.ts';
import { GetCall } from '../../transaction/single.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { builtIndexes } from './built-indexes.ts';
import { writerOf, type SpaceWriter } from './writer.ts';

const intervalMs = 1_000;
/** These writes of a handle are checked too, so that a short script gets its warning. */
const earlyChecks: ReadonlySet<number> = new Set([1, 2, 3, 4, 8, 16, 32]);

/** The application has not made this call, so it is not traced. */
class SampleRead extends GetCall<unknown> {
  protected override get traceSubject(): null {
    return null;
  }
}

/** Call it for every change through a definition. `value` is null unless the change replaces the value. */
export function checkWrite(router: Router, writer: SpaceWriter, key: Key, value: Value): void {
  const space = spaceOf(key) as SpaceDefinition;
  const count = ++writer.writes;
  if (value !== null) warnOfErasedFields(router, key, value);
  const claim = space.versioning === undefined ? 0 : writer.admissionOf(space).admission?.claim;
  // The maintenance of indexes reads every row, and a number has no fields.
  const needsSample =
    value !== null &&
    space.indexes.length === 0 &&
    space.stripped !== undefined &&
    space.validator?.range === undefined;
  if ((claim !== 0 && !needsSample) || space.beforeWrite !== undefined || space.isOfGateway === true) return;
  const nowMs = router.nowMs();
  if (nowMs < writer.checkedAtMs + intervalMs && !earlyChecks.has(count)) return;
  writer.checkedAtMs = nowMs;
  if (claim === 0) checkIndexes(router, space, key).catch(ignore);
  if (needsSample) void sampleRow(router, writer, key, value);
}

/** It knows only the rows that have been read. */
export function warnOfErasedFields(router: Router, key: Key, value: Uint8Array): void {
  const space = spaceOf(key) as SpaceDefinition;
  const fields = space.stripped?.erasedBy(key, value);
  if (fields === undefined) return;
  const advice =
    'Give each change of the schema a higher version. Then older programs keep new fields, and migrations can rename old ones.';
  writerOf(router, space).warnOnce(
    `erased ${fields}`,
    `A write of ${inspect(key)} erases stored fields that the schema of space ${inspect(space.name)} does not declare: ` +
      `${fields}. ${advice}`,
  );
}

/** The read starts before the blind write is sent, so it usually finds the row that is being replaced. */
async function sampleRow(router: Router, writer: SpaceWriter, key: Key, value: Uint8Array): Promise<void> {
  if (!writer.mayReadRows) return;
  try {
    await new SampleRead(router, key, {}, (_version, stored) => decodeOf(key, stored)).begin();
    warnOfErasedFields(router, key, value);
  } catch (error) {
    // Each refusal is an entry in the audit log.
    if (error instanceof DtpError && error.code === 'not-allowed') writer.mayReadRows = false;
  }
}

async function checkIndexes(router: Router, space: SpaceDefinition, key: Key): Promise<void> {
  const writer = writerOf(router, space);
  if (writer.isCheckingIndexes) return;
  writer.isCheckingIndexes = true;
  const built = await builtIndexes(router, space.name).finally(() => (writer.isCheckingIndexes = false));
  for (const { name } of built)
    if (!space.indexes.some((index) => index.name === name)) warnOfMissingIndex(router, key, name);
}

function ignore(): void {}
