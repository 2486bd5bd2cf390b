/** A version number means one function only within a database. So rows travel with the names of the functions that converted them. */
import { noContents, noteContents, type Backup } from '../../backup/backup.ts';
import type { Row } from '../../backup/rows.ts';
import {
  decodeSpaceRecord,
  noSpaceRecord,
  spaceIdOf,
  type SpaceId,
  type SpaceRecord,
} from '../../formats/space-record.ts';
import type { Database, Key } from '../../index.ts';
import { decodeKey } from '../../keys/keys.ts';
import { spaceNameOf, spaceOf, tenantSpaceNameOf } from '../../keys/space.ts';
import type { Definitions } from '../../layers/definitions.ts';
import { recordForTools } from '../../layers/versions/newest-version.ts';
import { routerOf } from '../../router-of.ts';
import { functionNamed, isOther, isSameName, nameOf, openFunctions } from '../../schemas/functions/recorded.ts';
import { changeRecord } from '../../schemas/records.ts';
import { featureRange } from '../../wire/placement/feature-range.ts';
import { isTupleKey } from '../../wire/placement/tuple-keys.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import { InputError } from '../exit-codes.ts';
import type { Entry } from './entry.ts';

/** The names of the recorded functions, and of those of the definition that agree with the record. */
function namesIn(record: SpaceRecord, name: string, definitions?: Definitions): string[] {
  const space = definitions?.spaces.get(name);
  const others = space === undefined ? [] : openFunctions(space, record).filter(isOther);
  const own = space?.versioning?.conversions.filter(({ version }) => !others.some((each) => each.version === version));
  return [...new Set([...(record.functions ?? []).map((each) => each.name), ...(own ?? []).map(nameOf)])];
}

const versionOf = (name: string): number => functionNamed(name).version;
const upTo = (last: number, names: readonly string[]): string =>
  names.filter((name) => versionOf(name) <= last).join(' ');

/** Adds the names to the entries of an export. */
export function namingFunctions(db: Database, definitions?: Definitions): (entries: Entry[]) => Promise<Entry[]> {
  const spaces = new Map<string, { isTenant: boolean; names: string[] }>();
  const load = async (name = ''): Promise<{ isTenant: boolean; names: string[] }> => {
    if (!spaces.has(name)) {
      const record = (await recordForTools(routerOf(db), name)) ?? noSpaceRecord;
      spaces.set(name, { isTenant: record.isTenant === true, names: namesIn(record, name, definitions) });
    }
    return spaces.get(name)!;
  };
  return async (entries) => {
    for (const [i, entry] of entries.entries()) {
      if (entry.oldestReader === undefined) continue;
      const outer = await load(spaceNameOf(entry.key));
      const { names } = outer.isTenant ? await load(tenantSpaceNameOf(entry.key)) : outer;
      const functions = upTo(entry.oldestReader, names);
      if (functions !== '') entries[i] = { ...entry, functions };
    }
    return entries;
  };
}

/** The functions that the rows of a file or a backup have been through. */
export class IncomingFunctions {
  readonly #definitions: Definitions | undefined;
  /** By space: the lists of names. The names of one version in one list are confirmed to be the same. */
  readonly #lists = new Map<string, Set<string>>();
  /** By space: the last function of any row of the backup. */
  readonly #lastFunctions = new Map<string, number>();
  #unnamed: string | undefined;

  constructor(definitions: Definitions | undefined) {
    this.#definitions = definitions;
  }

  get warnings(): string[] {
    if (this.#unnamed === undefined) return [];
    return [
      `Converted rows of the space ${JSON.stringify(this.#unnamed)} do not name their migration functions, as those of dtp export do. ` +
        'They are right only if their database had the same functions as this one.',
    ];
  }

  /** The records that the spaces need in an empty database. */
  get newRecords(): Map<SpaceId, SpaceRecord> {
    return new Map(
      [...this.#lists.keys()].map((name) => [spaceIdOf(name), this.#merged(name, noSpaceRecord) ?? noSpaceRecord]),
    );
  }

  addEntry({ key, oldestReader = 1, functions = '' }: Entry): void {
    const space = oldestReader > 1 ? this.#spaceOf(key) : undefined;
    if (space !== undefined) this.#add(space, functions);
  }

  /** Call `addRecordsOf` after the last rows. */
  addRows(rows: readonly Row[]): void {
    for (const { key, value } of rows) {
      const { oldestReader } = schemaVersionOf(value);
      const space = oldestReader > 1 && isTupleKey(key) ? this.#spaceOf(decodeKey(key)) : undefined;
      if (space !== undefined)
        this.#lastFunctions.set(space, Math.max(oldestReader, this.#lastFunctions.get(space) ?? 1));
    }
  }

  async addRecordsOf(backup: Backup): Promise<void> {
    if (this.#lastFunctions.size === 0) return;
    const contents = noContents();
    // In format 2, another range would displace the one that is sorted already.
    for await (const rows of backup.manifest.format === 1 ? backup.rows(featureRange) : backup.storedRows())
      noteContents(contents, rows);
    for (const [space, last] of this.#lastFunctions)
      this.#add(
        space,
        upTo(last, namesIn(decodeSpaceRecord(contents.spaceRecords.get(spaceIdOf(space)) ?? null), space)),
      );
  }

  /** Rejects if the database or the definitions have other functions. Otherwise it records those that no definition will. */
  async admit(db: Database, isDryRun: boolean): Promise<void> {
    const unrecorded: string[] = [];
    for (const name of this.#lists.keys()) {
      const record = await recordForTools(routerOf(db), name);
      if (record && this.#merged(name, record) && record.version === 0 && record.isTenant !== true)
        unrecorded.push(name);
    }
    for (const name of isDryRun ? [] : unrecorded)
      await changeRecord(routerOf(db), name, (now) => this.#merged(name, now), { onlyNewFunctions: true });
  }

  #spaceOf(key: Key): string | undefined {
    return spaceOf(this.#definitions?.typed(key) ?? key)?.name ?? spaceNameOf(key);
  }

  #add(space: string, list: string): void {
    if (list === '') this.#unnamed ??= space;
    else this.#lists.set(space, (this.#lists.get(space) ?? new Set<string>()).add(list));
  }

  /** Undefined if the record needs no change. */
  #merged(space: string, record: SpaceRecord): SpaceRecord | undefined {
    const [known, added] = [namesIn(record, space, this.#definitions), [] as string[]];
    for (const list of this.#lists.get(space) ?? []) {
      const names = list.split(' ');
      for (const version of new Set(names.map(versionOf))) {
        const isOfVersion = (name: string): boolean => versionOf(name) === version;
        const [theirs, ours] = [names.filter(isOfVersion), [...known, ...added].filter(isOfVersion)];
        if (ours.length === 0) added.push(...theirs);
        else if (!theirs.some((name) => ours.some((each) => isSameName(name, each))))
          throw new InputError(
            `rows of the space ${JSON.stringify(space)} were converted by a function for version ${version} that may differ from the one ` +
              'that is used here; nothing was written. If the rows are right for both functions, first run ' +
              `dtp migrate --definitions MODULE --accept-function ${theirs[0]}`,
            'refused',
          );
      }
    }
    if (added.length === 0 || this.#definitions?.spaces.has(space) === true) return undefined;
    return { ...record, functions: [...(record.functions ?? []), ...added.map(functionNamed)] };
  }
}
