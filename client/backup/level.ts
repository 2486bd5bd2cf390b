/**
 * A release that restores the data of a later feature level would ignore the rules of that level, and write past them. So backups name
 * their level. 0.5.0 and 0.6.0 do not read it, but they refuse a format that they do not know.
 */
import { presentRelease } from '../wire/release.ts';
import { BackupFault } from './fault.ts';

/** From this feature level on, manifests and files of changes have `guardedFormat`. */
export const levelOfGuardedBackups = 7;
export const guardedFormat = 3;

/** `level` is undefined if a release before 0.7.0 has written the backup. */
export function checkKnownLevel(path: string, level: number | undefined): void {
  if (level === undefined || level <= presentRelease.level) return;
  throw new BackupFault(
    'refused',
    `${path} has data of feature level ${level}, and nothing was restored. This is ${presentRelease.version}, ` +
      `which supports level ${presentRelease.level}. Restore it with a later release.`,
  );
}
