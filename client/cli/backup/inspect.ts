/** `dtp backup --list` and `--verify`, which need no cluster. */
import { Backup } from '../../backup/backup.ts';
import { BackupFault } from '../../backup/fault.ts';
import type { Folder } from '../../backup/folder.ts';
import { namesInSeries } from '../../backup/series.ts';
import { withProgress } from '../output/progress.ts';
import { size, type Terminal } from '../output/terminal.ts';
import { counted } from './bulk.ts';

export function backupAsJson({
  folder,
  chain,
  manifest: { format, cluster, instant, time, sums, written, access },
}: Backup): object {
  return {
    backup: folder.path,
    format,
    encrypted: chain.every((each) => each.folder.isEncrypted === true),
    cluster,
    instant,
    time,
    since: chain.at(-2)?.folder.path ?? null,
    ...sums,
    written,
    access,
  };
}

export function backupInWords({ folder, chain, manifest }: Backup): string {
  const { cluster, time, since, sums, written, access } = manifest;
  const kind = since === null ? 'full' : `incremental, ${written.values} changed and ${written.deletions} deleted`;
  const plain = chain.find((each) => each.folder.isEncrypted !== true)?.folder.path;
  const protection = plain === undefined ? ', encrypted' : `, based on plain text in ${plain}`;
  const encrypted = folder.isEncrypted === true ? protection : '';
  const content = `${counted(sums.keys, 'key')}${access === 'included' ? ' and the users' : ''}`;
  return `${folder.path}: ${content} of "${cluster}" as of ${time}; ${kind}${encrypted}, ${size(written.bytes)}`;
}

/** Processes every backup of a series, even if some are damaged. */
export async function inspectBackups(
  folder: Folder,
  options: { verify?: boolean; json?: boolean },
  terminal: Terminal,
): Promise<void> {
  const { verify = false, json = false } = options;
  const names = await namesInSeries(folder);
  const faults: BackupFault[] = [];
  for (const each of names.length === 0 ? [folder] : names.map((name) => folder.folder(name))) {
    try {
      const backup = await Backup.open(each);
      if (verify) await withProgress(terminal, options, (show) => backup.verify(show));
      // For a single backup, list its whole chain, because --at can select any backup in it.
      for (const shown of names.length === 0 && !verify ? backup.chain : [backup]) {
        if (json) terminal.out(JSON.stringify({ ...backupAsJson(shown), verified: verify }));
        else terminal.out(`${backupInWords(shown)}${verify ? '; verified' : ''}`);
      }
    } catch (error) {
      if (!(error instanceof BackupFault) || names.length === 0) throw error;
      // A running `dtp backup --every` may have pruned this backup in the meantime.
      if (!(await namesInSeries(folder)).includes(folder.pathTo(each))) continue;
      faults.push(error);
      terminal.out(
        json ? JSON.stringify({ backup: each.path, fault: error.message }) : `${each.path}: unusable: ${error.message}`,
      );
    }
  }
  const kind = faults.every((fault) => fault.kind === 'refused') ? 'refused' : 'damaged';
  if (faults.length > 0)
    throw new BackupFault(kind, `${faults.length} of ${names.length} can't be restored: ${faults[0]?.message}`);
}
