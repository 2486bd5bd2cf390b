/** `dtp delete --prefix`: deletes a range in several transactions. */
import { DtpError, type Database, type Key, type Selector } from '../../index.ts';
import { spacePrefixOf } from '../../formats/space-record.ts';
import { decodeKey, type EncodedKey } from '../../keys/keys.ts';
import { select } from '../../ranges/selector.ts';
import { firstKeys } from '../../ranges/skip-scan.ts';
import { routerOf } from '../../router-of.ts';
import { featureRange, isFeatureKey } from '../../wire/placement/feature-range.ts';
import type { Definitions } from '../../definitions.ts';
import { withDatabase, type ConnectionOptions } from '../connection.ts';
import { rangeIn, type DefinitionsOptions } from '../definitions.ts';
import { InputError } from '../exit-codes.ts';
import { BypassedIndexes } from './bypassed-indexes.ts';
import { parseKey } from './keys.ts';
import { hintAtOthers } from './prefix-hints.ts';
import type { Range, RangeOptions } from './ranges.ts';
import { machineReadable, type Terminal } from '../output/terminal.ts';
import { causeOf } from '../../partial-work.ts';
import { checkTenantOptions } from './tenants.ts';

export interface DeleteOptions extends ConnectionOptions, DefinitionsOptions, RangeOptions {
  readonly dryRun?: boolean;
  readonly everything?: boolean;
}

const keysText = (count: number): string => `${count.toLocaleString('en-US')} ${count === 1 ? 'key' : 'keys'}`;

/** It reads a few thousand keys at most, and each plain string counts as a space. */
async function firstKeysOfSpaces(db: Database, selector: Selector): Promise<Key[]> {
  const { from: start, to: end } = select(selector, 1).range;
  const endOfGroup = (key: EncodedKey): EncodedKey =>
    isFeatureKey(key) ? featureRange.to : `${spacePrefixOf(key)}\xff`;
  const { keys } = await firstKeys(routerOf(db), { prefixes: ['\x02', '\x05\x02'], start, end, endOfGroup });
  return keys.map(decodeKey);
}

export async function deleteRange(
  range: Range,
  definitions: Definitions | undefined,
  options: DeleteOptions,
  terminal: Terminal,
): Promise<void> {
  const { dryRun = false, everything = false, json = false, prefix, startsWith, start } = options;
  // An unset shell variable gives an empty bound.
  const isUnbounded = [prefix, startsWith, start].some((word) => word !== undefined && parseKey(word).length === 0);
  if (isUnbounded && !dryRun && !everything) {
    throw new InputError(
      'a range with an empty prefix or start may contain every key; to confirm, add --everything',
      'usage',
    );
  }
  await withDatabase(options, async (db) => {
    await checkTenantOptions(db, options, definitions);
    const bounds = Object.values<Key>(range).map((key) => (typeof key === 'string' ? [key] : key));
    await definitions?.addTables(db, bounds);
    const selector = rangeIn(definitions, range);
    if (!dryRun) {
      const isInOneSpace =
        definitions !== undefined || (prefix !== undefined && !isUnbounded) || options.space !== undefined;
      const keys = isInOneSpace || options.tenant !== undefined ? bounds : await firstKeysOfSpaces(db, selector);
      await new BypassedIndexes(keys, definitions).refuseUnknownIndexes(db, json, terminal);
    }
    let deleted = 0;
    const onProgress = (count: number): void => {
      deleted = count;
      if (!json) terminal.passing(`${keysText(count)} deleted`);
    };
    const count = await db.deleteAll(selector, { dryRun, everything, onProgress }).catch((error: unknown) => {
      if (error instanceof DtpError && error.details['argument'] === 'selector')
        throw new InputError(error.message.replace('{ everything: true }', '--everything'), 'usage');
      if (!(error instanceof DtpError) || error.details['partial'] !== true) throw error;
      // The exit code of the failed transaction would imply that nothing was deleted.
      const message = `${keysText(deleted)} deleted, then a transaction failed; run the command again. Cause: ${causeOf(error)}`;
      throw new InputError(message, 'unknown');
    });
    if (json) terminal.out(machineReadable({ count, deleted: !dryRun }));
    else terminal.out(`${keysText(count)} ${dryRun ? 'would be deleted' : 'deleted'}`);
    await hintAtOthers(db, options, count === 0, terminal);
  });
}
