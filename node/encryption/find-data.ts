/** Finds every table and backup below a directory, so that none is overlooked when a key is replaced. */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { keyringName } from '../../client/formats/encryption/keyring.ts';
import { needsConversion, stageName, tableName } from './keyring-file.ts';

export interface FoundData {
  /** The directories with a keyring. */
  readonly encrypted: string[];
  /** Tables and backups without one, or whose conversion has not ended. */
  readonly plain: string[];
  /** These may hold either kind. */
  readonly unreadable: { readonly directory: string; readonly problem: string }[];
}

/** The first two hold unfinished copies of a table. Only root can read the third. */
const skipped = new Set([stageName, '.compacting', 'lost+found']);

/** Searches at any depth, in hidden directories, and through symbolic links. */
export function findData(root: string): FoundData {
  const found: FoundData = { encrypted: [], plain: [], unreadable: [] };
  const seen = new Set<string>();
  const visit = (directory: string): void => {
    const real = fs.realpathSync(directory);
    if (seen.has(real)) return;
    seen.add(real);
    const entries = fs.readdirSync(directory, { withFileTypes: true });
    // A directory without the search permission lists its files, and then denies that they exist.
    fs.accessSync(directory, fs.constants.X_OK);
    const names = entries.map(({ name }) => name);
    if (names.includes(keyringName)) found.encrypted.push(directory);
    const isPlain = names.includes(tableName)
      ? needsConversion(directory)
      : !names.includes(keyringName) && names.some((name) => isManifest(directory, name));
    if (isPlain) found.plain.push(directory);
    const below = entries.filter((entry) => !entry.isFile() && !skipped.has(entry.name));
    for (const name of below.map((entry) => entry.name).sort()) attempt(join(directory, name));
  };
  const attempt = (directory: string): void => {
    try {
      visit(directory);
    } catch (error) {
      const { code, message, syscall } = error as NodeJS.ErrnoException;
      if (syscall === undefined) throw error;
      // A link to a file, or a recovery point that was just removed. A broken link may lead to an unmounted volume.
      if (code === 'ENOTDIR' || (code === 'ENOENT' && !fs.lstatSync(directory, { throwIfNoEntry: false }))) return;
      found.unreadable.push({ directory, problem: `it cannot be searched (${message})` });
    }
  };
  attempt(root);
  return found;
}

export const isManifestText = (text: string): boolean => /"instant": \d|"format": "encrypted"/.test(text);

/** Other programs also write files of these names. */
function isManifest(directory: string, name: string): boolean {
  if (name !== 'manifest.json' && name !== 'unfinished.json') return false;
  return isManifestText(fs.readFileSync(join(directory, name), 'utf8'));
}
