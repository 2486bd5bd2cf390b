/** Files owned by another user, the permissions of new files, and processes with insufficient limits. */
import { chmodSync, chownSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { temporaryDirectory } from './bench.ts';
import { children } from './child.ts';

let directory: ReturnType<typeof temporaryDirectory>;
let node: string;
beforeEach(() => {
  directory = temporaryDirectory();
  chmodSync(directory.path, 0o755);
  node = join(directory.path, 'n1');
});
afterEach(() => directory.remove());

const isRoot = process.getuid!() === 0;

async function open(): Promise<string> {
  const child = children.run('files-of-others.ts', node);
  expect(await child.ended).toBe(0);
  return child.lines.join('\n');
}

/** Makes the file inaccessible, as if root or another user had created it. */
function takeAway(path: string): void {
  if (isRoot) chownSync(path, 0, 0);
  chmodSync(path, statSync(path).isDirectory() ? 0o555 : 0o444);
}

describe('a node whose files belong to another user', () => {
  beforeEach(async () => {
    mkdirSync(node);
    if (isRoot) chownSync(node, 65_534, 65_534);
    await open();
    const segment = join(node, 'journal', 'journal-00000001.log');
    writeFileSync(segment, '');
    if (isRoot) chownSync(segment, 65_534, 65_534);
  });

  const needed = ['', 'data', 'journal', 'data/data.mdb', 'journal/journal-00000001.log'];
  it.each(needed)('names %j and the command that fixes it, and changes nothing', async (name) => {
    const path = join(node, name);
    takeAway(path);
    const said = await open();
    expect(said).toContain(`FileRefused: ${path} `);
    expect(said).toContain(
      isRoot ? 'belongs to root, and this process runs as user 65534' : 'is not readable and writable by its owner',
    );
    expect(said).toContain(isRoot ? `sudo chown -R 65534:65534 ${node}` : `chmod -R u+rwX ${node}`);
    chmodSync(path, 0o755);
    if (isRoot) chownSync(path, 65_534, 65_534);
    expect(await open()).toBe('open, with value');
  });

  it('works without LMDB’s lock file, which holds no data', async () => {
    takeAway(join(node, 'data', 'lock.mdb'));
    expect(await open()).toBe('open, with value');
  });
});

/** The permissions of everything under the path, by relative path. */
function rightsIn(path: string): Map<string, string> {
  const names = readdirSync(path, { recursive: true }).map(String);
  return new Map(['', ...names].map((name) => [name, (statSync(join(path, name)).mode & 0o777).toString(8)]));
}

describe('new files', () => {
  it('are accessible only to their owner, whatever the umask', async () => {
    const child = children.run('new-files.ts', node);
    expect(await child.ended).toBe(0);
    expect(child.lines).toEqual(['made']);
    const rights = rightsIn(node);
    const made = [
      'data/data.mdb',
      'data/lock.mdb',
      'journal/journal-00000001.log',
      'point/data.mdb',
      'point/point.json',
    ];
    for (const name of made) expect([...rights.keys()].filter((path) => path.endsWith(name))).toHaveLength(1);
    for (const [name, mode] of rights)
      expect([name, mode]).toEqual([name, statSync(join(node, name)).isFile() ? '600' : '700']);
  });

  it('are readable by a group that was given the directory, and by no one else', async () => {
    mkdirSync(node);
    chmodSync(node, 0o755);
    const child = children.run('new-files.ts', node);
    expect(await child.ended).toBe(0);
    const rights = rightsIn(node);
    rights.delete('');
    for (const [name, mode] of rights)
      expect([name, mode]).toEqual([name, statSync(join(node, name)).isFile() ? '640' : '750']);
  });
});

describe('a process with insufficient limits', () => {
  const isTooLow = /^LimitTooLow: the data table needs 64 GiB.* only \d+ GiB more\. .*LimitAS=infinity/;

  it('reports too little address space for the table, where the system exposes the limit', async () => {
    mkdirSync(node);
    if (isRoot) chownSync(node, 65_534, 65_534);
    const child = children.runLimited('-v 30000000', 'files-of-others.ts', node);
    expect(await child.ended).toBe(0);
    expect(child.lines.join()).toMatch(process.platform === 'linux' ? isTooLow : /^open/);
  });
});
