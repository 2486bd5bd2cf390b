/** The components that serve backups and bulk loads. */
import { BackupReads, type BackupReadsOptions } from './backup-reads.ts';
import { BlockAnswers, type BlockAnswersOptions } from './block-answers.ts';
import { LastBackup, type LastBackupOptions } from './last-backup.ts';
import { LoadRequests, type LoadRequestsOptions } from './load-requests.ts';
import { Loading, type LoadingOptions } from './loading.ts';

export interface BackupParts {
  readonly backupReads: BackupReads;
  readonly blockAnswers: BlockAnswers;
  readonly lastBackup: LastBackup;
  readonly loading: Loading;
  readonly loadRequests: LoadRequests;
}

export function backupPartsOf(
  options: BackupReadsOptions &
    BlockAnswersOptions &
    LastBackupOptions &
    LoadingOptions &
    Omit<LoadRequestsOptions, 'loading'>,
): BackupParts {
  const loading = new Loading(options);
  return {
    backupReads: new BackupReads(options),
    blockAnswers: new BlockAnswers(options),
    lastBackup: new LastBackup(options),
    loading,
    loadRequests: new LoadRequests({ ...options, loading }),
  };
}
