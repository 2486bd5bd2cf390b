/** Embedded mode with real processes: sharing a directory, and how the host process is treated. */
import { existsSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { open } from '../../client/index.ts';
import { contentOf, newPath, opened } from '../unit/embedded/helpers.ts';
import { start, surplus, total, transfers } from './embedded-programs.ts';

const isHolder = (program) => program.lines().includes('holder');

describe('a shared directory', () => {
  it('counts every acknowledged transfer once while its holders are killed', async () => {
    const directory = newPath();
    const running = ['a', 'b', 'c', 'd'].map((name) => start(directory, transfers(name)));
    const killed = [];
    for (let round = 0; round < 3; round++) {
      await Promise.all(running.map((program) => program.prints(20)));
      expect(running.filter(isHolder)).toHaveLength(1);
      killed.push(...running.splice(running.findIndex(isHolder), 1));
      await killed.at(-1).kill();
    }
    const [survivor] = running;
    await survivor.prints(20);
    expect(await survivor.finish()).toBe('0');
    const db = await opened(directory);
    expect([await total(db), await surplus(db, survivor)]).toEqual([0, [0, 0, 0, 0]]);
    // The last transfer of a killed caller may have been committed without being acknowledged.
    const ofKilled = (await Promise.all(killed.map((program) => surplus(db, program)))).flat();
    expect(ofKilled.filter((count) => count !== 0 && count !== 1)).toEqual([]);
  });

  it('is waited for while its holder is paused, and a watch goes on after the takeover', async () => {
    const directory = newPath();
    const holder = start(directory, `await open(directory, patient); console.log('open'); process.stdin.resume();`);
    await holder.prints();
    const db = await opened(directory);
    const watch = db.watch([], { heartbeatMs: Infinity });
    await watch.ready;
    holder.child.kill('SIGSTOP');
    const written = db.set('key', 1);
    await expect(open(directory, { connectTimeoutMs: 300 })).rejects.toMatchObject({ details: { reason: 'in-use' } });
    await holder.kill();
    await written;
    expect((await watch.next()).value.changes).toMatchObject([{ key: ['key'], value: 1 }]);
  });

  const addTen = `const db = await open(directory, patient);
    for (let i = 0; i < 10; i++) await db.transaction((tx) => tx.add('count', 1));`;

  it.each([
    [
      'workers of node:cluster',
      `import cluster from 'node:cluster';
      if (cluster.isPrimary) for (let i = 0; i < 2; i++) cluster.fork();
      else { ${addTen} cluster.worker.disconnect(); }`,
    ],
    [
      'worker threads, of which the holder is terminated',
      `import { once } from 'node:events';
      import { isMainThread, parentPort, Worker } from 'node:worker_threads';
      if (isMainThread) {
        const worker = new Worker(new URL(import.meta.url));
        await once(worker, 'message');
        ${addTen.replace(';', '; await worker.terminate();')}
      } else { ${addTen} parentPort.on('message', () => {}).postMessage('holding'); }`,
    ],
    [
      'two copies of the module',
      `import { createRequire } from 'node:module';
      const require = createRequire(${JSON.stringify(fileURLToPath(import.meta.url))});
      const handles = [];
      for (let copy = 0; copy < 2; copy++) {
        for (const file in require.cache) if (!file.endsWith('.node')) delete require.cache[file];
        const { open } = require('dtp-cluster');
        ${addTen.replace(';', '; await db.get("count"); await handles.pop()?.close(); handles.push(db);')}
      }`,
    ],
  ])('works for %s', async (_what, source) => {
    const directory = newPath();
    expect(await start(directory, source).ended).toBe('0');
    expect(await (await opened(directory)).get('count')).toBe(20);
  });
});

describe('the host process', () => {
  it('gets no output, listener, timer, socket or file handle', async () => {
    const source = `import { createHook } from 'node:async_hooks';
      import { readdirSync } from 'node:fs';
      const use = async (location) => {
        const db = await open(location, patient);
        await db.set(['a', 1], 1, { expireInMs: 60_000 });
        await db.list(['a']).toArray();
        await db.watch(['a']).ready;
        return db;
      };
      const listeners = () => process.eventNames().map((name) => String(name) + process.listenerCount(name)).join();
      const before = listeners();
      // Node.js opens a spare descriptor with its first server.
      await (await use(directory)).close();
      const files = readdirSync('/dev/fd').length;
      const alive = new Map();
      createHook({ init: (id, type) => /Timeout|PIPE|TCP/.test(type) && alive.set(id, type), destroy: (id) => alive.delete(id) }).enable();
      const handles = [await use(directory), await use(':memory:')];
      const isUnchanged = listeners() === before;
      for (const db of handles) await db.close();
      const opened = readdirSync('/dev/fd').length - files;
      for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
      const left = [...alive.values()];
      console.log(isUnchanged, opened, left);`;
    expect(await start(newPath(), source).ended).toBe('0 true 0 []');
  });

  it('ends without close, and many such runs do not grow the journal', async () => {
    const directory = newPath();
    const source = `await (await open(directory, patient)).transaction((tx) => tx.add('runs', 1));`;
    for (let run = 0; run < 9; run++)
      expect(await start(directory, source + (run > 0 ? 'process.exit();' : '')).ended).toBe('0');
    expect(readdirSync(path.join(directory, 'n1', 'journal')).length).toBeLessThanOrEqual(7);
    expect(await (await opened(directory)).get('runs')).toBe(9);
  });

  it('gets no output when the table cannot grow', async () => {
    const source = `const isFailure = ({ part, problem }) => part === 'table' && problem && !problem.includes('has not ended');
      const onLog = ({ details }) => isFailure(details) && (console.log(details.problem), process.exit());
      const db = await open(directory, { ...patient, onLog });
      for (let i = 0; ; i++) await db.set(['big', i], new Uint8Array(200_000));`;
    expect(await start(newPath(), source, '-f 8192').ended).toMatch(/^0 the file has reached .* limit \(ulimit -f\)$/);
  });

  it('loads no native module for memory', async () => {
    const source = `await (await open(':memory:')).set('key', 1);
      console.log(process.report.getReport().sharedObjects.filter((file) => /lmdb|fs-native/.test(file)));`;
    expect(await start(newPath(), source).ended).toBe('0 []');
  });
});

describe('open changes nothing, and explains', () => {
  const report = `await open(directory).catch((error) => console.log(error.code, error.details.reason));`;
  const withFileSystem = (patch) => `import fs from 'node:fs'; const { statfsSync } = fs; ${patch}; ${report}`;
  const readOnly = `for (const name of ['mkdirSync', 'accessSync'])
    fs[name] = () => { throw Object.assign(new Error('EROFS'), { code: 'EROFS' }); }`;

  it.each([
    ['a full disk', 'fs.statfsSync = (path) => ({ ...statfsSync(path), bavail: 1, bfree: 1 })', 'disk-full full'],
    [
      'NFS',
      'fs.statfsSync = (path) => ({ ...statfsSync(path), type: 0x6969 })',
      'invalid-argument network-file-system',
    ],
    ['a read-only disk', readOnly, 'disk-failed read-only'],
  ])('%s', async (_what, patch, error) => {
    const directory = newPath();
    expect([await start(directory, withFileSystem(patch)).ended, existsSync(directory)]).toEqual([`0 ${error}`, false]);
    await (await opened(directory)).close();
    // On a full disk, open gives up the reserve and reads the table, which LMDB notes in its lock file. Neither holds data.
    const isKept = (file) => error !== 'disk-full full' || !/^n1\/(reserve|data\/lock\.mdb) /.test(file);
    const before = contentOf(directory).filter(isKept);
    expect(await start(directory, withFileSystem(patch)).ended).toBe(`0 ${error}`);
    expect(contentOf(directory).filter(isKept)).toEqual(before);
  });

  it('a limit on the size of files', async () => {
    const directory = newPath();
    expect([await start(directory, report, '-f 64').ended, existsSync(directory)]).toEqual(['0 disk-full full', false]);
  });
});
