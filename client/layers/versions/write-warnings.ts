/**
 * Warns of the writes that lose something: those without a version that erase a stored field, and those that leave out a built
 * index of a space without a version in force. No write waits for these checks.
 */
import type { Router } from '../../connection/routing.ts';
import type { UndeclaredField } from '../../formats/declared-fields.ts';
import { inspect } from '../../inspect.ts';
import { fieldNameOf, type FieldPath } from '../../keys/field-paths.ts';
import { firstUnproved } from '../../keys/field-probes.ts';
import type { Key } from '../../keys/keys.ts';
import { omissionOf } from '../../keys/omitted-fields.ts';
import type { Validator } from '../../keys/schema.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { Attempt } from '../../transaction/attempt.ts';
import { GetCall } from '../../transaction/single.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import { indexCheckOf, type IndexCheck } from './index-check.ts';
import { ReplacedRows, type BlindWrite } from './replaced-rows.ts';
import { writerOf, type SpaceWriter } from './writer.ts';

/** A handle also reads the rows before its first writes, so that a script gets its warning even if it exits without `db.close`. */
const sampledWrites = 32;

/** The application has not made this call, so it is not traced. */
class SampleRead extends GetCall<Value> {
  protected override get traceSubject(): null {
    return null;
  }
}

export interface UncheckedWrite {
  readonly writer: SpaceWriter;
  readonly key: Key;
  /** Null unless the replaced row must be read. */
  readonly value: Value;
  readonly indexCheck: IndexCheck | undefined;
}

/**
 * Call it for every change through a definition. `value` is null unless the change replaces the value. `seen` is its old one.
 * Pass its result to `checkCommitted` once the change has committed.
 */
export function checkWrite(
  router: Router,
  writer: SpaceWriter,
  key: Key,
  value: Value,
  seen: Value = null,
): UncheckedWrite | undefined {
  const space = spaceOf(key) as SpaceDefinition;
  const count = ++writer.writes;
  if (value !== null) warnOfErasedFields(router, key, value, space.indexes.length === 0 ? seen : null);
  const claim = space.versioning === undefined ? 0 : writer.admissionOf(space).admission?.claim;
  // The maintenance of indexes reads every row.
  const needsRow =
    value !== null &&
    seen === null &&
    space.indexes.length === 0 &&
    space.stripped?.isExhausted === false &&
    writer.mayReadRows &&
    hasFields(space);
  if ((claim !== 0 && !needsRow) || space.beforeWrite !== undefined || space.isOfGateway === true) return undefined;
  if (needsRow && count <= sampledWrites) void sampleRow(router, key, value);
  const indexCheck = claim === 0 ? indexCheckOf(router, writer, space.name) : undefined;
  indexCheck?.beforeWrite(key);
  return { writer, key, value: needsRow ? value : null, indexCheck };
}

function hasFields({ validator }: SpaceDefinition): boolean {
  try {
    return validator?.declared.shape.length !== 0;
  } catch {
    // A lazy part of the schema has thrown, which `erasedFields` reports.
    return true;
  }
}

/** `version` is undefined if the outcome is unknown. */
export function checkCommitted(router: Router, write: UncheckedWrite, version: Version | undefined): void {
  const { writer, key } = write;
  write.indexCheck?.committed(key, version ?? Infinity);
  if (write.value === null) return;
  if (version === undefined) return warnOfUnchecked(router, key, 'The version of a commit is unknown.');
  writer.replacedRows ??= new ReplacedRows(router, {
    found: (each, before) => warnOfErasedFields(router, each.key, each.value, before),
    failed: (error) => readFailed(router, key, error),
  });
  if (writer.mayReadRows) writer.replacedRows.add(write as BlindWrite, version);
}

function warnOfUnchecked(router: Router, key: Key, reason: string): void {
  const space = spaceOf(key) as SpaceDefinition;
  writerOf(router, space).warnOnce(
    'unchecked',
    `Some writes to space ${inspect(space.name)} are not checked for erased fields. ${reason} ` +
      'Give the space a version, so that writes keep the fields that its schema does not declare.',
  );
}

const isRefusal = (error: unknown): boolean => error instanceof DtpError && error.code === 'not-allowed';

function readFailed(router: Router, key: Key, error: unknown): void {
  // Each refusal is an entry in the audit log.
  if (isRefusal(error)) writerOf(router, spaceOf(key) as SpaceDefinition).mayReadRows = false;
  // The message of a call says that nothing was written, which is not true of these writes.
  warnOfUnchecked(
    router,
    key,
    error instanceof DtpError ? `A read failed with ${error.code}.` : (error as Error).message,
  );
}

const uncheckedWrites = new WeakMap<object, UncheckedWrite[]>();

export function checkAfterCommit(
  router: Router,
  attempt: Pick<Attempt<never>, 'afterOutcome'>,
  write: UncheckedWrite,
): void {
  const writes = uncheckedWrites.get(attempt) ?? [];
  if (writes.push(write) > 1) return;
  uncheckedWrites.set(attempt, writes);
  attempt.afterOutcome((outcome) => {
    if (outcome.kind === 'retry' || outcome.kind === 'failed') return;
    const version = outcome.kind === 'committed' ? outcome.version : undefined;
    for (const each of writes) checkCommitted(router, each, version);
  });
}

/** Those that the schema strips, after the option `migrate`. A newer row keeps its fields. */
function erasedFields(router: Router, key: Key, before: Value, value: Uint8Array): FieldPath[] {
  if (before === null || schemaVersionOf(before).version > 1) return [];
  try {
    const omission = omissionOf(key, before, value);
    if (omission === undefined) return [];
    const { stored, fields, passed } = omission;
    warnUnlessDeclared(router, key, stored, [...passed, ...fields.filter(({ kind }) => kind !== 'stripped')]);
    return fields.filter(({ kind }) => kind === 'stripped').map(({ path }) => path);
  } catch {
    // This runs lazy parts of the schema that the write does not need, and a warning must not make it fail.
    warnOfUnchecked(router, key, 'The schema or a replaced row could not be read.');
    return [];
  }
}

/** For erased fields of `row` that the program may have deleted on purpose. Their names can be data, so it warns only once. */
export function warnUnlessDeclared(router: Router, key: Key, row: unknown, erased: readonly UndeclaredField[]): void {
  const space = spaceOf(key) as SpaceDefinition;
  const writer = writerOf(router, space);
  const lost = writer.hasWarned('unproved field')
    ? undefined
    : firstUnproved(space.validator as Validator, row, erased);
  if (lost === undefined) return;
  writer.warnOnce(
    'unproved field',
    `A write of ${inspect(key)} erases the stored field ${fieldNameOf(lost)}, which the schema of space ${inspect(space.name)} ` +
      'is not known to declare. Other fields may be erased without a further warning. If another program has added the field, ' +
      'give the space a higher version there. To clear a field without this warning, declare it or set it to undefined.',
  );
}

/** Without `before`, the replaced row, it knows only the rows that have been read. */
export function warnOfErasedFields(router: Router, key: Key, value: Uint8Array, before: Value): void {
  const space = spaceOf(key) as SpaceDefinition;
  const { stripped } = space;
  if (stripped === undefined || stripped.isExhausted) return;
  const fields = stripped.erasedBy(key, value, erasedFields(router, key, before, value));
  if (fields === undefined) return;
  const advice =
    'Give each change of the schema a higher version. Then older programs keep new fields, and migrations can rename old ones.';
  writerOf(router, space).warnOnce(
    `erased ${fields}`,
    `A write of ${inspect(key)} erases stored fields that the schema of space ${inspect(space.name)} does not declare: ` +
      `${fields}. Other fields may be erased without a further warning. ${advice}`,
  );
}

/** Another write can come between this read and the write, so it does not replace the check after the commit. */
async function sampleRow(router: Router, key: Key, value: Uint8Array): Promise<void> {
  try {
    warnOfErasedFields(router, key, value, await new SampleRead(router, key, {}, (_, stored) => stored).begin());
  } catch (error) {
    if (isRefusal(error)) readFailed(router, key, error);
  }
}
