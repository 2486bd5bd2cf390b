/**
 * Finds made-up rows that a migration function can convert, and hashes its results. The database stores the recipe of the rows, so
 * these rules must never change.
 */
import { hash } from 'node:crypto';
import { isDeepStrictEqual, types } from 'node:util';
import type { MadeUpRows } from '../../formats/space-record.ts';
import { isObject, type Variables } from '../../keys/identity/scopes.ts';

export type Convert = (row: unknown) => unknown;
/** The kind of value for each name, at any depth. The empty name is the row itself. */
type Kinds = MadeUpRows['fields'];

/** The results that are no hashes. */
export const [failed, unchanged, unknown] = ['!', '=', '?'];

const fieldsMax = 16;
const casesMax = 8;
const rowsMax = 100;
const triesMax = 300;

const digest = (value: unknown): Buffer => hash('sha256', JSON.stringify(value), 'buffer');
const shortHash = (value: unknown): string => digest(value).toString('base64', 0, 3);
/** A constant may be a secret, so a row can have it only if the function that is tried has it too. */
const caseName = (value: unknown): string => `#${shortHash(value)}`;
const isCase = (value: unknown): boolean => typeof value === 'string' || typeof value === 'number';
const casesOf = (values: Iterable<unknown>): string[] => [...values].filter(isCase).slice(0, casesMax).map(caseName);
const namesOf = (fields: Iterable<string>): string[] =>
  [...fields].filter((name) => name.length <= 40 && !(name in {})).slice(0, fieldsMax);

const makers = new Map<string, (n: number, object: () => unknown) => unknown>([
  ['number', (n) => n + 0.75],
  ['text', (n) => ` Ann${n} van Lee,b-c_d@Host.org/e `],
  ['object', (_, object) => object()],
  ['objects', (_, object) => [object()]],
  ['texts', (n) => [` Tea ${n}`, 'milk']],
  ['numbers', (n) => [n, 2.25]],
  ['integer', (n) => n],
  ['date', (n) => new Date(Date.UTC(2012, n, 15, 12))],
  ['digits', (n) => `${n}.75`],
  ['day', (n) => `${1900 + n}-06-15`],
  ['negative', (n) => -n],
]);

export class Trial {
  readonly #convert: Convert;
  readonly #constants: ReadonlyMap<string, unknown>;

  constructor(convert: Convert, constants: readonly unknown[]) {
    this.#convert = convert;
    this.#constants = new Map(constants.filter(isCase).map((each) => [caseName(each), each]));
  }

  /** Searches for kinds of values on which the function has an effect. */
  findRows(fields: Iterable<string>, values: Iterable<unknown>): MadeUpRows {
    const names = ['', ...namesOf(new Set([...this.#fieldsRead(), ...fields]))];
    const cases = casesOf(values);
    const choices = [...makers.keys(), ...cases, 'missing'];
    const likely = ['number', 'text', 'object', 'objects', ...cases.slice(0, 1)];
    const all = (kind: string, ofRow = 'object'): Kinds => names.map((name) => [name, name === '' ? ofRow : kind]);
    const drawn = (n: number): Kinds => {
      const [bytes, from] = [digest(n), n % 2 === 0 ? likely : choices];
      return names.map((name, i) => [
        name,
        name === '' ? 'object' : (from[(bytes[i] as number) % from.length] as string),
      ]);
    };
    const candidates = [
      ...choices.slice(0, -1).map((kind) => all(kind)),
      ...Array.from({ length: names.length > 2 ? triesMax : 0 }, (_, n) => drawn(n)),
      ...choices.slice(0, -1).map((kind) => all('number', kind)),
    ];
    // Some libraries answer all input that they cannot use with one value.
    const useless = [failed, unchanged, unknown, this.#resultOf(all('missing'))];
    const works = (kinds: Kinds): boolean => !useless.includes(this.#resultOf(kinds));
    const takesObjects = this.#resultOf(all('number')).length > 1;
    let found =
      candidates.find((kinds) => (kinds[0]?.[1] === 'object' || !takesObjects) && works(kinds)) ?? all('number');
    // A text in place of a number would tell `1 + n` from `n + 1`.
    for (const name of names.slice(1))
      if (works(changed(found, name, 'number'))) found = changed(found, name, 'number');
    return { fields: found, cases };
  }

  /** For the row of the recipe, and for those that differ from it in one field. */
  resultsFor({ fields, cases }: MadeUpRows): string[] {
    const base = fields.slice(0, fieldsMax + 1);
    const variants = ['missing', 'negative', 'integer', ...cases].flatMap((kind) =>
      base
        .filter(([name, own]) =>
          kind === 'missing' ? name !== '' : makers.has(kind) ? own === 'number' : own !== 'object',
        )
        .map(([name]) => changed(base, name, kind)),
    );
    return [base, ...variants].slice(0, rowsMax).map((kinds) => {
      const result = this.#resultOf(kinds);
      // A random value in the result would make a function differ from itself.
      return result === this.#resultOf(kinds) ? result : unknown;
    });
  }

  /** Whether the result depends on a field that the function of the recipe does not read. */
  usesOtherField({ fields: base }: MadeUpRows, fields: Iterable<string>, values: Iterable<unknown>): boolean {
    const others =
      base.length > fieldsMax ? [] : namesOf(fields).filter((name) => !base.some(([each]) => each === name));
    const [kinds, expected] = [
      [...makers.keys(), ...casesOf(values)],
      [failed, this.#resultOf(base)],
    ];
    const matters = (name: string, kind: string): boolean =>
      !expected.includes(
        this.#resultOf([...base, ...others.map((each) => [each, each === name ? kind : 'number'] as const)]),
      );
    return others.some((name) => kinds.some((kind) => matters(name, kind)));
  }

  /** The code does not show the names that a schema or a bound function reads. */
  #fieldsRead(): Set<string> {
    const names = new Set<string>();
    const get = (_: object, name: string | symbol): unknown =>
      typeof name === 'string' && name !== 'then' ? (names.add(name), 1) : undefined;
    try {
      const result = this.#convert(new Proxy({}, { get, has: () => true }));
      if (types.isPromise(result)) result.catch(() => {});
    } catch {
      // The names so far are all that it tells.
    }
    return names;
  }

  #resultOf(kinds: Kinds): string {
    const present = kinds.filter(([, kind]) => kind !== 'missing');
    if (!present.every(([, kind]) => makers.has(kind) || this.#constants.has(kind))) return unknown;
    const valueOf = ([name, kind]: Kinds[number], depth: number): unknown => {
      const object = (): unknown =>
        Object.fromEntries(depth > 2 ? [] : present.slice(1).map((each) => [each[0], valueOf(each, depth + 1)]));
      return (
        makers.get(kind)?.(3 + 4 * kinds.findIndex(([each]) => each === name) + depth, object) ??
        this.#constants.get(kind)
      );
    };
    const row = (): unknown => valueOf(present[0] as Kinds[number], 0);
    try {
      const result = this.#convert(row());
      if (types.isPromise(result)) result.catch(() => {});
      if (result === undefined) return failed;
      const change = changeOf(result, row(), present.length < kinds.length);
      return change === undefined ? unchanged : shortHash(change);
    } catch {
      return failed;
    }
  }
}

const changed = (kinds: Kinds, name: string, kind: string): Kinds =>
  kinds.map((each) => (each[0] === name ? [name, kind] : each));

/**
 * The values that are new in a result. A made-up row has fields that no real one has, so it does not count which are copied.
 * @throws Error if the result shows that the function was not written for this row.
 */
function changeOf(result: unknown, before: unknown, lacksField: boolean): unknown {
  if (result === undefined && !lacksField) return undefined;
  if (!isObject(result) || types.isDate(result)) {
    const value = types.isDate(result)
      ? result.getTime()
      : typeof result === 'number'
        ? result.toPrecision(12)
        : String(result);
    if (/NaN|undefined|\[object |Invalid Date/i.test(String(value)))
      throw new Error('The result is not meant to be stored.');
    return isDeepStrictEqual(result, before) ? undefined : [typeof result, value];
  }
  if (types.isMap(result) || types.isSet(result))
    return [types.isMap(result), changeOf([...result], undefined, lacksField)];
  const changes = Object.keys(result)
    .sort()
    .map((name) => [name, changeOf(result[name], (before as Variables | undefined)?.[name], lacksField)])
    .filter(([, change]) => change !== undefined);
  return changes.length === 0 && isObject(before) ? undefined : [Array.isArray(result), changes];
}
