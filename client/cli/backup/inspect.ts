/** `dtp backup --list` and `--verify`, which need no cluster. */
import type { Backup } from '../../backup/backup.ts';
import type { Folder } from '../../backup/folder.ts';
import { infoOf, inspectAll } from '../../backup/inspect.ts';
import { ownerOf } from '../../backup/stream/handover.ts';
import type { Target } from '../../backup/target.ts';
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
    onSpan: ({ kind, from, to, run, fault }) => {
      const what = kind === 'gap' ? 'gap: no moment' : 'continuous: every moment';
      const where = run === undefined ? '' : ` (run ${run})`;
      const words = `${what} between ${from.time} and ${to.time} can be restored${where}${fault ? `: ${fault}` : ''}`;
      terminal.out(json ? JSON.stringify({ stream: kind, from, to, run, fault, verified: verify }) : words);
    },
    onFault: (backup, { message }) =>
      terminal.out(json ? JSON.stringify({ backup, fault: message }) : `${backup}: unusable: ${message}`),
  });
}

export async function showOwner(target: Target, { json }: { json?: boolean }, terminal: Terminal): Promise<void> {
  const owner = await ownerOf(target);
  if (json === true) return terminal.out(JSON.stringify({ series: target.path, owner }));
  if (owner === null) return terminal.out(`${target.path} has no owner.`);
  const { cluster, host, run, time, stopped } = owner;
  terminal.out(`${target.path} belongs to "${cluster}"${host === null ? '' : `, backed up from ${host}`}.`);
  if (run === null) terminal.out(`Its newest state is of ${time}.`);
  else terminal.out(`Run ${run} ${stopped ? 'stopped' : 'was last heard from'} at ${time}.`);
}
