/** `dtp set`: writes values, all of them or none. */
import type { Command } from 'commander';
import type { Database, Expiry, Key } from '../../index.ts';
import type { Definitions } from '../../definitions.ts';
import { withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { keyIn, definitionsOf, withDefinitionsOption, type DefinitionsOptions } from '../definitions.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { BypassedIndexes } from './bypassed-indexes.ts';
import { formatKey, parseKey } from './keys.ts';
import { machineReadable } from '../output/terminal.ts';
import type { Terminal } from '../output/terminal.ts';
import { parseExpiry } from './times.ts';
import { NotJson, parseTypedJson, TypedJsonError } from './typed-json.ts';
import { warnOfOtherType, withDateAdvice } from './typed-values.ts';
import { readValue, standardInput } from './value-file.ts';

interface SetOptions extends ConnectionOptions, DefinitionsOptions {
  readonly string?: boolean;
  readonly expire?: Expiry;
  readonly bytes?: boolean;
  readonly file?: readonly string[];
}

interface Write {
  readonly key: Key;
  readonly value: unknown;
  /** Where the value is from and as what, in words, if not from the command line. */
  readonly source?: string;
}

const help = `
Examples:
  dtp set --string greeting hello
  dtp set '["account","alice"]' '{"balance":{"$bigint":"100"},"opened":{"$date":"2025-01-31"}}'
  dtp set '["user",7]' '{"name":"Ann"}' --definitions app.mjs
  dtp set a 1 b 2                     both or none
  dtp set token 1 --expire 30m        expires after half an hour
  dtp set order --file order.json     the JSON in a file
  dtp set photo --file cat.png        its bytes
  curl ... | dtp set page --string --file -
  dtp set a b --file a.json --file b.json

A file is read as JSON, or as bytes if it contains a zero byte, as images and archives do. --string and --bytes override
this. dtp get KEY --file FILE writes the value back to a file. A JSON number is a double: write 3.10 as "3.10" to keep it as text.

Other types: {"$bigint":"100"} {"$date":"2025-01-31T12:00:00Z"} {"$bytes":"aGVsbG8="} {"$undefined":true}
  {"$map":[["key",1]]} {"$set":[1,2]} {"$number":"NaN"}, and {"$object":{...}} for an object that looks like one of these`;

export function registerSet(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('set')
    .summary('write keys')
    .description('Write one or more keys in one transaction. Exit code 0 means that the write is durable on a quorum.')
    .argument('<key>', 'the key: a word or a JSON tuple')
    .argument('[value]', 'its value, as JSON')
    .argument('[more...]', 'more key and value pairs; with --file, more keys')
    .option('--file <file>', `read the value from a file, or from standard input (${standardInput}); once for each key`, collect)
    .option('--string', 'treat the values as text, not as JSON')
    .option('--bytes', 'treat the files as bytes')
    .option('--expire <when>', 'delete the keys after a duration, such as 30m, or at a time', parseExpiry)
    .addHelpText('after', help);
  withDefinitionsOption(command, 'validate the values and update the indexes, with the spaces that this module exports');
  withConnectionOptions(command).action(async (key: string, value: string | undefined, more: string[], options: SetOptions) => {
    const words = [key, ...(value === undefined ? [] : [value]), ...more];
    finish(await set(words, await definitionsOf(options), options, terminal));
  });
}

const collect = (file: string, before: readonly string[] = []): readonly string[] => [...before, file];

async function set(words: readonly string[], definitions: Definitions | undefined, options: SetOptions,
  terminal: Terminal): Promise<number> {
  if (options.string === true && options.bytes === true) throw new InputError('use either --string or --bytes', 'usage');
  const given = options.file === undefined ? writesOf(words, options) : await writesFrom(options.file, words, options);
  const writes = definitions === undefined ? given : given.map((write) => checked(write, definitions));
  const transaction = await withDatabase(options, async (db) => {
    const keys = writes.map(({ key }) => key);
    await definitions?.addTables(db, keys);
    const bypassed = new BypassedIndexes(keys, definitions);
    await bypassed.refuseUnknownIndexes(db, options.json, terminal);
    if (definitions === undefined) await Promise.all(writes.map((write) => warnOfOtherType(db, write, options.json, terminal)));
    const name = await writeAll(db, writes.map((write) => ({ ...write, key: keyIn(definitions, write.key) })), options);
    await bypassed.warnOfNewerRows(db, options.json, terminal);
    return name;
  });
  for (const { key, source = '' } of writes) {
    terminal.out(options.json === true ? machineReadable({ key, written: true, transaction }) : `${formatKey(key)} is written${source}`);
  }
  return exitCodes.done;
}

/** Resolves to the name of the transaction. */
async function writeAll(db: Database, writes: readonly Write[], { expire }: SetOptions): Promise<string | undefined> {
  const [first] = writes;
  if (writes.length === 1 && first !== undefined) return (await db.set(first.key, first.value, expire)).transaction;
  const tx = await db.transaction((current) => {
    for (const { key, value } of writes) current.set(key, value, expire);
    return current;
  });
  return tx.name;
}

/** A schema may drop the fields that it does not know. In a value that was typed by hand, such a field is a mistake. */
function checked(write: Write, definitions: Definitions): Write {
  const key = keyIn(definitions, write.key);
  let dropped: string | undefined;
  try {
    dropped = definitions.droppedField(key, write.value);
  } catch (error) {
    throw withDateAdvice(error, write.value);
  }
  if (dropped === undefined) return { ...write, key };
  throw new InputError(`the schema of ${formatKey(key)} would drop the field ${JSON.stringify(dropped)}; correct or remove it`);
}

function writesOf(words: readonly string[], { string: isText = false, bytes }: SetOptions): Write[] {
  if (bytes === true) throw new InputError('--bytes requires --file; on the command line, write bytes as {"$bytes":"aGVsbG8="}', 'usage');
  if (words.length % 2 !== 0) {
    throw new InputError(`a value is missing for the key ${words.at(-1)}; put it after the key, or read it from a file: dtp set KEY --file FILE`, 'usage');
  }
  const writes: Write[] = [];
  for (let i = 0; i < words.length; i += 2) {
    const [key = '', value = ''] = words.slice(i, i + 2);
    writes.push({ key: parseKey(key), value: valueOf(key, value, isText) });
  }
  return writes;
}

async function writesFrom(files: readonly string[], words: readonly string[], { string: isText, bytes }: SetOptions): Promise<Write[]> {
  if (files.length !== words.length) {
    const keys = words.join(', ');
    throw new InputError(`give one --file for each key, in the same order; keys: ${keys}; files: ${files.join(', ')}`, 'usage');
  }
  if (files.indexOf(standardInput) !== files.lastIndexOf(standardInput)) throw new InputError('--file - can be used only once: standard input is one value', 'usage');
  const keys = words.map(parseKey);
  const writes: Write[] = [];
  for (const [index, file] of files.entries()) {
    const { value, kind } = await readValue(file, isText === true ? 'text' : bytes === true ? 'bytes' : undefined);
    writes.push({ key: keys[index] as Key, value, source: `, as ${kind}${file === standardInput ? '' : ` from ${file}`}` });
  }
  return writes;
}

function valueOf(key: string, word: string, isText: boolean): unknown {
  if (isText) return word;
  try {
    return parseTypedJson(word);
  } catch (error) {
    if (!(error instanceof TypedJsonError)) throw error;
    throw new InputError(`the value of ${key}: ${error.message}${error instanceof NotJson ? `\n${wayOut(key, word)}` : ''}`);
  }
}

/** As every shell takes it; undefined if their ways differ. */
function quoted(word: string): string | undefined {
  return /^[\w.:/@-]+$/.test(word) ? word : /^[\w.:/@, -]+$/.test(word) ? `"${word}"` : undefined;
}

/** Most who meet this have typed text, or their shell has taken the quotes out of their JSON. */
function wayOut(key: string, word: string): string {
  if (/^'?[[{]/.test(word)) return 'If your shell has changed the quotes in it, write the JSON into a file: dtp set KEY --file FILE';
  return `To write it as text: dtp set --string ${quoted(key) ?? 'KEY'} ${quoted(word) ?? '"TEXT"'}`;
}
