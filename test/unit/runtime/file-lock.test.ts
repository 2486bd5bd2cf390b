import { createHash } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DiskFolder } from '../../../client/backup/disk-folder.ts';
import { writeAtomically } from '../../../client/cli/backup/files.ts';
import { DirectoryLocked, lockDirectory } from '../../../node/runtime/directory-lock.ts';
import { loadLinuxBuild, lockFile } from '../../../node/runtime/file-lock.ts';
import { RealDisk } from '../../../node/runtime/real-disk.ts';
import { syncDirectory } from '../../../client/files/sync-directory.ts';
import { temporaryDirectory, until } from './bench.ts';
import { children } from './child.ts';

const elsewhere = temporaryDirectory();
afterAll(() => elsewhere.remove());

let directory;
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => {
  vi.restoreAllMocks();
  directory.remove();
});

describe('the directory lock', () => {
  it('excludes a process that cannot see its socket, as in another container', async () => {
    // The two platforms name their sockets differently, so only the file lock is shared.
    const holder = children.run('lock-holder.ts', directory.path, 'darwin');
    await holder.printed(1);
    fs.symlinkSync(directory.path, join(elsewhere.path, 'link'));
    await expect(lockDirectory(join(elsewhere.path, 'link'))).rejects.toBeInstanceOf(DirectoryLocked);
    holder.kill();
    await holder.ended;
    await (await lockDirectory(directory.path, 'darwin')).release();
  });

  it.each(['thread', 'cluster'])('excludes workers (%s), ends with them, and keeps no process alive', async (how) => {
    const child = children.run('lock-contender.ts', directory.path, how);
    expect([await child.ended, child.complaints]).toEqual([0, '']);
    expect(child.lines).toEqual(['locked', 'DirectoryLocked', 'locked']);
  });

  it('is won by exactly one of many contenders', async () => {
    const results = await Promise.allSettled(Array.from({ length: 20 }, () => lockDirectory(directory.path)));
    const won = results.filter(({ status }) => status === 'fulfilled');
    expect(won).toHaveLength(1);
    await won[0].value.release();
  });

  it('excludes the socket of 0.2.0 in both directions', async () => {
    const { dev, ino } = fs.statSync(directory.path, { bigint: true });
    const name = `\0dtp-cluster-${createHash('sha256').update(`${dev}:${ino}`).digest('hex').slice(0, 32)}`;
    for (const address of [name, name.padEnd(108, '\0')]) {
      const old = createServer().listen(address);
      await once(old, 'listening');
      await expect(lockDirectory(directory.path, 'linux')).rejects.toBeInstanceOf(DirectoryLocked);
      await once(old.close(), 'close');
      const lock = await lockDirectory(directory.path, 'linux');
      await expect(once(createServer().listen(address), 'listening')).rejects.toMatchObject({ code: 'EADDRINUSE' });
      await lock.release();
    }
  });
});

describe('a file lock', () => {
  it('may be opened by those who may write to its directory, and follows no link', () => {
    fs.chmodSync(directory.path, 0o775);
    const file = join(directory.path, 'lock');
    lockFile(file).release();
    expect(fs.statSync(file).mode & 0o777).toBe(0o660);
    fs.symlinkSync(file, `${file}-link`);
    expect(() => lockFile(`${file}-link`)).toThrow('ELOOP');
  });

  it('is the same lock when it is loaded as on Alpine', () => {
    const file = join(directory.path, 'lock');
    const descriptor = fs.openSync(file, 'a');
    const lock = lockFile(file);
    expect(() => loadLinuxBuild()(descriptor)).toThrow(expect.objectContaining({ code: 'EAGAIN' }));
    lock.release();
    expect(loadLinuxBuild()(descriptor)).toBe(true);
    expect(lockFile(file)).toBeNull();
    fs.closeSync(descriptor);
  });

  it('keeps two exports to one file apart, and leaves nothing behind', async () => {
    const file = join(directory.path, 'all.jsonl');
    const slow = new PassThrough();
    const writing = writeAtomically(file, slow);
    await until(() => fs.existsSync(join(directory.path, '.all.jsonl.part')));
    await expect(writeAtomically(file, Buffer.from('second'))).rejects.toThrow('another dtp is writing');
    slow.end('first');
    await writing;
    expect(fs.readFileSync(file, 'utf8')).toBe('first');
    expect(fs.readdirSync(directory.path)).toEqual(['all.jsonl']);
  });
});

describe('flushing a directory', () => {
  function failFlushes(code) {
    const error = Object.assign(new Error(code), { code, syscall: 'fsync' });
    const failIfDirectory = (descriptor) => {
      if (fs.fstatSync(descriptor).isDirectory()) throw error;
    };
    const later = vi
      .spyOn(fs, 'fsync')
      .mockImplementation((descriptor, done) => done(fs.fstatSync(descriptor).isDirectory() ? error : null));
    // Node.js loads the built modules itself, so vi.mock would not reach them.
    const spy = vi.spyOn(fs, 'fsyncSync').mockImplementation(failIfDirectory);
    syncBuiltinESMExports();
    onTestFinished(() => {
      spy.mockRestore();
      later.mockRestore();
      syncBuiltinESMExports();
    });
  }

  it.each(['EINVAL', 'ENOTSUP'])('may be refused with %s, for backups and for nodes', async (code) => {
    failFlushes(code);
    const folder = new DiskFolder(join(directory.path, 'new', 'backup'));
    await folder.write('a', Buffer.from('x'));
    await folder.rename('a', 'b');
    expect(await folder.names()).toEqual(['b']);
    const log = new RealDisk(join(directory.path, 'node')).openLog('one', 4_096);
    expect(await new Promise((done) => log.write(0, [Buffer.from('x')], done))).toBeUndefined();
    log.close();
  });

  it('still fails when the disk does', async () => {
    failFlushes('EIO');
    await expect(new DiskFolder(directory.path).write('a', Buffer.from('x'))).rejects.toThrow('EIO');
    expect(() => syncDirectory(directory.path)).toThrow('EIO');
  });
});
