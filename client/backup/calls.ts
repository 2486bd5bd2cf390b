/** The public backup functions. Only this part is loaded with the client. */
import type { Router } from '../connection/routing.ts';
import type { BackupInfo, BackupStoreOptions } from './api-types.ts';
import { loadApi } from './load-api.ts';

type Api = Awaited<ReturnType<typeof loadApi>>;
let loaded: Api | undefined;

export const backupApi = async (): Promise<Api> => (loaded ??= await loadApi());

/** Ends the router's backups and schedules, and closes it when they have released their locks. */
export function closeWithBackups(router: Router): Promise<void> {
  return loaded === undefined ? router.close() : loaded.close(router);
}

/** The backups of a series, or a backup and its bases, oldest first. It needs no database. */
export async function listBackups(source: string | URL, options: BackupStoreOptions = {}): Promise<BackupInfo[]> {
  return (await backupApi()).inspect('listBackups', source, options);
}

/** Reads and checks every file that a restore needs, of a backup or a whole series. Rejects with `backup-damaged`. */
export async function verifyBackups(source: string | URL, options: BackupStoreOptions = {}): Promise<BackupInfo[]> {
  return (await backupApi()).inspect('verifyBackups', source, options);
}
