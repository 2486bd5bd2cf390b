/** What Compose and Kubernetes share for `--backup`. The service logs in as a user of its own, and gets no key of a node. */
import path from 'node:path';
import { dataFolder, nameInFolder } from './image.ts';
import { keyFilesOf } from './master-keys.ts';
import type { Deployment } from './target.ts';

export const backupUser = 'dtp-backup';
/** The service uploads its last changes for up to two minutes. */
export const backupGraceSeconds = 130;

export interface BackupService {
  readonly command: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  /** Relative to the configuration. */
  readonly secrets: readonly string[];
}

export function backupService(deployment: Deployment): BackupService {
  const { backup, keepFor = '7d' } = deployment.settings;
  const authority = deployment.file.tls && nameInFolder(deployment, deployment.file.tls.authority);
  const stem = path.posix.join(authority ?? '', '..', `user.${backupUser}`);
  return {
    command: [
      'backup',
      typeof backup === 'string' ? backup : `${dataFolder}/series`,
      '--continuous',
      '--keep-for',
      keepFor,
      // The service cannot log in.
      ...(authority === undefined || deployment.config.login === 'none' ? ['--without-access'] : []),
      '--json',
    ],
    variables: {
      TMPDIR: dataFolder,
      DTP_BACKUP_CACHE: `${dataFolder}/cache`,
      ...(authority && { DTP_TLS_CERTIFICATE: `${stem}.pem` }),
    },
    secrets: [...(authority === undefined ? [] : [authority, `${stem}.pem`, `${stem}.key`]), ...keyFilesOf(deployment)],
  };
}

/** `dtp` is the command that runs as an administrator. A backup needs that role to include the users. */
export const backupSteps = ({ settings, config }: Deployment, dtp: string): string[] =>
  settings.backup && config.login !== 'none' ? [`${dtp} user add ${backupUser} --role admin --certificate`] : [];
