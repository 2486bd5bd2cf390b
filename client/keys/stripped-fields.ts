/** Remembers the rows from which a schema has stripped a stored field, because a write of such a row erases the field. */
import { withoutExpiry } from '../wire/values/expiry.ts';
import { decodeValue } from '../wire/values/values.ts';
import { droppedFields, mayHaveDroppedFields, pathText, valueAt, type FieldPath } from './field-paths.ts';
import { encodeKey, type EncodedKey, type Key } from './keys.ts';
import type { Validator } from './schema.ts';

const rowsMax = 1_000;
/** Names can be data, as in an object that has a field for each id. */
const namesMax = 10;

export class StrippedFields {
  readonly #validator: Validator;
  /** The rows that were read last. */
  readonly #rows = new Map<EncodedKey, FieldPath[]>();
  readonly #reported = new Set<unknown>();

  constructor(validator: Validator) {
    this.#validator = validator;
  }

  noteRead(key: Key, stored: unknown, output: unknown): void {
    if (this.#reported.size >= namesMax || !mayHaveDroppedFields(stored, output)) return;
    const paths = droppedFields(stored, output).filter((path) => !this.#reported.has(path.at(-1)));
    // The option `migrate` removes fields on purpose.
    if (paths.length === 0 || this.#validator.needsMigrate(stored)) return;
    if (this.#rows.size === rowsMax) this.#rows.clear();
    this.#rows.set(encodeKey(key), paths.slice(0, namesMax));
  }

  /** The fields that this write erases, as text. It names each only once. */
  erasedBy(key: Key, written: Uint8Array): string | undefined {
    const paths = this.#rows.size === 0 ? undefined : this.#rows.get(encodeKey(key));
    if (paths === undefined) return undefined;
    this.#rows.delete(encodeKey(key));
    const value = decodeValue(withoutExpiry(written));
    const fields = paths.filter((path) => {
      if (this.#reported.has(path.at(-1)) || valueAt(value, path) !== undefined) return false;
      this.#reported.add(path.at(-1));
      return true;
    });
    return fields.length === 0 ? undefined : fields.map(pathText).join(', ');
  }
}
