/** Restores a backup into an empty cluster: by a bulk load if every node can take part, or else by transactions. */
import { levelOfDiscardedWrites } from '../wire/placement/hold-range.ts';
import type { Backup } from './backup.ts';
import type { RawCluster } from './cluster.ts';
import { BackupFault } from './fault.ts';
import { bulkLoad, slowerBecause } from './load/bulk-load.ts';
import { contentOfBackup } from './load/contents.ts';
import { momentId } from './manifest.ts';
import { restoreByTransactions, type Restored, type TransactionsOptions } from './restore-by-transactions.ts';

export interface RestoreOptions extends Omit<TransactionsOptions, 'hasLedger' | 'keepsDiscarded'> {
  /** Also restore users and roles. */
  readonly access?: boolean | undefined;
  readonly blockBytes?: number;
  /** Receives notices for the operator that are not errors. */
  readonly onNote?: (note: string) => void;
}

export async function restoreCluster(
  cluster: RawCluster,
  backup: Backup,
  options: RestoreOptions = {},
): Promise<Restored> {
  const access = options.access === true ? await accessFor(cluster, backup) : null;
  const { hasLedger } = await backup.verify(options.onProgress);
  const restored = await restoreRows(cluster, backup, { ...options, hasLedger });
  await cluster.resumeLedger(() => backup.storedRows());
  await cluster.recordBackup(0, { source: momentId(backup.manifest) });
  // Done last, because it may close this session.
  if (access !== null) await cluster.writeAccess(access);
  return restored;
}

async function restoreRows(
  cluster: RawCluster,
  backup: Backup,
  options: RestoreOptions & TransactionsOptions,
): Promise<Restored> {
  const { onProgress, onNote, blockBytes, hasLedger } = options;
  const total = backup.manifest.sums.keys;
  const keepsDiscarded = await cluster.hasLevel(levelOfDiscardedWrites);
  const loaded = await bulkLoad(cluster, contentOfBackup(backup, onProgress, keepsDiscarded), {
    what: 'restoring',
    total,
    onProgress,
    blockBytes,
    hasLedger,
  });
  if (typeof loaded === 'object') {
    const { malformed, ...counts } = loaded;
    return { ...counts, ...(malformed > 0 && { malformed }) };
  }
  // A cluster with keys may hold this backup already, or a part of it.
  if (loaded !== 'not-empty') onNote?.(slowerBecause[loaded]);
  return restoreByTransactions(cluster, backup, { ...options, keepsDiscarded });
}

async function accessFor(cluster: RawCluster, backup: Backup): Promise<Uint8Array> {
  const access = await backup.access();
  if (access === null)
    throw new BackupFault('refused', `${backup.folder.path} has no users and roles. Restore it without --access.`);
  if ((await cluster.readAccess()) !== 'not-allowed') return access;
  throw new BackupFault(
    'refused',
    '--access needs a cluster with logins, and the admin right. Log in as an administrator.',
  );
}
