/** Standard Schema does not tell the type of a field. So an import offers other readings of the fields that the schema rejects. */
import { setField, valueAt, type FieldPath } from '../../keys/field-paths.ts';
import { pathOf, type Validator } from '../../keys/schema.ts';
import { Ambiguity, readDate, type DateOptions } from './cell-dates.ts';
import { InvalidRecord, isRecord } from './entry.ts';

export interface Choice {
  readonly value: unknown;
}

/** The other readings of the value at this path, in the order in which they are tried. */
export type ChoicesAt<C extends Choice> = (path: FieldPath, value: unknown) => readonly C[];

interface Place<C> {
  readonly path: FieldPath;
  readonly original: unknown;
  readonly untried: C[];
  /** Undefined while the field has its original value. */
  chosen?: C | undefined;
  /** The first reading that had the right type. If none fits, its error is the one that helps. */
  closest?: { readonly chosen: C | undefined };
  isExhausted?: boolean;
}

interface Rejection {
  readonly path: FieldPath;
  readonly isOfType: boolean;
}

/** Standard Schema has no codes for issues, so these are the ones of zod, valibot and arktype. They affect only the message. */
function isTypeIssue(issue: object): boolean {
  const { code, kind } = issue as Record<string, unknown>;
  return kind === 'schema' || ['invalid_type', 'domain', 'proto'].includes(code as string);
}

const typeOf = (value: unknown): string => Object.prototype.toString.call(value);

function rejectionsOf(validator: Validator, record: unknown, places: Iterable<Place<Choice>>): Rejection[] {
  const result = validator.tryValidate(record);
  if (result === undefined) return [];
  if (result.issues !== undefined)
    return result.issues.map((issue) => ({ path: pathOf(issue), isOfType: isTypeIssue(issue) }));
  // A schema that coerces would turn null into 0, or read the text 01/02/2025 in its own way.
  return [...places]
    .filter(({ path, chosen }) => chosen !== undefined && typeOf(chosen.value) !== typeOf(valueAt(result.value, path)))
    .map(({ path }) => ({ path, isOfType: true }));
}

/** Changes the fields of `entry.value` that the schema rejects, and returns the choices that it has made. A value that fits stays. */
export function fitToSchema<C extends Choice>(
  validator: Validator,
  entry: { value: unknown },
  choicesAt: ChoicesAt<C>,
): C[] {
  const places = new Map<string, Place<C>>();
  const tryNext = (name: string, { path, isOfType }: Rejection): boolean => {
    const original = valueAt(entry.value, path);
    const place = places.get(name) ?? { path, original, untried: [...choicesAt(path, original)] };
    places.set(name, place);
    if (place.isExhausted === true || (place.chosen ?? place.untried[0]) === undefined) return false;
    if (!isOfType) place.closest ??= { chosen: place.chosen };
    place.isExhausted = place.untried.length === 0;
    place.chosen = place.untried.shift() ?? place.closest?.chosen;
    const parent = path.length === 0 ? entry : valueAt(entry.value, path.slice(0, -1));
    if (isRecord(parent) || Array.isArray(parent))
      setField(parent, path.at(-1) ?? 'value', place.chosen === undefined ? place.original : place.chosen.value);
    return true;
  };
  // Each round changes all rejected fields at once, so that a record with many needs no more rounds.
  for (let hasChanged = true; hasChanged;) {
    const rejections = rejectionsOf(validator, entry.value, places.values());
    const byName = new Map(rejections.map((each) => [JSON.stringify(each.path.map(String)), each]));
    hasChanged = [...byName].map(([name, each]) => tryNext(name, each)).includes(true);
  }
  return [...places.values()].flatMap(({ chosen }) => chosen ?? []);
}

export interface JsonChoice extends Choice {
  /** Why the value cannot be used, if the schema asks for its type. */
  readonly problem?: string | undefined;
}

/** JSON has no dates or bigints. `JSON.stringify` writes the first as ISO 8601 text, and programs write the second as digits. */
export function jsonChoicesOf(value: unknown, options: DateOptions): JsonChoice[] {
  if (Number.isSafeInteger(value)) return [{ value: BigInt(value as number) }];
  if (typeof value !== 'string') return [];
  if (/^-?\d+$/.test(value)) return [{ value: BigInt(value) }];
  const date = /^\d{4}-\d\d-\d\d/.test(value) ? readDate(value, 'ymd', options, false) : undefined;
  if (date instanceof Ambiguity) return [{ value: new Date(0), problem: `${JSON.stringify(value)} ${date.reason}` }];
  return date === undefined ? [] : [{ value: date }];
}

/** @throws InvalidRecord */
export function fittedJson(validator: Validator | undefined, value: unknown, options: DateOptions): unknown {
  if (validator === undefined) return value;
  const entry = { value };
  for (const { problem } of fitToSchema(validator, entry, (_path, each) => jsonChoicesOf(each, options)))
    if (problem !== undefined) throw new InvalidRecord(problem);
  return entry.value;
}
