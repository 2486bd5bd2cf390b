/** Writes need the application's definitions to update indexes. A command finds the indexes that its `--definitions` lack, and refuses. */
import { DtpError, type Database, type Key } from '../../index.ts';
import { isBuiltWithoutVersion, peekStates } from '../../data/indexes/states.ts';
import { isGuardedTable, levelOfDefaultVersions } from '../../formats/space-record.ts';
import { featureOf } from '../../keys/feature-keys.ts';
import { isOfTable } from '../../keys/space.ts';
import { tenantSpaceNameOf, type Definitions } from '../../definitions.ts';
import {
  isNameOfTenants,
  newestVersionOf,
  recordForTools,
  requireWritable,
} from '../../data/schemas/newest-version.ts';
import { routerOf } from '../../router-of.ts';
import { InputError } from '../exit-codes.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import type { Terminal } from '../output/terminal.ts';

/** Each costs one request. Keys with more first parts than this are not organized in spaces. */
const spacesMax = 1_000;
/** A warning must not delay the command for long. */
const warnMs = 2_000;

/** Collects the spaces of the keys that a command changes. */
export class BypassedIndexes {
  readonly #spaces = new Set<string>();
  /** By first part: the spaces of the keys if that is the name of tenants. */
  readonly #inTenants = new Map<string, Set<string>>();
  readonly #definitions: Definitions | undefined;

  constructor(keys: readonly Key[] = [], definitions?: Definitions) {
    this.#definitions = definitions;
    for (const key of keys) this.add(key);
  }

  /** A plain string is skipped: each would count as a space of its own. */
  add(key: Key): void {
    const [name] = typeof key === 'string' ? [] : key.flat();
    if (typeof name !== 'string' || featureOf(key) !== undefined || this.#spaces.size >= spacesMax) return;
    this.#spaces.add(name);
    const spaces = this.#inTenants.get(name) ?? new Set<string>();
    // One more than are defined is enough for a refusal.
    if (spaces.size <= (this.#definitions?.tenants.get(name)?.size ?? 0))
      this.#inTenants.set(name, spaces.add(tenantSpaceNameOf(key) ?? name));
  }

  /** Nodes would refuse these writes too, but only after those to other spaces. */
  async refuseVersionsInForce(router: ReturnType<typeof routerOf>): Promise<void> {
    const check = async (space: string): Promise<void> => {
      const record = await recordForTools(router, space);
      if (record?.isTenant === true || this.#definitions?.tenants.has(space) === true)
        for (const inTenants of this.#inTenants.get(space) ?? []) await check(this.#requireExported(inTenants));
      if (record === undefined) return;
      const definition = this.#definitions?.spaces.get(space);
      if (isGuardedTable(record) && !isOfTable(definition))
        throw this.#refusal(
          `the space ${JSON.stringify(space)} is a table with indexes or a time to live, which only tableSpace maintains`,
        );
      if (record.version === 0) return;
      if (definition?.versioning !== undefined) return requireWritable(definition, record);
      throw this.#refusal(`the space ${JSON.stringify(space)} has schema version ${record.version}`);
    };
    await Promise.all([...this.#spaces].map(check));
  }

  #requireExported(space: string): string {
    if (this.#definitions?.spaces.has(space) === true) return space;
    throw this.#refusal(`the space ${JSON.stringify(space)} is in tenants`);
  }

  /** For values without a schema version. Nodes take them until a version is in force. Never rejects. */
  async warnOfNewerRows(db: Database, isJson: boolean | undefined, terminal: Terminal): Promise<void> {
    const check = async (space: string): Promise<void> => {
      const newest = await newestVersionOf(routerOf(db), space);
      if (newest <= 1) return;
      const warning =
        `The space ${JSON.stringify(space)} has rows of schema version ${newest}, but without --definitions a value gets version 1. ` +
        'The application applies all its migration functions to it.';
      terminal.note(isJson === true ? JSON.stringify({ warning }) : escapeControls(warning));
    };
    await Promise.allSettled([...this.#spaces].filter((space) => !this.#definitions?.spaces.has(space)).map(check));
  }

  /**
   * Call it before the first write. Nodes protect an index only after its application or a gateway has written at feature level 7.
   * Below that level, commands may still bypass it.
   */
  async refuseUnknownIndexes(db: Database, isJson: boolean | undefined, terminal: Terminal): Promise<void> {
    const router = routerOf(db);
    const check = async (space: string): Promise<void> => {
      // The states of a name of tenants would be in a replica group that the command does not need.
      if (router.level >= levelOfDefaultVersions && (await isNameOfTenants(router, space, { ifForbidden: false })))
        return;
      const states = await peekStates(router, space, {
        timeoutMs: router.level < levelOfDefaultVersions ? warnMs : undefined,
      });
      const known = this.#definitions?.spaces.get(space)?.indexes.map(({ name }) => name) ?? [];
      // Any other state belongs to a version in force, and nodes refuse a write that would bypass its index.
      const names = [...states].flatMap(([name, state]) =>
        isBuiltWithoutVersion(state) && !known.includes(name) ? name : [],
      );
      if (names.length === 0) return;
      const problem =
        `space ${JSON.stringify(space)} has indexes (${names.join(', ')}), ` +
        'which this command does not update without their --definitions';
      if (router.level >= levelOfDefaultVersions) throw this.#refusal(`the ${problem}`);
      const warning =
        `The ${problem}. Until you run dtp reindex or the application calls db.reindex for that space, ` +
        'they can miss rows and keep deleted values.';
      terminal.note(isJson === true ? JSON.stringify({ warning }) : escapeControls(warning));
    };
    const onFailure = (error: unknown): void => {
      // A user who may not ask for the states may not write the space either, and a name that is too long has none.
      const isMoot = error instanceof DtpError && ['not-allowed', 'key-too-large'].includes(error.code);
      if (router.level >= levelOfDefaultVersions && !isMoot) throw error;
    };
    const spaces = [...this.#spaces].filter((space) => !this.#definitions?.tenants.has(space));
    await Promise.all(spaces.map((space) => check(space).catch(onFailure)));
  }

  #refusal(problem: string): InputError {
    const advice = this.#definitions === undefined ? 'Add --definitions MODULE.' : 'Export its current definition.';
    return new InputError(`${problem}; nothing was written. ${advice}`, 'refused');
  }
}
