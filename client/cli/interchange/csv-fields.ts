/** Finds the field of a schema that each CSV heading names: in any letter case, and with dots for a nested field. */
import { shapeAt, type Shape } from '../../formats/declared-fields.ts';
import { pathOf, type Validator } from '../../keys/schema.ts';
import { folded } from './csv-table.ts';
import { InvalidRecord } from './entry.ts';

type Path = readonly string[];

/** Empty if the schema has no such field. An exact name wins over one that differs in case. */
function pathsNamed(shape: Shape, heading: string): Path[] {
  const names = [...new Set(shape.flatMap(({ fields = {} }) => Object.keys(fields)))];
  const matching = (name: string): string[] =>
    names.includes(name) ? [name] : names.filter((each) => folded(each) === folded(name));
  const whole = matching(heading);
  const dot = heading.indexOf('.');
  if (whole.length > 0 || dot < 0) return whole.map((name) => [name]);
  return matching(heading.slice(0, dot)).flatMap((name) =>
    pathsNamed(shapeAt(shape, name), heading.slice(dot + 1)).map((rest) => [name, ...rest]),
  );
}

/** Whether `path` is that field or lies inside it. */
export const isWithin = (path: readonly unknown[], field: readonly unknown[]): boolean =>
  field.every((step, i) => step === path[i]);

/** A heading that names no field stays as it is. @throws InvalidRecord if a heading is ambiguous. */
export function pathsOfHeadings(validator: Validator, headings: readonly string[]): Path[] {
  const { shape } = validator.declared;
  const isTaken = ([name = '']: Path, heading: string): boolean => name !== heading && headings.includes(name);
  const named = headings.map((heading) => pathsNamed(shape, heading).filter((path) => !isTaken(path, heading)));
  // A loose schema stores a heading as it is written. That is a valid use, unless a required field is then missing.
  const required = (validator.tryValidate({})?.issues ?? []).map((issue) => pathOf(issue)[0]);
  const isNeeded = named.flat().some(([name = '']) => required.includes(name) && !headings.includes(name));
  if (!isNeeded && shape.some(({ isLoose, each }) => isLoose ?? each)) return headings.map((heading) => [heading]);

  const paths = headings.map((heading, i) => named[i]?.[0] ?? [heading]);
  for (const [i, path] of paths.entries()) {
    const fields = named[i]?.map((each) => JSON.stringify(each.join('.'))) ?? [];
    if (fields.length > 1)
      throw new InvalidRecord(`the heading "${headings[i]}" may mean the field ${fields.join(' or ')}. Rename it`);
    const rival = headings.find((_, j) => j !== i && isWithin(paths[j] ?? [], path));
    if (rival !== undefined)
      throw new InvalidRecord(
        `the headings "${headings[i]}" and "${rival}" both name the field ${fields[0]}. Rename one`,
      );
  }
  return paths;
}
