/** Finds the field of a schema that each CSV heading names: regardless of case, spaces and punctuation, also a nested field. */
import { shapeAt, type Shape } from '../../formats/declared-fields.ts';
import { pathOf, type Validator } from '../../keys/schema.ts';
import { closestTo, lettersOf } from './csv-table.ts';
import { InvalidRecord } from './entry.ts';

type Path = readonly string[];

/** The fields whose names, with those of their parents, have exactly these letters. */
function pathsSpelled(shape: Shape, letters: string): Path[] {
  const names = [...new Set(shape.flatMap(({ fields = {} }) => Object.keys(fields)))];
  return names.flatMap((name) => {
    const own = lettersOf(name);
    if (own === letters) return [[name]];
    if (own === '' || !letters.startsWith(own)) return [];
    return pathsSpelled(shapeAt(shape, name), letters.slice(own.length)).map((rest) => [name, ...rest]);
  });
}

/** Empty if the schema has no such field. A name with a dot wins over a nested field that is spelled alike. */
function pathsNamed(shape: Shape, heading: string): Path[] {
  const paths = closestTo(heading, pathsSpelled(shape, lettersOf(heading)), (path) => path.join('.'));
  return paths.some(([name]) => name === heading) ? [[heading]] : paths;
}

/** Whether `path` is that field or lies inside it. */
export const isWithin = (path: readonly unknown[], field: readonly unknown[]): boolean =>
  field.every((step, i) => step === path[i]);

/** A heading that names no field stays as it is. @throws InvalidRecord if a heading is ambiguous. */
export function pathsOfHeadings(validator: Validator, headings: readonly string[]): Path[] {
  const { shape } = validator.declared;
  const given = new Set(headings);
  const isTaken = ([name = '']: Path, heading: string): boolean => name !== heading && given.has(name);
  const named = headings.map((heading) => pathsNamed(shape, heading).filter((path) => !isTaken(path, heading)));
  // A loose schema stores a heading as it is written. That is a valid use, unless a required field is then missing.
  const required = (validator.tryValidate({})?.issues ?? []).map((issue) => pathOf(issue)[0]);
  const isNeeded = named.flat().some(([name = '']) => required.includes(name) && !given.has(name));
  if (!isNeeded && shape.some(({ isLoose, each }) => isLoose ?? each)) return headings.map((heading) => [heading]);

  const paths = headings.map((heading, i) => named[i]?.[0] ?? [heading]);
  for (const [i, path] of paths.entries()) {
    const fields = named[i]?.map((each) => JSON.stringify(each.join('.'))) ?? [];
    if (fields.length === 0) continue;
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
