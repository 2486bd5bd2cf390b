/** Makes an object from the cells of a CSV row, with the names and the types that its schema asks for. */
import { pathText, setField, valueAt, type FieldPath } from '../../keys/field-paths.ts';
import type { Validator } from '../../keys/schema.ts';
import type { DateOptions } from './cell-dates.ts';
import { CellError, type Cell, type CellChoice, type CellReader } from './csv-cells.ts';
import type { Column } from './csv-columns.ts';
import { isWithin, pathsOfHeadings } from './csv-fields.ts';
import { InvalidRecord } from './entry.ts';
import { fitToSchema, jsonChoicesOf } from './schema-fit.ts';

interface Field {
  readonly column: Column;
  readonly path: FieldPath;
}

function setAt(record: object, [name, ...rest]: FieldPath, value: unknown): void {
  if (rest.length === 0) return setField(record, name, value);
  if (valueAt(record, [name]) === undefined) setField(record, name, {});
  setAt(valueAt(record, [name]) as object, rest, value);
}

export class CsvValues {
  readonly #bySchema = new Map<Validator | undefined, Field[]>();
  /** Those of the latest row. */
  #fields: readonly Field[] = [];

  /** The column of the latest row that has filled this field. */
  columnAt(path: FieldPath): Column | undefined {
    return this.#fields.find((field) => isWithin(path, field.path))?.column;
  }

  /** The field that this column has filled in the latest row, if any. */
  fieldOf(column: Column): string[] {
    const path = this.#fields.find((field) => field.column === column)?.path;
    return path === undefined ? [] : [pathText(path)];
  }

  /** Every row must have a cell for each column. @throws CellError or InvalidRecord. */
  of(cells: readonly Cell[], validator: Validator | undefined, options: DateOptions): unknown {
    this.#fields = this.#fieldsOf(cells, validator);
    const entry = { value: {} };
    const choices = new Map<CellReader, CellChoice>();
    for (const [i, cell] of cells.entries()) {
      if (cell.text === '' && !cell.reader.column.isNullable) continue;
      const choice = cell.reader.first(cell);
      choices.set(cell.reader, choice);
      setAt(entry.value, (this.#fields[i] as Field).path, choice.value);
    }
    const choicesAt = (path: FieldPath, value: unknown): CellChoice[] => {
      const i = this.#fields.findIndex((field) => isWithin(field.path, path));
      const cell = cells[i];
      // The path leads into a cell with JSON.
      if (cell === undefined) return jsonChoicesOf(value, options);
      if (this.#fields[i]?.path.length === path.length) return cell.reader.others(cell);
      // All cells of a nested object are empty.
      return value === undefined ? [{ value: null }, { value: {} }] : [];
    };
    for (const choice of validator === undefined ? [] : fitToSchema(validator, entry, choicesAt)) {
      if (choice.reader !== undefined) choices.set(choice.reader, choice);
      else if (choice.problem !== undefined) throw new InvalidRecord(choice.problem);
    }
    // Report all problems at once: the file may take long to read.
    const problems = [...choices.values()].flatMap(({ problem }) => problem ?? []);
    if (problems.length > 0) throw new CellError(problems.join('\n'));
    for (const [reader, choice] of choices) reader.use(choice);
    return entry.value;
  }

  #fieldsOf(cells: readonly Cell[], validator: Validator | undefined): Field[] {
    let fields = this.#bySchema.get(validator);
    if (fields !== undefined) return fields;
    const columns = cells.map(({ reader }) => reader.column);
    const headings = columns.map(({ field }) => field);
    const paths = validator && pathsOfHeadings(validator, headings);
    fields = columns.map((column, i) => ({ column, path: paths?.[i] ?? [column.field] }));
    this.#bySchema.set(validator, fields);
    return fields;
  }
}
