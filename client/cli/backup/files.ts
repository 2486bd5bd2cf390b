/** The output files and temporary directories of commands. */
import { rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { lockFile, type FileLock } from '../../../node/runtime/file-lock.ts';
import { fileFault, replaceFile, temporaryDirectory, type Content } from '../../backup/disk-folder.ts';
import { InputError } from '../exit-codes.ts';

/**
 * Writes a file atomically. A concurrent writer is refused, because it would replace the first one's temporary file.
 */
export async function writeAtomically(file: string, content: Content, isDurable = true): Promise<void> {
  const lock = lockBeside(file);
  if (lock === null)
    throw new InputError(
      `another dtp is writing to ${file}. Wait for it to finish, or specify another file.`,
      'refused',
    );
  await replaceFile(file, content, isDurable).finally(() => lock.release({ remove: true }));
}

function lockBeside(file: string): FileLock | null {
  try {
    return lockFile(path.join(path.dirname(file), `.${path.basename(file)}.lock`));
  } catch (error) {
    throw fileFault(error, file, 'written');
  }
}

/** The directory is removed when the process exits. */
export function makeScratch(prefix: string): string {
  const scratch = temporaryDirectory(prefix);
  process.on('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(name, () => process.exit(128 + os.constants.signals[name]));
  return scratch;
}
