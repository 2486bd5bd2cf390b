/** Programs that open a directory for a moment, each in a process of its own. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { newPath } from '../unit/embedded/helpers.ts';

const entry = new URL('../../dist/client/index.js', import.meta.url).href;

/** Returns the JSON that the program prints. Its `day(n)` sets the clock. */
function run(source, wrapper = []) {
  const program = `import * as fs from 'node:fs';
    let offsetMs = 0;
    const { now } = Date, day = (n) => (offsetMs = n * 86_400_000), print = (value) => console.log(JSON.stringify(value));
    Date.now = () => now() + offsetMs;
    const { open } = await import('${entry}');
    ${source}`;
  const [command, ...words] = [...wrapper, process.execPath, '--input-type=module', '-e', program];
  const { stdout, stderr } = spawnSync(command, words, { encoding: 'utf8', timeout: 120_000 });
  expect(stderr).toBe('');
  return JSON.parse(stdout);
}

it('discards history and tombstones of earlier days, but lets the next run read those of the last', () => {
  const seen = run(`const seen = [];
    let at;
    for (let n = 0; n < 4; n++) {
      day(n);
      const db = await open('${newPath()}');
      if (n === 0) {
        await db.transaction((tx) => { for (let i = 0; i < 100; i++) tx.set(['row', i], i); });
        const list = db.list(['row']);
        await list.toArray();
        at = list.at;
        await db.transaction((tx) => { for (let i = 0; i < 100; i++) tx.delete(['row', i]); });
      }
      const rows = await db.list(['row'], { at }).toArray().then(({ length }) => length, ({ code }) => code);
      seen.push([rows, (await db.status())[0].tombstones.kept]);
      await db.close();
    }
    print(seen);`);
  expect(seen).toEqual([
    [100, 100],
    [100, 100],
    ['history-gone', 0],
    ['history-gone', 0],
  ]);
});

it('reads from a full disk, also after restarts, and writes again when there is space', () => {
  const disk = newPath();
  // A limit of the process would not show in the free space.
  const mount = `mkdir ${disk} && mount -t tmpfs -o size=16m tmpfs ${disk} && exec "$@"`;
  const seen = run(
    `const seen = [];
    const fill = () => { try { fs.appendFileSync('${disk}/filler', Buffer.alloc(2 ** 24)); } catch {} };
    let db = await open('${disk}/data');
    await db.set(['row', 1], 1);
    for (let n = 0; n < 3; n++) {
      fill();
      const refusal = await db.set(['row', 2], 2, { timeoutMs: 500 }).catch(({ message }) => message);
      seen.push([/the disk of .* is full/.test(refusal), await db.count(['row'])]);
      await db.close();
      db = await open('${disk}/data');
    }
    fs.rmSync('${disk}/filler');
    await db.set(['row', 2], 2);
    print([...seen, await db.count(['row'])]);`,
    ['unshare', process.getuid() === 0 ? '-m' : '-rm', 'sh', '-c', mount, 'sh'],
  );
  expect(seen).toEqual([[true, 1], [true, 1], [true, 1], 2]);
});
