/** Keeps a blind write from erasing a stored field that its schema does not declare (docs/how-features-work.md). */
import {
  hashOfFields,
  noFields,
  parseShape,
  undeclaredFields,
  type Shape,
} from '../../client/formats/declared-fields.ts';
import { isUnchecked, type SpaceRecord } from '../../client/formats/space-record.ts';
import { DtpError } from '../../client/wire/errors.ts';
import type { Value } from '../../client/wire/messages/transaction.ts';
import { withoutExpiry } from '../../client/wire/values/expiry.ts';
import { decodeValue } from '../../client/wire/values/values.ts';

/** A write that depends on the row that it replaces. */
export interface Guard {
  readonly written: Value;
  /** Of the schemas that may have made it. */
  readonly shapes: readonly Shape[];
}

const shapesMax = 100;

export class Shapes {
  readonly #byText = new Map<unknown, Shape>();

  /** Undefined if the text is malformed. */
  of(text: unknown): Shape | undefined {
    const shape = this.#byText.get(text) ?? parseShape(text);
    if (this.#byText.size === shapesMax) this.#byText.clear();
    if (shape !== undefined) this.#byText.set(text, shape);
    return shape;
  }
}

const hashes = new WeakMap<SpaceRecord, number>();

export function hashInForce(record: SpaceRecord): number {
  let hash = hashes.get(record);
  if (hash === undefined) hashes.set(record, (hash = hashOfFields(record.fields ?? noFields)));
  return hash;
}

/** Whether a row can have a field that the schema in force does not declare. */
export const mayHaveOtherFields = ({ fields, otherFields, migration }: SpaceRecord): boolean =>
  fields !== undefined && (otherFields !== undefined || migration !== null);

/** Whether one schema has written the space, so that any other field is from before it had a version. */
export function hasOnlyLeftovers(record: SpaceRecord | undefined): boolean {
  if (record === undefined || record.newestRow > 1 || (record.version > 0 && !isUnchecked(record))) return false;
  return (record.otherFields?.length ?? 0) + record.version <= 1;
}

export function erasesField(shapes: readonly Shape[], stored: Value, written: Value): boolean {
  if (stored === null || written === null || shapes.length === 0) return false;
  try {
    const before = decodeValue(withoutExpiry(stored));
    const lacking = shapes.filter((shape) => undeclaredFields(shape, before, undefined, 1).length > 0);
    return lacking.some((shape) => undeclaredFields(shape, before, decodeValue(withoutExpiry(written)), 1).length > 0);
  } catch (error) {
    // Bytes that are no value have no fields.
    if (error instanceof DtpError) return false;
    throw error;
  }
}
