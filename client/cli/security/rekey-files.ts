/** `dtp rekey --path`: puts a new master key into use in stored backups and recovery points. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { findData } from '../../../node/encryption/find-data.ts';
import { rewrapKeyring } from '../../../node/encryption/keyring-file.ts';
import { manifestName } from '../../backup/manifest.ts';
import { fetchMasterKeys } from '../../config/key-source.ts';
import { keyIdOf } from '../../formats/encryption/keyring.ts';
import { chainProblem } from '../backup/backup-keys.ts';
import type { ConnectionOptions } from '../connection.ts';
import { InputError } from '../exit-codes.ts';
import { encryptionFor } from './encryption-settings.ts';

export interface Result {
  /** A node's ID, or a directory. */
  readonly name: string;
  readonly outcome: 'changed' | 'unchanged' | 'not-encrypted' | 'failed';
  readonly keyId?: string;
  /** With `--reencrypt`: whether no earlier data key is left. */
  readonly reencrypted?: boolean;
  readonly problem?: string | undefined;
}

export async function rekeyFiles(paths: readonly string[], options: ConnectionOptions): Promise<Result[]> {
  const settings = encryptionFor(options);
  if (settings === undefined) {
    const advice = 'Set DTP_ENCRYPTION_KEY_FILE and DTP_FORMER_ENCRYPTION_KEY_FILE, or pass a configuration.';
    throw new InputError(`--path needs the new key and the old one. ${advice}`, 'key');
  }
  const masterKeys = await fetchMasterKeys(settings);
  const found = paths.map((path) => {
    const data = findData(path);
    if (data.encrypted.length > 0) return data;
    throw new InputError(`${path} holds nothing encrypted that this user can read.`, 'refused');
  });
  // All of them first: the base of a backup may be in a later path.
  const rewrapped = found.flatMap(({ encrypted }) => encrypted.map((each) => rewrapKeyring(each, masterKeys)));
  const results: Result[] = [];
  for (const { directory: name, outcome, problem } of rewrapped) {
    if (outcome === 'failed') results.push({ name, outcome, problem });
    else {
      const inChain = existsSync(join(name, manifestName)) ? await chainProblem(name, masterKeys.current) : undefined;
      results.push({ name, outcome, keyId: keyIdOf(masterKeys.current), problem: inChain });
    }
  }
  for (const { plain, unreadable } of found) {
    for (const name of plain) results.push({ name, outcome: 'not-encrypted', problem: 'remove it, or move it away' });
    for (const { directory: name, problem } of unreadable) results.push({ name, outcome: 'failed', problem });
  }
  return results;
}
