/** The components that serve backups. */
import { BackupReads, type BackupReadsOptions } from './backup-reads.ts';
import { BlockAnswers, type BlockAnswersOptions } from './block-answers.ts';

export interface BackupParts {
  readonly backupReads: BackupReads;
  readonly blockAnswers: BlockAnswers;
}

export function backupPartsOf(options: BackupReadsOptions & BlockAnswersOptions): BackupParts {
  return { backupReads: new BackupReads(options), blockAnswers: new BlockAnswers(options) };
}
