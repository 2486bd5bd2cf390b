/** `dtp backup --list` and `--verify`, which need no cluster. */
import type { Backup } from '../../backup/backup.ts';
import type { Folder } from '../../backup/folder.ts';
import { infoOf, inspectAll } from '../../backup/inspect.ts';
import { withProgress } from '../output/progress.ts';
import { size, type Terminal } from '../output/terminal.ts';
import { counted } from './bulk.ts';

export function backupInWords({ folder, chain, manifest }: Backup): string {
  const { cluster, time, since, sums, written, access } = manifest;
  const kind = since === null ? 'full' : `incremental, ${written.values} changed and ${written.deletions} deleted`;
  const plain = chain.find((each) => each.folder.isEncrypted !== true)?.folder.path;
  const protection = plain === undefined ? ', encrypted' : `, based on plain text in ${plain}`;
  const encrypted = folder.isEncrypted === true ? protection : '';
  const content = `${counted(sums.keys, 'key')}${access === 'included' ? ' and the users' : ''}`;
  return `${folder.path}: ${content} of "${cluster}" as of ${time}; ${kind}${encrypted}, ${size(written.bytes)}`;
}

export function inspectBackups(
  folder: Folder,
  options: { verify?: boolean; json?: boolean },
  terminal: Terminal,
): Promise<void> {
  const { verify = false, json = false } = options;
  return inspectAll(folder, {
    verify: verify ? (backup) => withProgress(terminal, options, (show) => backup.verify(show)) : undefined,
    onBackup: (backup) =>
      terminal.out(
        json
          ? JSON.stringify({ ...infoOf(backup), verified: verify })
          : `${backupInWords(backup)}${verify ? '; verified' : ''}`,
      ),
    onSpan: ({ kind, from, to, fault }) => {
      const what = kind === 'gap' ? 'gap: no moment' : 'continuous: every moment';
      const words = `${what} between ${from.time} and ${to.time} can be restored${fault ? `: ${fault}` : ''}`;
      terminal.out(json ? JSON.stringify({ stream: kind, from, to, fault, verified: verify }) : words);
    },
    onFault: (backup, { message }) =>
      terminal.out(json ? JSON.stringify({ backup, fault: message }) : `${backup}: unusable: ${message}`),
  });
}
