/** `--by`: the lookup that `dtp list` and `dtp count` read in place of a range of keys. */
import { Option, type Command } from 'commander';
import { DtpError, space, tenant } from '../../index.ts';
import type { Database, IndexLookup, IndexPart, Lookup, ReadTimestamp, Selector } from '../../index.ts';
import type { Definitions } from '../../definitions.ts';
import { optionsInForce, recordForTools } from '../../data/schemas/newest-version.ts';
import type { PlainPart } from '../../keys/key-parts.ts';
import { routerOf } from '../../router-of.ts';
import { notDefined } from '../definitions.ts';
import { InputError } from '../exit-codes.ts';
import { parseKey } from './keys.ts';
import type { RangeOptions } from './ranges.ts';
import { checkTenantOptions } from './tenants.ts';
import { dateOf } from './times.ts';
import { formatTypedJson } from './typed-json.ts';

export interface LookupOptions extends RangeOptions {
  readonly by?: string;
  readonly equals?: string;
  readonly at?: ReadTimestamp;
  readonly stale?: number;
}

export interface Selected {
  readonly selector: Selector;
  readonly at: ReadTimestamp | undefined;
}

interface Searchable {
  readonly by: Readonly<Record<string, IndexLookup<unknown>>>;
  in?(...id: unknown[]): Searchable;
}

/** The dashboard shows the errors of `lookupOf` too, so only `lookupFailure` names a flag. */
class DefinitionNeeded extends InputError {}

export function withLookupOptions(command: Command): Command {
  const help = 'look up rows in this index of --space; --start and --end then limit its values';
  return command
    .addOption(new Option('--by <index>', help).conflicts(['prefix', 'startsWith']))
    .option('--equals <value>', 'with --by: the value as a word, or its first parts as a JSON tuple');
}

/** `word` is a prefix given as an argument. */
export async function lookupOf(
  db: Database,
  options: LookupOptions,
  word: string | undefined,
  definitions: Definitions | undefined,
): Promise<Selected> {
  const { by, space: given, tenant: selected } = options;
  if (by === undefined || given === undefined || word !== undefined)
    throw new InputError('a lookup needs --space NAME and --by INDEX, and takes no prefix', 'usage');
  if (selected !== undefined) await checkTenantOptions(db, options, definitions);
  const [tenants, ...id] = selected?.[0] ?? [];
  const name = tenants === undefined || given.startsWith(`${tenants}/`) ? given : `${tenants}/${given}`;
  const defined = definitions?.space(name) as Searchable | undefined;
  if (definitions !== undefined && defined === undefined) throw notDefined(`The name ${name}`, definitions);
  const whole = defined ?? (await storedSpace(db, name, by));
  if (!Object.hasOwn(whole.by, by)) throw noSuchIndex(name, by, Object.keys(whole.by));
  const index = (id.length > 0 ? whole.in?.(...id) : whole)?.by[by];
  if (index === undefined) throw new InputError(`${name} is not a space in tenants; leave out the tenant`, 'usage');
  return withTypeOfIndex(db, index, options).catch((error: unknown) => {
    if (!(error instanceof DtpError) || error.details['argument'] !== 'selector') throw error;
    throw new InputError(`the index ${by} of ${name} is not global; choose a tenant`, 'usage');
  });
}

/** A definition from the record has no migration functions, so the client's advice to change it does not apply. */
export function lookupFailure(error: unknown, definitions: Definitions | undefined): never {
  const isOutdated = definitions === undefined && error instanceof DtpError && error.code === 'space-outdated';
  if (!isOutdated && !(error instanceof DefinitionNeeded)) throw error;
  const problem = isOutdated ? 'the lookup has met a row of a schema version that is not in force' : error.message;
  throw new InputError(`${problem}. Add --definitions with a module that exports the space.`, 'refused');
}

function noSuchIndex(name: string, index: string, names: readonly string[]): InputError {
  return new InputError(`the space ${name} has no index ${index}; it has ${names.join(', ') || 'none'}`);
}

/** The space with one declared index, as the record of its version in force describes it. */
async function storedSpace(db: Database, name: string, indexName: string): Promise<Searchable> {
  const record = await recordForTools(routerOf(db), name);
  if (record === undefined || record.version === 0)
    throw new DefinitionNeeded(`no space named ${name} has a version in force, so its indexes are not stored`);
  const names = record.indexes.map((each) => each.name);
  const index = record.indexes[names.indexOf(indexName)];
  if (index === undefined) throw noSuchIndex(name, indexName, names);
  if (index.fields === undefined)
    throw new DefinitionNeeded(`the index ${indexName} of ${name} is a function, which only your code has`);
  // Until a row is rewritten, only the application's functions and defaults give it the values of its entries.
  if (record.migration !== null)
    throw new DefinitionNeeded(`no migration has finished checking the rows of ${name}, so a lookup could miss rows`);
  const options = optionsInForce(record, index);
  if (record.isOfTenant !== true) return space(name, options);
  const slash = name.indexOf('/');
  const global = index.global === true ? [indexName] : [];
  return tenant(name.slice(0, slash)).space(name.slice(slash + 1), { ...options, global }) as Searchable;
}

/** A word such as 80331 does not show its type. JSON does. */
export function readingsOf(word: string): PlainPart[][] {
  const parsed = parseKey(word);
  if (parsed !== word) return [[parsed].flat() as PlainPart[]];
  const readings: PlainPart[] = [word];
  const isInteger = /^-?(0|[1-9]\d*)$/.test(word);
  if (isInteger ? Number.isSafeInteger(Number(word)) : /^-?\d+\.\d+$/.test(word)) readings.push(Number(word));
  if (/^-?(0|[1-9]\d*)n?$/.test(word)) readings.push(BigInt(word.replace('n', '')));
  if (word === 'true' || word === 'false') readings.push(word === 'true');
  return readings.map((part) => [part]);
}

/** Unlike a key, an index can have dates. */
function valuesOf(word: string): IndexPart[][] {
  const date = /^\d{4}-\d\d-\d\d($|[T ]\d)/.test(word) ? dateOf('the value of a lookup', word) : undefined;
  return date === undefined ? readingsOf(word) : [[word], [date]];
}

/** Chooses the reading of the words with which the lookup finds rows. */
async function withTypeOfIndex(db: Database, index: IndexLookup<unknown>, options: LookupOptions): Promise<Selected> {
  const { equals, start, end, stale: staleMs } = options;
  const boundsOf = (word: string | undefined): (IndexPart | undefined)[] =>
    word === undefined ? [undefined] : valuesOf(word).map(onlyPart);
  const allBounds = boundsOf(start)
    .flatMap((lower) => boundsOf(end).map((upper) => ({ start: lower, end: upper })))
    .filter((bounds) => start === undefined || end === undefined || typeof bounds.start === typeof bounds.end);
  if (allBounds.length === 0) throw new InputError('start and end must have the same type', 'usage');
  const candidates = (equals === undefined ? [[]] : valuesOf(equals)).flatMap((parts) =>
    allBounds.map((bounds) => {
      const unbounded = (): Lookup => (parts.length === 0 ? index.range() : index.equals(...parts));
      const lookup = (start ?? end) === undefined ? unbounded() : index.range(...parts, bounds);
      return { lookup, text: formatTypedJson([...parts, bounds.start ?? bounds.end ?? []].flat()) };
    }),
  );
  const { lookup: first } = candidates[0] as { lookup: Lookup };
  if (candidates.length === 1) return { selector: first, at: options.at };
  // All candidates are read at one timestamp.
  const whole = db.list(index.range(), { at: options.at, staleMs, limit: 1 });
  await whole.toArray();
  const at = staleMs === undefined ? whole.at : undefined;
  const found = [];
  for (const each of candidates)
    if ((await db.list(each.lookup, { at, staleMs, limit: 1 }).toArray()).length > 0) found.push(each);
  if (found[0] === undefined) return { selector: first, at };
  if (found.length === 1) return { selector: found[0].lookup, at: options.at };
  const choices = found.map(({ text }) => `'${text}'`).join(' or ');
  throw new InputError(`the index has such values in several types; write the value as JSON: ${choices}`, 'usage');
}

function onlyPart([part, ...rest]: IndexPart[]): IndexPart {
  if (part !== undefined && rest.length === 0) return part;
  throw new InputError('start and end take one value each; give the parts before it in equals', 'usage');
}
