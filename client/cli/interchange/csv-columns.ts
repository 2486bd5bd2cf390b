/** Maps the header of a CSV table and the import options to columns. */
import {
  cellTypes,
  fieldPrefix,
  ownColumns,
  readingsOf,
  typedHeading,
  type CellOptions,
  type CellType,
} from './cells.ts';
import { ColumnSurvey } from './column-survey.ts';
import { isBlank } from './csv-records.ts';
import { columnsNamed, nameIn, type Table } from './csv-table.ts';
import type { KeyOptions } from './entry.ts';
import { errorAt, type TextFile } from './text-file.ts';

export interface ColumnOptions extends KeyOptions, CellOptions {
  /** Types by column name. `*` stands for all other columns. */
  readonly type?: ReadonlyMap<string, CellType> | undefined;
  /** Texts that stand for an empty cell: `NA` for all columns, `price=NA` for one. */
  readonly empty?: readonly string[] | undefined;
}

export interface Column {
  readonly index: number;
  readonly name: string;
  readonly role: keyof typeof ownColumns | 'field';
  readonly field: string;
  readonly isNullable: boolean;
  readonly emptyMarkers: readonly string[];
  readonly survey: ColumnSurvey;
  /** The types that a schema may ask for. None if the column declares its type. */
  readonly otherSurveys: ReadonlyMap<CellType, ColumnSurvey>;
}

const typesOfRoles: Partial<Record<Column['role'], CellType>> = {
  key: 'text',
  expiresAt: 'date',
  schemaVersion: 'number',
  oldestReader: 'number',
  functions: 'text',
};
const metadataRoles = ['expiresAt', 'schemaVersion', 'oldestReader', 'functions'] as const;

/** Returns the columns that have a name, and those of the key in the order of its parts. */
export function columnsOf(file: TextFile, table: Table, given: ColumnOptions): { all: Column[]; key: Column[] } {
  const { line, cells: headings } = table.header;
  const isOwn = given.key === undefined;
  const options = { ...given, isExport: isOwn || (line === 1 && headings[0] === ownColumns.key) };
  const indexOf = (name: string, flag: string): number => {
    const [index, other] = columnsNamed(headings, name);
    if (index === undefined) throw errorAt(file, line, null, `there is no column "${name}", which ${flag} names`);
    if (other === undefined || headings[index] === headings[other]) return index;
    throw errorAt(
      file,
      line,
      null,
      `${flag} ${name} may mean the column "${headings[index]}" or "${headings[other]}". Spell it as the file does`,
    );
  };
  const keyIndexes = (options.key ?? [ownColumns.key]).map((name) => indexOf(name, '--key'));
  const types = new Map(
    [...(options.type ?? [])].flatMap(([name, type]) => (name === '*' ? [] : [[indexOf(name, '--type'), type]])),
  );
  // Another name is that of a field inside a cell.
  const dropped = (options.dropField ?? []).flatMap((name) =>
    columnsNamed(headings, name).length > 0 ? indexOf(name, '--drop-field') : [],
  );
  const markers = (options.empty ?? []).map((option) => {
    const [, name, text = option] = /^(.+)=(.+)$/s.exec(option) ?? [];
    return { index: name === undefined ? undefined : indexOf(name, '--empty'), text: text.trim() };
  });

  const columnOf = (heading: string, index: number): Column => {
    const name = nameIn(heading);
    const isKey = keyIndexes.includes(index);
    const ownRole = isKey ? 'key' : name === ownColumns.value ? 'value' : 'field';
    const role =
      (isKey ? undefined : metadataRoles.find((each) => name === ownColumns[each])) ?? (isOwn ? ownRole : 'field');
    const [, , inHeading, nullable] = typedHeading.exec(heading.trim()) ?? [];
    const declared = types.get(index) ?? (inHeading as CellType | undefined) ?? options.type?.get('*');
    const isGuarded = inHeading === 'guarded' && declared === 'text';
    const type = typesOfRoles[role] ?? (isGuarded ? 'guarded' : declared);
    const source = inHeading === undefined ? 'option' : 'heading';
    const otherTypes = options.validatorOf !== undefined && type === undefined ? cellTypes : [];
    const surveyAs = (each: CellType): ColumnSurvey =>
      new ColumnSurvey({ name, isKey, declared: readingsOf(each, options, 'schema') }, options);
    return {
      index,
      name,
      role,
      field: isOwn && name.startsWith(fieldPrefix) ? name.slice(fieldPrefix.length) : name,
      isNullable: nullable === '?',
      emptyMarkers: markers
        .filter((marker) => (marker.index === undefined ? !isKey : marker.index === index))
        .map(({ text }) => text),
      survey: new ColumnSurvey({ name, isKey, declared: type && readingsOf(type, options, source) }, options),
      otherSurveys: new Map(otherTypes.map((each) => [each, surveyAs(each)])),
    };
  };

  const all = headings.flatMap((heading, index) =>
    isBlank(heading) || (dropped.includes(index) && !keyIndexes.includes(index)) ? [] : [columnOf(heading, index)],
  );
  const names = new Set<string>();
  for (const { name, index } of all) {
    if (names.has(name)) throw errorAt(file, line, `${index + 1} (${name})`, 'two columns have this name. Rename one');
    names.add(name);
  }
  return { all, key: keyIndexes.flatMap((index) => all.filter((column) => column.index === index)) };
}
