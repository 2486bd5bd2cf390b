/** `dtp delete`: removes keys, all of them or none. */
import type { Command } from 'commander';
import { withConnectionOptions, withDatabase } from '../connection.ts';
import { BypassedIndexes } from './bypassed-indexes.ts';
import { deleteRange, type DeleteOptions } from './delete-range.ts';
import { keyIn, definitionsOf, withDefinitionsOption } from '../definitions.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { formatKey, parseKey } from './keys.ts';
import { selectorOf, withRangeOptions } from './ranges.ts';
import { machineReadable } from '../output/terminal.ts';
import type { Terminal } from '../output/terminal.ts';

const help = `
Examples:
  dtp delete a b                      both or none
  dtp delete --prefix session --dry-run
  dtp delete --prefix '[["cart","bob"]]'
  dtp delete --space draft --definitions app.mjs

A range is deleted in several transactions. After an interruption, run the same command again.`;

export function registerDelete(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = withRangeOptions(program.command('delete'))
    .summary('remove keys')
    .description('Remove one or more keys in one transaction. An absent key is not an error. Exit code 0 means that the change is durable on a quorum.')
    .argument('[key...]', 'the keys to remove, each a word or a JSON tuple')
    .option('--dry-run', 'only count the keys of the range')
    .option('--everything', 'confirm a range that may contain every key, or keys of another type than its bounds')
    .addHelpText('after', help);
  withDefinitionsOption(command, 'update the indexes, with the spaces that this module exports');
  withConnectionOptions(command).action(async (words: string[], options: DeleteOptions) => {
    const definitions = await definitionsOf(options);
    const selector = selectorOf(options);
    if ((selector === undefined) === (words.length === 0)) throw new InputError('give either keys or a range, such as --prefix', 'usage');
    if (selector !== undefined) return deleteRange(selector, definitions, options, terminal);
    if (options.dryRun === true || options.everything === true) throw new InputError('--dry-run and --everything need a range', 'usage');
    const keys = words.map((word) => keyIn(definitions, parseKey(word)));
    const transaction = await withDatabase(options, async (db) => {
      await definitions?.addTables(db, keys);
      await new BypassedIndexes(keys, definitions).refuseUnknownIndexes(db, options.json, terminal);
      const [first] = keys;
      if (keys.length === 1 && first !== undefined) return (await db.delete(keyIn(definitions, first))).transaction;
      const tx = await db.transaction((current) => {
        for (const key of keys) current.delete(keyIn(definitions, key));
        return current;
      });
      return tx.name;
    });
    for (const key of keys) terminal.out(options.json === true ? machineReadable({ key, deleted: true, transaction }) : `${formatKey(key)} is deleted`);
    finish(exitCodes.done);
  });
}
