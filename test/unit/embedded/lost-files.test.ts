/** Files of a database are deleted or replaced, while it is open or between two runs. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { RealDisk } from '../../../node/runtime/real-disk.ts';
import { InventoriedTable } from '../../../node/store/inventory.ts';
import { journalPut } from '../../../node/store/meta.ts';
import { failureOf, newPath, opened } from './helpers.ts';

const remove = (file) => fs.rmSync(file, { recursive: true });
const logsOf = (directory) =>
  fs
    .readdirSync(`${directory}/n1/journal`)
    .sort()
    .map((name) => `${directory}/n1/journal/${name}`);
const reasonOf = async (promise) => (await failureOf(promise)).details?.reason;

/** What a program leaves that ends without `close`. */
function copyOf(directory) {
  const copy = newPath();
  fs.cpSync(directory, copy, { recursive: true, filter: (file) => !file.endsWith('socket') });
  return copy;
}

describe('while the database is open', () => {
  const replace = (file) => {
    fs.renameSync(file, `${file}.old`);
    fs.cpSync(`${file}.old`, file, { recursive: true, filter: (each) => !each.endsWith('socket') });
  };

  it.each([
    ['the directory is deleted', '', remove],
    ['the directory is replaced', '', replace],
    ['the table is deleted', 'n1/data/data.mdb', remove],
    ['the table is replaced', 'n1/data/data.mdb', replace],
  ])('%s: the very next write is not acknowledged', async (_what, below, change) => {
    const directory = newPath();
    const db = await opened(directory);
    await db.set('key', 1);
    change(path.join(directory, below));
    await expect(db.set('key', 2, { timeoutMs: 300 })).rejects.toThrow();
    expect(await reasonOf(db.get('key'))).toBe('replaced');
  });

  it.each([
    ['table is replaced', 'data.mdb', replace],
    ['keyring is deleted', 'keyring.json', remove],
  ])('an encrypted %s: the very next write is not acknowledged', async (_what, name, change) => {
    const directory = newPath();
    const db = await opened(directory, { encryption: { key: { value: randomBytes(32) } } });
    await db.reencrypt();
    await db.set('key', 1);
    change(path.join(directory, 'n1/data', name));
    await expect(db.set('key', 2, { timeoutMs: 300 })).rejects.toThrow();
    expect(await reasonOf(db.get('key'))).toBe('replaced');
  });

  it.each([
    ['replaced', (file: string) => replace(file)],
    ['in a replaced folder', (file: string) => replace(path.dirname(file))],
    ['deleted', remove],
  ])('a write to a journal file that is %s fails', async (_what, change) => {
    const directory = newPath();
    const log = new RealDisk(directory).openLog('log', 512);
    const write = (): Promise<unknown> => new Promise((done) => log.write(0, [Buffer.of(1)], done));
    expect(await write()).toBeUndefined();
    change(path.join(directory, 'journal', 'log'));
    expect(String(await write())).toContain('deleted or replaced');
    log.close();
  });

  it('the journal is deleted: it goes on in a new file, and nothing is lost', async () => {
    const directory = newPath();
    const db = await opened(directory);
    await db.set('before', 1);
    logsOf(directory).forEach(remove);
    await db.set('after', 2);
    await db.close();
    expect(await (await opened(directory)).getMany(['before', 'after'])).toEqual([1, 2]);
  });
});

describe('before a checkpoint', () => {
  async function abandoned(directory = newPath()) {
    await (await opened(directory)).set('key', 1);
    return copyOf(directory);
  }

  it.each([
    ['no journal', (directory) => logsOf(directory).forEach(remove)],
    ['a journal that was truncated', (directory) => logsOf(directory).forEach((file) => fs.truncateSync(file))],
    ['no table', (directory) => remove(`${directory}/n1/data/data.mdb`)],
    ['neither', (directory) => ['data', 'journal'].forEach((name) => remove(`${directory}/n1/${name}`))],
  ])('a directory with %s is damaged, also at the second attempt', async (_what, change) => {
    const directory = await abandoned();
    change(directory);
    expect([await reasonOf(opened(directory)), await reasonOf(opened(directory))]).toEqual(['damaged', 'damaged']);
  });

  it('a directory without the journal of its last run is damaged', async () => {
    const directory = await abandoned(await abandoned());
    remove(logsOf(directory).at(-1));
    expect(await reasonOf(opened(directory))).toBe('damaged');
  });

  it('a directory of 0.3.0, whose table has no position of the journal, is damaged without its journal', async () => {
    const directory = await abandoned();
    const table = new InventoriedTable(new RealDisk(`${directory}/n1`).openTable());
    table.check();
    await new Promise((done) =>
      table.write([journalPut({ first: 1, sequence: 1, offset: 0 })], () => table.close(done)),
    );
    expect(await (await opened(copyOf(directory))).get('key')).toBe(1);
    logsOf(directory).forEach(remove);
    expect(await reasonOf(opened(directory))).toBe('damaged');
  });

  it('an ordinary node makes no new table in the place of a lost one', async () => {
    const directory = newPath();
    await new Promise((done) => new RealDisk(directory).openTable().close(done));
    remove(`${directory}/data/data.mdb`);
    expect(() => new RealDisk(directory).openTable()).toThrow('data.mdb is missing or empty');
  });
});
