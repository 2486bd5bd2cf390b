/** Remembers which fields of each record its schema has filled, so that a repeated import recognizes the rows that it has written. */
import { isDeepStrictEqual } from 'node:util';
import { DiskFolder } from '../../backup/disk-folder.ts';
import { Sorter } from '../../backup/restore/sorter.ts';
import { keyOf, type Pair, type Row } from '../../backup/rows.ts';
import { DtpError, type Key } from '../../index.ts';
import { droppedFields, setField, valueAt, type FieldPath } from '../../keys/field-paths.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { spaceOf } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import { decodeValue, encodeValue } from '../../wire/values/values.ts';
import { makeScratch } from '../backup/files.ts';

const parentOf = (value: unknown, path: FieldPath): object => valueAt(value, path.slice(0, -1)) as object;

/** The fields that the schema fills with another value each time. */
function generatedIn(key: Key, row: Row, filled: readonly FieldPath[]): FieldPath[] {
  const first = decodeOf(key, row.value);
  const input = decodeOf(key, row.value);
  for (const path of filled) Reflect.deleteProperty(parentOf(input, path), path.at(-1) as string);
  const second = spaceOf(key)?.validator?.tryRead(input) ?? { value: first };
  return filled.filter((path) => !isDeepStrictEqual(valueAt(first, path), valueAt(second.value, path)));
}

function differsOnlyIn(paths: readonly FieldPath[], key: Key, wanted: Row, found: Row): boolean {
  try {
    const own = decodeOf(key, wanted.value);
    const stored = decodeOf(key, found.value);
    for (const path of paths) setField(parentOf(own, path), path.at(-1), valueAt(stored, path));
    return isDeepStrictEqual(
      [own, dueMsOf(wanted.value, wanted.version)],
      [stored, dueMsOf(found.value, found.version)],
    );
  } catch (error) {
    // A stored value that does not fit may still be overwritten.
    if (error instanceof DtpError) return false;
    throw error;
  }
}

export class FilledFields {
  readonly #sorter = new Sorter(
    () => new DiskFolder(makeScratch('dtp-import-'), false),
    (earlier) => earlier,
  );
  readonly #noted: Row[] = [];

  note(key: Key, input: unknown, output: unknown): void {
    const paths = droppedFields(output, input);
    if (paths.length > 0) this.#noted.push({ key: encodeKey(key), version: 0, value: encodeValue(paths) });
  }

  /** Call it after each batch of records. */
  flush(): Promise<void> {
    return this.#sorter.add(this.#noted.splice(0));
  }

  /** Takes a stored row as the wanted one if all its other fields are equal. An overwrite resets those with a constant default. */
  async *aligned(
    batches: AsyncIterable<readonly Pair[]>,
    typed: (key: EncodedKey) => Key,
    overwrites: boolean,
  ): AsyncGenerator<Pair[]> {
    await using notes = this.#notes();
    let { value: note } = await notes.next();
    for await (const pairs of batches) {
      const result: Pair[] = [];
      for (const pair of pairs) {
        const [wanted, found] = pair;
        while (note !== undefined && note.key < keyOf(pair)) ({ value: note } = await notes.next());
        if (wanted !== undefined && found !== undefined && wanted !== found && note?.key === wanted.key) {
          const key = typed(wanted.key);
          const filled = decodeValue(note.value as Uint8Array) as FieldPath[];
          const open = overwrites ? generatedIn(key, wanted, filled) : filled;
          result.push(differsOnlyIn(open, key, wanted, found) ? [found, found] : pair);
        } else result.push(pair);
      }
      yield result;
    }
  }

  async *#notes(): AsyncGenerator<Row, undefined> {
    for await (const rows of this.#sorter.sorted()) yield* rows;
  }
}
