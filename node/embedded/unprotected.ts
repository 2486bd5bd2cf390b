/**
 * Tells a continuous backup whether the directory is open in a handle that has no backup, and so may write after the last upload.
 * Each such handle shares a lock, which outlasts pauses and moves of the node, and ends with its process. The handles with a backup
 * share another lock, whose file stays as a sign that the directory has had one, until that backup is retired.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Attachment } from '../../client/wire/embedded.ts';
import { lockFile, shareFile, type FileLock } from '../runtime/file-lock.ts';

const lockNames = { unprotected: '.no-backup.lock', protected: '.with-backup.lock' };
const retryMs = 10;

/** A full disk or a file system without locks only costs a warning, so nothing here throws. */
function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

export function markProtection(attachment: Attachment, directory: string, isProtected: boolean): Attachment {
  const [withBackup, without] = [join(directory, lockNames.protected), join(directory, lockNames.unprotected)];
  let lock: FileLock | null | undefined;
  let retry: NodeJS.Timeout | undefined;
  const share = (): void => {
    lock = attempt(() => shareFile(isProtected ? withBackup : without));
    // Another process is in `isHeld`.
    if (lock === null) retry = setTimeout(share, retryMs).unref();
  };
  const release = (): void => {
    clearTimeout(retry);
    lock?.release();
  };
  share();
  // This only creates the file, because `open` may wait for minutes while another machine takes the series over.
  if (isProtected) release();
  const detach = attachment.detach.bind(attachment);
  return Object.assign(
    attachment,
    { detach: () => detach().finally(release) },
    isProtected
      ? { hasUnprotected: () => isHeld(without), onProtected: share }
      : {
          hasHadBackup: () => existsSync(withBackup),
          missesBackup: () => existsSync(withBackup) && !isHeld(withBackup),
          retireBackup: () => attempt(() => lockFile(withBackup)?.release({ remove: true })),
        },
  );
}

function isHeld(file: string): boolean {
  const probe = attempt(() => lockFile(file));
  probe?.release();
  return probe === null;
}
