/** The keys with which commands read and write backups. */
import { randomBytes } from 'node:crypto';
import { statusOfMembers, type NodeStatus } from '../../admin/status.ts';
import { Backup } from '../../backup/backup.ts';
import type { RawCluster } from '../../backup/cluster.ts';
import { EncryptedFolder } from '../../backup/encrypted-folder.ts';
import { BackupFault } from '../../backup/fault.ts';
import { fetchMasterKeys } from '../../config/key-source.ts';
import { DtpError } from '../../index.ts';
import { KeyError, type MasterKeys } from '../../formats/encryption/keyring.ts';
import type { ConnectionOptions } from '../connection.ts';
import { InputError } from '../exit-codes.ts';
import { encryptionFor } from '../security/encryption-settings.ts';
import { DiskFolder } from './disk-folder.ts';

/** Nodes that are down must not delay a backup for long. */
const statusMs = 1_000;

/** The key is fetched only if a backup needs it. */
export function backupFolder(directory: string, options: ConnectionOptions, encrypts = false): EncryptedFolder {
  let fetched: Promise<MasterKeys | undefined> | undefined;
  const fetch = async (): Promise<MasterKeys | undefined> => {
    const settings = encryptionFor(options);
    return settings && fetchMasterKeys(settings, () => !encrypts);
  };
  return EncryptedFolder.of(new DiskFolder(directory), {
    masterKeys: () => (fetched ??= fetch()),
    encrypts,
    randomBytes,
  });
}

/** The first backup of the chain that is in plain text, or needs a former key. A new one must not depend on it. */
export const unprotectedIn = ({ chain }: Backup): Backup | undefined =>
  chain.find(({ folder }) => !(folder instanceof EncryptedFolder && folder.hasCurrentKey));

/** Why this backup and its bases are not all protected by this master key, and readable with it alone. */
export async function chainProblem(directory: string, current: Buffer): Promise<string | undefined> {
  const masterKeys = (): Promise<MasterKeys> => Promise.resolve({ current, former: [] });
  const folder = EncryptedFolder.of(new DiskFolder(directory), { masterKeys, encrypts: false, randomBytes });
  try {
    const plain = (await Backup.open(folder)).chain.find((each) => each.folder.isEncrypted !== true);
    return plain && `${plain.folder.path}, which it builds on, is in plain text.`;
  } catch (error) {
    if (error instanceof KeyError) return `it builds on a backup with another key: ${error.message}`;
    if (error instanceof BackupFault || error instanceof InputError) return error.message;
    throw error;
  }
}

/** Refuses a backup in plain text of a cluster in which a node encrypts its data. */
export async function checkNotEncrypted({ calls: { router }, name }: RawCluster): Promise<void> {
  const answering = async (timeoutMs?: number): Promise<NodeStatus[]> =>
    (await statusOfMembers(router, { timeoutMs })).filter(({ reachable }) => reachable);
  let nodes = await answering(statusMs);
  if (nodes.length === 0) nodes = await answering();
  if (nodes.length === 0) throw new DtpError('unreachable', `No node of "${name}" answers.`);
  if (nodes.every(({ encryption }) => encryption === undefined)) return;
  throw new InputError(
    `"${name}" is encrypted, and there is no key for the backup. Name a key file in DTP_ENCRYPTION_KEY_FILE, ` +
      'pass a configuration with "encryption", or use --unencrypted.',
    'key',
  );
}
