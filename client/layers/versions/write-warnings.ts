/**
 * Warns of the writes that lose something: those without a version that erase a stored field, and those that leave out a built
 * index of a space without a version in force. No write waits for these checks.
 */
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import type { FieldPath } from '../../keys/field-paths.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { omissionOf } from '../../keys/omitted-fields.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';
import { warnOfMissingIndex } from '../../ranges/index-warnings.ts';
import { UntracedPage, type Ask } from '../../ranges/page-call.ts';
import { readOne, type Stored } from '../../ranges/point-read.ts';
import type { Attempt } from '../../transaction/attempt.ts';
import { GetCall } from '../../transaction/single.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import { builtIndexes } from './built-indexes.ts';
import { ReplacedRows, type BlindWrite } from './replaced-rows.ts';
import { writerOf, type SpaceWriter } from './writer.ts';

const intervalMs = 1_000;
/** These writes of a handle are checked too, so that a short script gets its warning. */
const earlyChecks: ReadonlySet<number> = new Set([1, 2, 3, 4, 8, 16, 32]);

/** Up to this rate and burst, a row is read before its blind write. That needs no history, and warns before the program can exit. */
const sampleIntervalMs = 20;
const sampleBurst = 200;

/** The application has not made this call, so it is not traced. */
class SampleRead extends GetCall<Stored> {
  protected override get traceSubject(): null {
    return null;
  }
}

/**
 * Call it for every change through a definition. `value` is null unless the change replaces the value. `seen` is its old one.
 * If it returns true, call `checkCommitted` once the change has committed.
 */
export function checkWrite(router: Router, writer: SpaceWriter, key: Key, value: Value, seen: Value = null): boolean {
  const space = spaceOf(key) as SpaceDefinition;
  const count = ++writer.writes;
  if (value !== null) warnOfErasedFields(router, key, value, space.indexes.length === 0 ? seen : null);
  const claim = space.versioning === undefined ? 0 : writer.admissionOf(space).admission?.claim;
  // The maintenance of indexes reads every row, and a number has no fields.
  const needsSample =
    value !== null &&
    seen === null &&
    space.indexes.length === 0 &&
    space.stripped?.isExhausted === false &&
    writer.mayReadRows &&
    space.validator?.range === undefined;
  if ((claim !== 0 && !needsSample) || space.beforeWrite !== undefined || space.isOfGateway === true) return false;
  const nowMs = router.nowMs();
  const isWithinRate = writer.samplesPaidAtMs < nowMs + sampleBurst * sampleIntervalMs;
  if (needsSample && isWithinRate) {
    writer.samplesPaidAtMs = Math.max(writer.samplesPaidAtMs, nowMs) + sampleIntervalMs;
    void sampleRow(router, writer, key, value);
  }
  if (claim === 0 && (nowMs >= writer.checkedAtMs + intervalMs || earlyChecks.has(count))) {
    writer.checkedAtMs = nowMs;
    checkIndexes(router, space, key).catch(ignore);
  }
  return needsSample && !isWithinRate && hasFields(space);
}

function hasFields({ validator }: SpaceDefinition): boolean {
  try {
    return validator?.declared.shape.length !== 0;
  } catch {
    // A lazy part of the schema has thrown, so `erasedFields` would find nothing.
    return false;
  }
}

export function checkCommitted(router: Router, writer: SpaceWriter, write: BlindWrite, version: Version): void {
  const { name } = spaceOf(write.key) as SpaceDefinition;
  writer.replacedRows ??= new ReplacedRows(router, {
    found: ({ key, value }, before) => warnOfErasedFields(router, key, value, before),
    failed(error) {
      noteRefusal(writer, error);
      if (!writer.mayReadRows) return;
      // The message of a call says that nothing was written, which is not true of these writes.
      const reason = error instanceof DtpError ? `A read failed with ${error.code}.` : (error as Error).message;
      writer.warnOnce(
        'unchecked',
        `Some writes to space ${inspect(name)} were not checked for erased fields. ${reason} ` +
          'Give the space a version, so that writes keep the fields that its schema does not declare.',
      );
    },
  });
  if (writer.mayReadRows) writer.replacedRows.add(write, version);
}

const uncheckedWrites = new WeakMap<object, BlindWrite[]>();

export function checkAfterCommit(
  router: Router,
  attempt: Pick<Attempt<never>, 'afterOutcome'>,
  write: BlindWrite,
): void {
  const writes = uncheckedWrites.get(attempt) ?? [];
  if (writes.push(write) > 1) return;
  uncheckedWrites.set(attempt, writes);
  attempt.afterOutcome((outcome) => {
    if (outcome.kind !== 'committed' || outcome.version === undefined) return;
    for (const each of writes)
      checkCommitted(router, writerOf(router, spaceOf(each.key) as SpaceDefinition), each, outcome.version);
  });
}

/** Each refusal is an entry in the audit log. */
function noteRefusal(writer: SpaceWriter, error: unknown): void {
  if (error instanceof DtpError && error.code === 'not-allowed') writer.mayReadRows = false;
}

/** A newer row keeps its fields, and the option `migrate` removes fields on purpose. */
function erasedFields(key: Key, before: Value, value: Uint8Array): FieldPath[] {
  if (before === null || schemaVersionOf(before).version > 1) return [];
  const validator = spaceOf(key)?.validator;
  try {
    if (validator?.hasMigrate === true && validator.needsMigrate(convertedOf(key, before))) return [];
    const fields = omissionOf(key, before, value)?.fields ?? [];
    return fields.filter(({ kind }) => kind === 'stripped').map(({ path }) => path);
  } catch {
    // This runs lazy parts of the schema that the write does not need, and a warning must not make it fail.
    return [];
  }
}

/** Without `before`, the replaced row, it knows only the rows that have been read. */
export function warnOfErasedFields(router: Router, key: Key, value: Uint8Array, before: Value): void {
  const space = spaceOf(key) as SpaceDefinition;
  const { stripped } = space;
  if (stripped === undefined || stripped.isExhausted) return;
  const fields = stripped.erasedBy(key, value, erasedFields(key, before, value));
  if (fields === undefined) return;
  const advice =
    'Give each change of the schema a higher version. Then older programs keep new fields, and migrations can rename old ones.';
  writerOf(router, space).warnOnce(
    `erased ${fields}`,
    `A write of ${inspect(key)} erases stored fields that the schema of space ${inspect(space.name)} does not declare: ` +
      `${fields}. Other fields may be erased without a further warning. ${advice}`,
  );
}

/** The read starts before the blind write is sent. If the write overtakes it, the history has the row. */
async function replacedBy(router: Router, key: Key, written: Uint8Array): Promise<Value> {
  const found = await new SampleRead(router, key, {}, (version, value) => ({ version, value })).begin();
  if (found.value === null || Buffer.compare(withoutExpiry(found.value), withoutExpiry(written)) !== 0)
    return found.value;
  const ask: Ask = (question) => new UntracedPage(router, question, {}).begin();
  return (await readOne(router, ask, encodeKey(key), { at: found.version - 1, line: null })).value;
}

async function sampleRow(router: Router, writer: SpaceWriter, key: Key, value: Uint8Array): Promise<void> {
  try {
    warnOfErasedFields(router, key, value, await replacedBy(router, key, value));
  } catch (error) {
    noteRefusal(writer, error);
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
