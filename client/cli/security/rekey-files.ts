/** `dtp rekey --path`: puts a new master key into use in stored backups and recovery points. */
import { randomBytes } from 'node:crypto';
import { findData } from '../../../node/encryption/find-data.ts';
import { rewrapKeyring } from '../../../node/encryption/keyring-file.ts';
import { Backup } from '../../backup/backup.ts';
import { EncryptedFolder } from '../../backup/encrypted-folder.ts';
import { BackupFault, TargetFault } from '../../backup/fault.ts';
import { inParallel, type Folder } from '../../backup/folder.ts';
import { manifestName } from '../../backup/manifest.ts';
import { fetchMasterKeys } from '../../config/key-source.ts';
import { KeyError, keyIdOf, type MasterKeys } from '../../formats/encryption/keyring.ts';
import { targetAt } from '../backup/location.ts';
import type { ConnectionOptions } from '../connection.ts';
import { InputError } from '../exit-codes.ts';
import { encryptionFor } from './encryption-settings.ts';
import { findOnS3, rewrapOnS3 } from './rekey-s3.ts';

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
  const found = await inParallel(paths, async (path) => {
    const target = await targetAt(path, options);
    const data = target.remote === null ? findData(path) : await findOnS3(target.remote, target.signal);
    if (data.encrypted.length > 0) return data;
    throw new InputError(`${path} holds nothing encrypted that this user can read.`, 'refused');
  });
  // All of them first: the base of a backup may be in a later path.
  const rewrapped = await inParallel(
    found.flatMap(({ encrypted }) => encrypted),
    async (name) => {
      const { remote, signal, stored } = await targetAt(name, options);
      return {
        ...(remote ? await rewrapOnS3(remote, signal, masterKeys) : rewrapKeyring(name, masterKeys)),
        name,
        stored,
      };
    },
  );
  const results = await inParallel(rewrapped, async ({ name, outcome, problem, stored }): Promise<Result> => {
    if (outcome === 'failed') return { name, outcome, problem };
    return {
      name,
      outcome,
      keyId: keyIdOf(masterKeys.current),
      problem: await chainProblem(stored, masterKeys.current),
    };
  });
  for (const { plain, unreadable } of found) {
    for (const name of plain) results.push({ name, outcome: 'not-encrypted', problem: 'remove it, or move it away' });
    for (const { directory: name, problem } of unreadable) results.push({ name, outcome: 'failed', problem });
  }
  return results;
}

/** Why a backup here and its bases are not all protected by this master key, and readable with it alone. */
async function chainProblem(stored: Folder, current: Buffer): Promise<string | undefined> {
  const masterKeys = (): Promise<MasterKeys> => Promise.resolve({ current, former: [] });
  const folder = EncryptedFolder.of(stored, { masterKeys, encrypts: false, randomBytes });
  try {
    if ((await stored.read(manifestName)) === null) return undefined;
    const plain = (await Backup.open(folder)).chain.find((each) => each.folder.isEncrypted !== true);
    return plain && `${plain.folder.path}, which it builds on, is in plain text.`;
  } catch (error) {
    if (error instanceof KeyError) return `it builds on a backup with another key: ${error.message}`;
    if (error instanceof BackupFault || error instanceof TargetFault) return error.message;
    throw error;
  }
}
