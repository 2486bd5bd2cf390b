/**
 * The parts of a schema that can make an index function see something else than the stored value. Standard Schema does not describe
 * them, so these are the names that zod, valibot and arktype use.
 */

export interface Conversion {
  /** The field, up to the first array or other collection. */
  readonly path: readonly string[];
  /** A function, or the description of a built-in conversion. */
  readonly how: unknown;
  /** The part of the schema that has it. */
  readonly owner: unknown;
}

type Parts = Record<string, unknown>;

/** A write stores the schema's output, so it matters that a field has a default, but not which. */
const defaults = ['defaultValue', 'default', 'catchValue', 'fallback'];
const functions = ['transform', 'tx', 'operation', 'morphs'];
const wrappers = 'innerType in out schema effect checks options left right wrapped pipe branches structure'.split(' ');
const collections = 'element type item items rest valueType value catchall sequence variadic index'.split(' ');
/** Ends a recursive schema that makes a new one for each level. */
const depthMax = 12;

export function partsOf(schema: Parts): Parts {
  return ((schema['_zod'] as Parts | undefined)?.['def'] ?? schema['_def'] ?? schema['inner'] ?? schema) as Parts;
}

export function fieldsOf({ shape, entries, required, optional }: Parts): [string, unknown][] {
  const listed = ([required, optional].filter(Array.isArray).flat() as Parts[]).map((field): [string, unknown] => {
    const { key, value, ...rest } = partsOf(field);
    return [String(key), { ...rest, wrapped: value }];
  });
  const named = (typeof shape === 'function' ? (shape as () => unknown)() : (shape ?? entries ?? {})) as Parts;
  return [...Object.entries(named), ...listed].sort(([a], [b]) => (a < b ? -1 : 1));
}

function conversionsOf(parts: Parts): unknown[] {
  // Reading a default would generate one.
  const hasDefault = defaults.some((name) => {
    const property = Object.getOwnPropertyDescriptor(parts, name);
    return property?.get !== undefined || property?.value !== undefined;
  });
  return [
    ...(hasDefault ? ['default'] : []),
    ...(parts['coerce'] === true || parts['kind'] === 'transformation' ? [parts['type']] : []),
    ...(/^(?:trim|to\w+Case)$/.test(String(parts['kind'])) ? [parts['kind']] : []),
    ...functions.flatMap((name) => parts[name]).filter((each) => typeof each === 'function' && !('inner' in each)),
  ];
}

/** Those that concern the given fields. `onField` gets the declared fields that do. */
export function conversionsIn(
  root: unknown,
  fields: readonly (readonly string[])[],
  onField: (path: string[]) => void,
): Conversion[] {
  const found: Conversion[] = [];
  const seen = new Map<unknown, Set<string>>();
  const visit = (schema: unknown, path: string[], isInCollection: boolean, outer: unknown[]): void => {
    if (Object(schema) !== schema || outer.includes(schema) || outer.length > depthMax) return;
    // A transformation can move any field below it to any other.
    const isMoved = found.some((each) => typeof each.how === 'function' && overlap(each.path, path));
    const paths = seen.get(schema) ?? new Set();
    if (paths.has(path.join()) || !(isMoved || fields.some((field) => overlap(field, path)))) return;
    seen.set(schema, paths.add(path.join()));
    const [parts, around] = [partsOf(schema as Parts), [...outer, schema]];
    found.push(...conversionsOf(parts).map((how) => ({ path, how, owner: schema })));
    const lazy = parts['getter'] as (() => unknown) | undefined;
    const inner = [...wrappers.flatMap((name) => parts[name]), lazy?.length === 0 ? lazy() : undefined];
    for (const each of inner.reverse()) visit(each, path, isInCollection, around);
    for (const each of collections.flatMap((name) => parts[name])) visit(each, path, true, around);
    for (const [name, each] of fieldsOf(parts)) {
      const place = isInCollection ? path : [...path, name];
      if (fields.some((field) => overlap(field, place))) onField([...path, name]);
      visit(each, place, isInCollection, around);
    }
  };
  visit(root, [], false, []);
  return found;
}

const overlap = (a: readonly string[], b: readonly string[]): boolean => a.every((name, i) => name === (b[i] ?? name));
