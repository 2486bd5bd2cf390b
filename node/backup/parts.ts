/** The components that serve backups and bulk loads. */
import { BackupReads, type BackupReadsOptions } from './backup-reads.ts';
import { BlockAnswers, type BlockAnswersOptions } from './block-answers.ts';
import { FlushRequests } from './flush-requests.ts';
import { LastBackup, type LastBackupOptions } from './last-backup.ts';
import { LeadNotes, type LeadNotesOptions } from './lead-notes.ts';
import { LoadRequests, type LoadRequestsOptions } from './load-requests.ts';
import { Loading, type LoadingOptions } from './loading.ts';
import { WriteFence, type WriteFenceOptions } from './write-fence.ts';

export interface BackupParts {
  readonly backupReads: BackupReads;
  readonly blockAnswers: BlockAnswers;
  readonly flushRequests: FlushRequests;
  readonly lastBackup: LastBackup;
  readonly loading: Loading;
  readonly loadRequests: LoadRequests;
  readonly writeFence: WriteFence;
}

export function backupPartsOf(
  options: BackupReadsOptions &
    BlockAnswersOptions &
    Omit<LastBackupOptions, 'writeFence' | 'leadNotes'> &
    LeadNotesOptions &
    WriteFenceOptions &
    LoadingOptions &
    Omit<LoadRequestsOptions, 'loading'>,
): BackupParts {
  const loading = new Loading(options);
  const writeFence = new WriteFence(options);
  const lastBackup = new LastBackup({ ...options, writeFence, leadNotes: new LeadNotes(options) });
  return {
    backupReads: new BackupReads(options),
    blockAnswers: new BlockAnswers(options),
    flushRequests: new FlushRequests({ ...options, lastBackup }),
    lastBackup,
    loading,
    loadRequests: new LoadRequests({ ...options, loading }),
    writeFence,
  };
}
