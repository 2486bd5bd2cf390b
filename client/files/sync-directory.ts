/**
 * Makes renames, removals and creations in a directory durable.
 *
 * Windows and some network and shared file systems cannot flush a directory at all. There is nothing more to do on those, so their
 * refusal is not a failure. Every other error, such as EIO, is one.
 */
import * as fs from 'node:fs';
import { promisify } from 'node:util';

const refusals = new Set(['EINVAL', 'EBADF', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']);

function rethrowFailure(error: unknown): void {
  if (!refusals.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
}

export function syncDirectory(directory: string): void {
  if (process.platform === 'win32') return;
  const descriptor = fs.openSync(directory, 'r');
  try {
    fs.fsyncSync(descriptor);
  } catch (error) {
    rethrowFailure(error);
  } finally {
    fs.closeSync(descriptor);
  }
}

export async function syncDirectoryAsync(directory: string): Promise<void> {
  if (process.platform === 'win32') return;
  const handle = await fs.promises.open(directory, 'r');
  await syncFile(handle)
    .catch(rethrowFailure)
    .finally(() => handle.close());
}

/** Under Yarn's Plug'n'Play, the `sync` of a file handle throws. */
export const syncFile = (handle: fs.promises.FileHandle): Promise<void> => promisify(fs.fsync)(handle.fd);
