/**
 * Tells a continuous backup whether the directory is open in a handle that has no backup, and so may write after the last upload.
 * Each such handle shares a lock, which outlasts pauses and moves of the node, and ends with its process. The handles with a backup
 * share another lock, whose file stays as a sign that the directory has had one.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Attachment } from '../../client/wire/embedded.ts';
import { lockFile, shareFile } from '../runtime/file-lock.ts';

const lockNames = { unprotected: '.no-backup.lock', protected: '.with-backup.lock' };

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
  const lock = attempt(() => shareFile(isProtected ? withBackup : without));
  const detach = attachment.detach.bind(attachment);
  return Object.assign(
    attachment,
    { detach: () => detach().finally(() => lock?.release()) },
    isProtected
      ? { hasUnprotected: () => isHeld(without) }
      : { missesBackup: () => existsSync(withBackup) && !isHeld(withBackup) },
  );
}

function isHeld(file: string): boolean {
  const probe = attempt(() => lockFile(file));
  probe?.release();
  return probe === null;
}
