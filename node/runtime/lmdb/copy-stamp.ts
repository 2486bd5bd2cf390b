/**
 * Tells a file copy of a node's directory from the original. One file holds its own inode and birth time, which a copy does not share.
 * Each start and stop replaces that file, so a copy that is written over the existing files names a former one. The product's restores
 * and older releases leave it empty.
 */
import * as fs from 'node:fs/promises';
import { join } from 'node:path';
import { createdName } from '../in-place.ts';
import { copyRights } from '../rights.ts';

const fileIn = (directory: string): string => join(directory, 'data', createdName);

/** The device number is left out, because it can differ between boots and containers. */
async function identityOf(file: string): Promise<string> {
  const { ino, birthtimeNs } = await fs.stat(file, { bigint: true });
  return `${ino}\n${birthtimeNs}\n`;
}

/** The stamp is not flushed, so a power loss can leave it short, or filled with zeros. */
const isOriginal = async (file: string): Promise<boolean> =>
  (await identityOf(file)).startsWith((await fs.readFile(file, 'utf8')).replaceAll('\0', ''));

async function renew(file: string): Promise<void> {
  const draft = `${file}.part`;
  try {
    await fs.writeFile(draft, '');
    copyRights(file, draft);
    await fs.appendFile(draft, await identityOf(draft));
    await fs.rename(draft, file);
  } finally {
    await fs.rm(draft, { force: true });
  }
  // Some systems give the time of the last change as the birth time. The inode must do there.
  if (!(await isOriginal(file))) await fs.truncate(file, (await identityOf(file)).indexOf('\n') + 1);
}

/** Call with the directory locked. A copy counts as the original once `onCopy` has returned, and stays a copy without it. Never throws. */
export async function stampDirectory(directory: string, onCopy?: () => void): Promise<void> {
  const file = fileIn(directory);
  try {
    if (!(await isOriginal(file))) {
      if (onCopy === undefined) return;
      onCopy();
    }
    await renew(file);
  } catch {
    // A full disk must not prevent a start or stop. The former stamp stays valid.
  }
}
