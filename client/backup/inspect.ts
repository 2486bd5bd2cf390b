/** Lists and verifies backups, which needs no cluster. */
import type { BackupInfo } from './api-types.ts';
import { Backup } from './backup.ts';
import { BackupFault, damaged } from './fault.ts';
import { contentOf, type Folder } from './folder.ts';
import type { OnProgress } from './manifest.ts';
import { namesInSeries } from './series.ts';
import { Catalog } from './stream/catalog.ts';
import { spansOf, type Span } from './stream/spans.ts';
import { SeriesVerifier } from './verify-chain.ts';

export function infoOf({
  folder,
  chain,
  manifest: { format, cluster, instant, time, sums, written, access },
}: Backup): BackupInfo {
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

export interface Inspection {
  readonly verify: ((backup: { verify(onProgress?: OnProgress): Promise<void> }) => Promise<unknown>) | undefined;
  readonly onBackup: (backup: Backup) => void;
  readonly onSpan: (span: Span) => void;
  readonly onFault: (path: string, fault: BackupFault) => void;
}

/** Processes every backup of a series, and then rejects if some are unusable. */
export async function inspectAll(folder: Folder, { verify, onBackup, onSpan, onFault }: Inspection): Promise<void> {
  const { backups: names, runs } = await Catalog.of(folder);
  if (names.length === 0 && runs.length > 0)
    throw damaged(`${folder.path} has a stream of changes, but all its backups are missing`);
  const faults: BackupFault[] = [];
  const opened = await openAll(names.length === 0 ? [folder] : names.map((name) => folder.folder(name)));
  const verifier = new SeriesVerifier([...opened.values()].filter((each) => each instanceof Backup));
  let backup: Backup | undefined;
  for (const [each, found] of opened) {
    try {
      if (found instanceof BackupFault) throw found;
      backup = found;
      await verify?.({ verify: (onProgress) => verifier.verify(found, onProgress) });
      // For a single backup, list its whole chain, because --at can select any backup in it.
      for (const shown of names.length === 0 && !verify ? backup.chain : [backup]) onBackup(shown);
    } catch (error) {
      if (!(error instanceof BackupFault) || names.length === 0) throw error;
      const name = folder.pathTo(each);
      // A running schedule may have pruned this backup in the meantime.
      if (!(await namesInSeries(folder)).includes(name)) continue;
      // Sync tools leave the empty directories of pruned backups.
      if (backup === undefined && name !== names.at(-1) && (await contentOf(each)).length === 0) continue;
      faults.push(error);
      onFault(each.path, error);
    }
  }
  const spans = faults.some(({ kind }) => kind === 'refused') ? [] : await spansOf(folder, verify !== undefined);
  spans.forEach(onSpan);
  const kind = faults.every((fault) => fault.kind === 'refused') ? 'refused' : 'damaged';
  if (faults.length > 0)
    throw new BackupFault(kind, `${faults.length} of ${names.length} can't be restored: ${faults[0]?.message}`);
  const damage = spans.find(({ fault }) => fault !== undefined)?.fault;
  if (damage !== undefined) throw new BackupFault('damaged', `the stream of changes has a gap: ${damage}`);
}

async function openAll(folders: readonly Folder[]): Promise<Map<Folder, Backup | BackupFault>> {
  const opened = new Map<Folder, Backup | BackupFault>();
  let last: Backup | undefined;
  for (const folder of folders) {
    try {
      opened.set(folder, (last = await Backup.open(folder, last)));
    } catch (error) {
      if (!(error instanceof BackupFault)) throw error;
      opened.set(folder, error);
    }
  }
  return opened;
}
