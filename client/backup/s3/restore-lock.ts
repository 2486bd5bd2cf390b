/** Lets one process of a directory restore it, which spares the others the download. */
import { rmdir } from 'node:fs';
import { join } from 'node:path';
import type { LocalOptions } from './local-writers.ts';

/** Resolves to false, without doing the work, if another process has the lock. */
export async function alone(
  { dataDirectory, lockDirectory }: LocalOptions,
  work: () => Promise<void>,
): Promise<boolean> {
  if (dataDirectory === undefined) return work().then(() => true);
  const directory = join(dataDirectory, '.dtp-restore');
  // The restore is correct without the lock.
  const lock = await lockDirectory(directory).catch((error: Error) =>
    error.name === 'DirectoryLocked' ? null : undefined,
  );
  if (lock === null) return false;
  await work().finally(async () => {
    await lock?.release({ remove: true });
    // This fails if another process has the lock by now.
    rmdir(directory, () => {});
  });
  return true;
}
