/** The options and results of `db.backup`, `db.restore`, `listBackups` and `verifyBackups`. */
import type { EncryptionOptions } from '../formats/encryption/options.ts';
import type { Work } from '../wire/messages/work.ts';

export interface S3Credentials {
  /** As in `AWS_ACCESS_KEY_ID`. */
  readonly accessKeyId: string;
  /** As in `AWS_SECRET_ACCESS_KEY`. */
  readonly secretAccessKey: string;
  /** Needed only with temporary credentials. */
  readonly sessionToken?: string | undefined;
}

/** Each defaults to its environment variable. */
export interface S3Options {
  /** The URL of a store other than Amazon S3. */
  endpoint?: string | undefined;
  /** By default AWS_REGION, AWS_DEFAULT_REGION or `us-east-1`. */
  region?: string | undefined;
  /** A function is called again after a minute, and when the store rejects its result. */
  credentials?: S3Credentials | (() => S3Credentials | Promise<S3Credentials>) | undefined;
  /** Asks the store to encrypt each upload, as some bucket policies demand. With `kmsKeyId`, the default is `aws:kms`. */
  serverSideEncryption?: 'AES256' | 'aws:kms' | 'aws:kms:dsse' | undefined;
  /** The ID, alias or ARN of the KMS key for server-side encryption. */
  kmsKeyId?: string | undefined;
  /** The URL of an HTTP proxy that every request must use, or false for none. */
  proxy?: string | false | undefined;
}

export interface BackupStoreOptions {
  /** The settings for an `s3://` location. */
  s3?: S3Options | undefined;
  /** By default the key that was passed to `open`, or else that of DTP_ENCRYPTION_KEY_FILE or DTP_ENCRYPTION_KEY. */
  encryption?: EncryptionOptions | undefined;
  /** How long each step is retried; by default 60,000. The whole call has no limit. */
  timeoutMs?: number | undefined;
  /** Cancels the call. */
  signal?: AbortSignal | undefined;
  /** Called with the progress of the current step. */
  onProgress?: ((work: Work) => void) | undefined;
  /** Receives notices that are not errors, such as why a backup is a full one. */
  onNote?: ((note: string) => void) | undefined;
}

export interface BackupOptions extends BackupStoreOptions {
  /** Writes only the changes since this backup. */
  since?: string | URL | undefined;
  /** A version or a time within the history window. */
  at?: number | Date | undefined;
  /** Adds to a series, and retains this many of its backups and their bases. */
  keep?: number | undefined;
  /** Adds to a series, and retains all that is needed to restore this far back. With `keep`, both apply. */
  keepForMs?: number | undefined;
  /** One in this many backups of the series is full. By default `keep`, and at most 24. */
  fullEvery?: number | undefined;
  /** Writes plain text, although the database is encrypted. */
  unencrypted?: boolean | undefined;
  /** Leaves out users and roles. Otherwise a database that has any refuses a backup without the admin right. */
  withoutAccess?: boolean | undefined;
}

export interface BackupScheduleOptions extends Omit<BackupOptions, 'since' | 'at'> {
  /** Adds a backup to the series at this interval, from a second to 24 days. */
  everyMs: number;
  /** Also stores every change within a second, so that any moment can be restored. */
  continuous?: boolean | undefined;
  /** Called after each completed backup. */
  onBackup?: ((backup: BackupInfo) => void) | undefined;
  /** Receives every failure; by default they are warnings. The schedule tries again within 30 s. */
  onError?: ((error: Error) => void) | undefined;
}

/** `everyMs` defaults to an hour. `onError` also receives gaps and a lag above `lagMsMax`. */
export interface ContinuousBackupOptions extends Partial<BackupScheduleOptions> {
  continuous: true;
  /** The least time between two uploads of changes; by default 400, and at most half an hour. */
  intervalMs?: number | undefined;
  /** A larger lag raises the alert; by default `intervalMs` plus 600. */
  lagMsMax?: number | undefined;
  /** Whether `stop` and `db.close` reject if the last changes could not be stored; by default true. */
  rejectOnClose?: boolean | undefined;
  /** How long `stop` and `db.close` may go on uploading, as long as they make progress; by default 120,000. */
  closeTimeoutMs?: number | undefined;
}

/** The option `backup` of `open`. */
export interface OpenBackupOptions extends Partial<ContinuousBackupOptions> {
  /** The series: a directory or `s3://bucket/prefix`. */
  target: string | URL;
  /** How long to wait for the series' owner to stop; by default 120,000. */
  waitMs?: number | undefined;
  /** Rejects with `backup-refused` instead of restoring the last state of a writer that did not stop cleanly. */
  requireCleanEnd?: boolean | undefined;
  /** Restores without waiting for the owner, pauses the restored work, and never writes to the series. */
  drill?: boolean | undefined;
  /** Whether a restore pauses all queues, schedules, sagas and workflows until `db.queues.resumeAll()`; by default in a drill. */
  pauseWork?: boolean | undefined;
}

export interface BackupSchedule extends AsyncDisposable {
  /** The latest failure since this process last took a backup, or caught up with the changes. */
  readonly error: Error | undefined;
  /** Stores a continuous backup's last changes, interrupts a backup, and releases the lock. `db.close` does so too. */
  stop(): Promise<void>;
}

export interface RestoreOptions extends BackupStoreOptions {
  /** Selects this moment of a continuous backup, or else the newest backup at or before it. */
  at?: number | Date | undefined;
  /** Rejects with `backup-refused` if `at` is a time that the store's clock does not confirm. */
  requireConfirmedTime?: boolean | undefined;
  /** Rejects with `backup-refused` instead of restoring the last state of a writer that did not stop cleanly. */
  requireCleanEnd?: boolean | undefined;
  /** Restores from this run and its ancestors, also if another database has taken the series over since. */
  run?: number | undefined;
  /** Marks the database as a rehearsal, which never becomes the owner of a series. */
  drill?: boolean | undefined;
  /** Whether all jobs, schedules, sagas and runs wait for `db.queues.resumeAll()`; by default in a drill or at an earlier moment. */
  pauseWork?: boolean | undefined;
  /** Also restores users and roles. */
  access?: boolean | undefined;
}

/** The fields of `dtp backup --json`. */
export interface BackupInfo {
  /** Its directory or URL. */
  readonly backup: string;
  /** The version of the file format. */
  readonly format: number;
  /** Whether reading it needs a master key. */
  readonly encrypted: boolean;
  /** The name of the cluster that was backed up. */
  readonly cluster: string;
  /** The version of the snapshot. */
  readonly instant: number;
  /** The time of the snapshot, in ISO 8601. */
  readonly time: string;
  /** The base of an incremental backup. */
  readonly since: string | null;
  /** The number of keys in the whole database, also in an incremental backup. */
  readonly keys: number;
  /** The size of the whole database's data. `written` has the size of the files. */
  readonly bytes: number;
  /** The content of this backup's own files. */
  readonly written: Readonly<Record<'values' | 'deletions' | 'files' | 'bytes', number>>;
  /** Whether users and roles are included. `none`: the database had none. `not-allowed`: they were left out. */
  readonly access: 'included' | 'none' | 'not-allowed';
  /** In a listing of a continuous backup: every moment from `time` up to this one can be restored. */
  readonly restorableUntil?: string;
}

export interface RestoreResult extends Pick<BackupInfo, 'backup' | 'cluster' | 'instant' | 'time' | 'keys'> {
  /** The keys that this call wrote. */
  readonly written: number;
  /** The keys that it skipped because they have expired. */
  readonly expired: number;
  /** If the work is paused: the number of paused queues, sagas and workflows. */
  readonly paused?: number;
  /** Set if the source did not end cleanly, or if only its own clock shows that this is the state at the time `at`. */
  readonly warning?: string;
}
