/**
 * An exclusive lock that the file system keeps on a file.
 *
 * The lock belongs to the open file, not to the process (`F_OFD_SETLK` on Linux, `flock` on macOS, `LockFileEx` on Windows). So it
 * also excludes other threads and other copies of this module, it needs no handle in the event loop, and the kernel releases it when
 * the holder ends. The file is empty, and its existence means nothing.
 */
import * as fs from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { loadBunLock } from './bun-lock.ts';

export interface FileLock {
  /** Why other processes are not excluded, if this system or file system cannot lock files. */
  readonly unsupported: string | null;
  /** `remove` deletes the file too, for a lock in a directory that should stay clean. A second call does nothing. */
  release(options?: { readonly remove?: boolean }): void;
}

type TryLock = (descriptor: number, options?: { readonly shared: boolean }) => boolean;

const { O_CREAT, O_EXCL, O_NOFOLLOW = 0, O_RDWR } = fs.constants;
/** How systems report that another holder has the lock. */
const conflicts = new Set(['EAGAIN', 'EACCES', 'EBUSY']);

const bun = process.versions['bun'] ?? '';
const isOldBun = (process.platform === 'linux' ? /^1\.[0-2]\./ : /^1\.[0-4]\./).test(bun);
/** Why this runtime cannot lock files, or null. A call of the native module would end its process. */
export const runtimeFault: string | null =
  isOldBun || 'Deno' in globalThis
    ? `${isOldBun ? `Bun ${bun}` : 'Deno'} lacks uv_get_osfhandle, which the module for file locks needs`
    : null;

let tryLock: TryLock | undefined;

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';

/** Null if the lock is held already. Throws the file system's error if the file cannot be opened. */
export function lockFile(file: string): FileLock | null {
  for (;;) {
    const descriptor = openOrCreate(file);
    let unsupported: string | null = null;
    let isTaken = true;
    try {
      isTaken = (tryLock ??= loadAddon())(descriptor);
    } catch (error) {
      if (conflicts.has(codeOf(error))) isTaken = false;
      else unsupported = `${file} cannot be locked (${(error as Error).message.split('\n')[0]})`;
    }
    // The previous holder may have removed the file after it was opened here; a lock on that one excludes no other process.
    if (isTaken && isSameFile(descriptor, file)) return heldLock(file, descriptor, unsupported);
    fs.closeSync(descriptor);
    if (!isTaken) return null;
  }
}

/** A lock that any number of holders can have, and that excludes `lockFile`. Null while that has the file, or removes it. */
export function shareFile(file: string): FileLock | null {
  const descriptor = openOrCreate(file);
  if (trySharedLock(descriptor) && isSameFile(descriptor, file)) return heldLock(file, descriptor, null);
  fs.closeSync(descriptor);
  return null;
}

/** Runs `read` while no process has the lock; null if one has. It needs only the right to read, and creates no file. */
export function whileUnlocked<T>(file: string, read: () => T, discard: (result: T) => void): T | null {
  // A copy of a directory may lack the file, until its first holder creates it.
  if (!fs.existsSync(file)) {
    const result = read();
    if (!fs.existsSync(file)) return result;
    discard(result);
  }
  const descriptor = fs.openSync(file, 'r');
  try {
    return trySharedLock(descriptor) ? read() : null;
  } finally {
    fs.closeSync(descriptor);
  }
}

function trySharedLock(descriptor: number): boolean {
  try {
    return (tryLock ??= loadAddon())(descriptor, { shared: true });
  } catch (error) {
    return !conflicts.has(codeOf(error));
  }
}

/** Loaded at the first lock, so that a program that takes none loads nothing native. */
function loadAddon(): TryLock {
  if (runtimeFault !== null) throw new Error(runtimeFault);
  if (bun !== '' && process.platform === 'linux') return loadBunLock();
  try {
    return (createRequire(import.meta.url)('fs-native-extensions') as { tryLock: TryLock }).tryLock;
  } catch (error) {
    if (codeOf(error) === 'ADDON_NOT_FOUND' && process.platform === 'linux') return loadLinuxBuild();
    throw error;
  }
}

/** On Alpine the package looks for a musl build and has none. Its ordinary Linux build uses only functions that musl has too. */
export function loadLinuxBuild(): TryLock {
  const require = createRequire(import.meta.url);
  const builds = join(dirname(require.resolve('fs-native-extensions')), 'prebuilds');
  const binding = require(join(builds, `linux-${process.arch}`, 'fs-native-extensions.node')) as {
    tryLock(descriptor: number, offset: number, length: number, isExclusive: boolean): void;
  };
  return (descriptor, options) => {
    binding.tryLock(descriptor, 0, 0, options?.shared !== true);
    return true;
  };
}

function heldLock(file: string, descriptor: number, unsupported: string | null): FileLock {
  let isHeld = true;
  return {
    unsupported,
    release({ remove = false } = {}) {
      if (!isHeld) return;
      isHeld = false;
      try {
        if (remove) fs.rmSync(file, { force: true });
      } finally {
        fs.closeSync(descriptor);
      }
    },
  };
}

function isSameFile(descriptor: number, file: string): boolean {
  return (
    fs.fstatSync(descriptor, { bigint: true }).ino === fs.statSync(file, { bigint: true, throwIfNoEntry: false })?.ino
  );
}

/** Never follows a link, because this may run as root in a directory of another user. */
function openOrCreate(file: string): number {
  for (;;) {
    try {
      return fs.openSync(file, O_RDWR | O_NOFOLLOW);
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error;
    }
    try {
      const descriptor = fs.openSync(file, O_RDWR | O_CREAT | O_EXCL, 0o600);
      shareWithWriters(descriptor, dirname(file));
      return descriptor;
    } catch (error) {
      if (codeOf(error) !== 'EEXIST') throw error;
    }
  }
}

/** Every user who may write to the directory must be able to take the lock later, also after a command that ran under sudo. */
function shareWithWriters(descriptor: number, directory: string): void {
  try {
    const { mode, uid, gid } = fs.statSync(directory);
    const writers = mode & 0o022;
    fs.fchmodSync(descriptor, 0o600 | writers | (writers << 1));
    fs.fchownSync(descriptor, process.getuid?.() === 0 ? uid : -1, gid);
  } catch {
    // Some file systems have no owners, and a user may not be in the directory's group. The lock works for this user anyway.
  }
}
