/** Counts the real page faults of the event loop, on a table that is evicted from the page cache before each reader. */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { open } from '../../../client/index.ts';

const rows = 6_000;
const text = randomBytes(450).toString('base64');
const large = randomBytes(500_000);
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const faults = (): number => Number(readFileSync('/proc/thread-self/stat', 'latin1').split(') ')[1].split(' ')[9]);
const sizeOf = async (list): Promise<number> => (await list.toArray()).length;
const change = (db, count: number, write): Promise<number> =>
  db.transaction((tx) => numbers(count).map((i) => write(tx, i)).length);

/** The kernel keeps pages that are dirty, and pages that an open database has mapped. */
function evict(directory: string): void {
  const table = path.join(directory, 'n1/data/data.mdb');
  execFileSync('sync', [table]);
  execFileSync('dd', [`if=${table}`, 'iflag=nocache', 'count=0', 'status=none']);
}

/** A background scan after the open may have mapped any one value, which then cannot be evicted. */
async function getLargeValues(db): Promise<number> {
  let equal = 0;
  for (const i of numbers(4)) if (large.equals(await db.get(['large', i]))) equal++;
  return equal;
}

/** Each reader, and what it must return. */
const readers = {
  gets: [async (db) => (await Promise.all(numbers(500).map((i) => db.get(['row', i])))).filter(Boolean).length, 500],
  getMany: [async (db) => (await db.getMany(numbers(500).map((i) => ['row', i]))).filter(Boolean).length, 500],
  overwrites: [(db) => change(db, 500, (tx, i) => tx.set(['row', 3_000 + i], text)), 500],
  inserts: [(db) => change(db, 500, (tx, i) => tx.set(['new', i], text)), 500],
  'atomic operations': [(db) => change(db, 500, (tx, i) => tx.add(['counter', i], 1)), 500],
  'a list': [(db) => sizeOf(db.list(['row'], { limit: 2_000 })), 2_000],
  'a count': [(db) => db.count(['row']), rows],
  'a family': [(db) => sizeOf(db.list([['log', 0]])), 2_000],
  'a family, backwards': [(db) => sizeOf(db.list([['log', 0]], { reverse: true })), 2_000],
  'gets of large values': [getLargeValues, 4],
  'a list of large values': [(db) => sizeOf(db.list(['large'])), 4],
  'a family of large values': [(db) => sizeOf(db.list([['files', 0]])), 4],
  'an overwrite of large values': [(db) => change(db, 4, (tx, i) => tx.set(['large', i], 0)), 4],
  'a backup': [async (db, top) => (await db.backup(path.join(top, 'backup'), { unencrypted: true })).keys > rows, true],
  'a compaction': [(db) => db.compact().then(() => db.has(['row', 1])), true],
  deleteAll: [(db) => db.deleteAll(['counter']), 500],
};

describe.each([false, true])('a cold table (encrypted: %s)', (isEncrypted) => {
  // `/tmp` may be in memory, where nothing can be evicted. In the checkout, other programs may read the table.
  const top = mkdtempSync('/var/tmp/dtp-cold-table-');
  const directory = path.join(top, 'db');
  const encryption = { key: { value: randomBytes(32).toString('base64') } };
  const options = { timeoutMs: 60_000, autoCompact: false, ...(isEncrypted && { encryption }) };

  beforeAll(async () => {
    const db = await open(directory, options);
    // An open replays the last writes, which loads their pages. A large value must not be among them.
    for (const i of numbers(4)) await Promise.all([db.set(['large', i], large), db.set([['files', 0], i], large)]);
    await db.setMany([
      ...numbers(rows).map((i) => [['row', i], text]),
      ...numbers(500).map((i) => [['counter', i], 0]),
      ...numbers(2_000).map((i) => [[['log', 0], i], text]),
    ]);
    await db.close();
  });

  afterAll(() => {
    vi.restoreAllMocks();
    rmSync(top, { recursive: true });
  });

  it('loads the rows for a replay in other threads', async () => {
    const copy = path.join(top, 'crashed');
    cpSync(directory, copy, { recursive: true });
    const crash = `const db = await (await import('dtp-cluster')).open(...${JSON.stringify([copy, options])});
      await db.transaction((tx) => { for (let i = 0; i < 1000; i++) tx.set([i % 2 ? 'row' : 'added', i], 0); });
      process.kill(process.pid, 'SIGKILL');`;
    const { signal, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', crash]);
    expect(String(stderr)).not.toContain('Error');
    expect(signal).toBe('SIGKILL');
    vi.spyOn(process, 'constrainedMemory').mockReturnValue(1_024 * 1_024);
    const faultsOfOpen = async (location: string, expected: unknown): Promise<number> => {
      evict(location);
      const before = faults();
      const db = await open(location, options);
      const taken = faults() - before;
      const value = await db.get(['row', 999]).finally(() => db.close());
      expect(value).toBe(expected);
      return taken;
    };
    const withoutReplay = await faultsOfOpen(directory, text);
    expect((await faultsOfOpen(copy, 0)) - withoutReplay).toBeLessThanOrEqual(64);
  });

  const unexpected = isEncrypted ? ['gets of large values'] : ['a list', 'overwrites'];
  const cases = [...unexpected.map((name) => [name, true]), ...Object.keys(readers).map((name) => [name, false])];

  it.each(cases)('takes at most 64 faults per turn for %s (believed to be warm: %s)', async (name, seemsWarm) => {
    const [read, expected] = readers[name];
    // The table is then larger than memory, and is opened without read-ahead.
    vi.spyOn(process, 'constrainedMemory').mockReturnValue(1_024 * 1_024);
    evict(directory);
    const db = await open(directory, options);
    while (seemsWarm && (await db.status())[0].table.isCold) await sleep(250);
    // Any other process that has read the file meanwhile has loaded it again.
    evict(directory);
    const blocksBefore = process.resourceUsage().fsRead;
    let last = faults();
    let worstTurn = 0;
    const timer = setInterval(() => {
      const now = faults();
      [last, worstTurn] = [now, Math.max(worstTurn, now - last)];
    }, 1);
    try {
      expect(await read(db, top)).toBe(expected);
    } finally {
      await db.close();
      await sleep(2);
      clearInterval(timer);
    }
    const pagesRead = (process.resourceUsage().fsRead - blocksBefore) / 8;
    expect(pagesRead).toBeGreaterThan(100);
    expect(worstTurn).toBeLessThanOrEqual(64);
  });
});
