/** A backup's metadata. The manifest is written last, so a backup is complete if and only if it has one. */
import { hash } from 'node:crypto';
import type { Layout } from '../formats/blocks/leaves.ts';
import type { Work } from '../wire/messages/work.ts';
import { presentRelease } from '../wire/release.ts';
import type { Key, Version } from '../wire/messages/transaction.ts';
import { tryOr } from '../wire/try-or.ts';
import { BackupFault, damaged } from './fault.ts';
import type { Files } from './folder.ts';
import { guardedFormat, levelOfGuardedBackups } from './level.ts';
import type { Sums } from './rows.ts';

/** Format 1 has rows in key order. Format 2 has blocks in table order, and needs feature level 3. */
export const backupFormats = [1, 2] as const;
export type BackupFormat = (typeof backupFormats)[number];
export const manifestName = 'manifest.json';
export const draftName = 'unfinished.json';
export const accessName = 'access';

export interface Manifest {
  readonly format: BackupFormat;
  readonly release: string;
  /** The feature level of the cluster. Releases before 0.7.0 wrote none. */
  readonly level?: number;
  readonly id: string;
  readonly cluster: string;
  /** The timeline ID. Versions are comparable only within one timeline. */
  readonly line: string;
  readonly instant: Version;
  /** `instant` as a readable date. */
  readonly time: string;
  /** The base of an incremental backup; null for a full one. */
  readonly since: { readonly id: string; readonly path: string } | null;
  /** Totals over all of the cluster's data, also in an incremental backup. */
  readonly sums: Sums;
  /** The content of this backup's own files. */
  readonly written: { values: number; deletions: number; files: number; bytes: number };
  /** Whether users and roles are included. */
  readonly access: 'included' | 'none' | 'not-allowed';
  /** Outside a series: it was taken of a chosen earlier moment. */
  readonly isOfPast?: true | undefined;
  /** The run whose changes apply to this backup. */
  readonly run?: string | undefined;
  /** In a series: the store's time when the backup began. Retention does not depend on the database's clock. */
  readonly storeMs?: number | undefined;
  /** The files with the settings of an embedded database, by their names. */
  readonly settings?: Readonly<Record<string, string>> | undefined;
  readonly isRecorded?: boolean;
  /** Only in format 2. */
  readonly layout?: Layout;
  /** Only in a draft: everything before this key (format 1) or leaf (format 2) has been copied. */
  readonly next?: Key | number;
}

/** Identifies a state of a cluster, whichever files it is restored from. */
export const momentId = ({ line, instant }: Pick<Manifest, 'line' | 'instant'>): string => `${line}@${instant}`;

export type OnProgress = (work: Work) => void;

export interface CopyOptions {
  /** The size of a file before compression. */
  readonly segmentBytes?: number;
  readonly onProgress?: OnProgress;
}

/** The checksum scheme is the same in every format, so that a newer format can be distinguished from corruption. */
export function textOf(manifest: object): Buffer {
  return Buffer.from(`${JSON.stringify({ ...manifest, sha256: hash('sha256', JSON.stringify(manifest)) }, null, 2)}\n`);
}

export function writeManifest(folder: Files, manifest: Manifest): Promise<void> {
  const isGuarded = (manifest.level ?? 0) >= levelOfGuardedBackups;
  const stored = isGuarded ? { ...manifest, format: guardedFormat, fileFormat: manifest.format } : manifest;
  return folder.write(manifest.next === undefined ? manifestName : draftName, textOf(stored));
}

/** Undoes what `writeManifest` does to a manifest of a guarded level. */
function unguarded(stored: Manifest): Manifest {
  const { fileFormat, ...manifest } = stored as Manifest & { fileFormat?: BackupFormat };
  const isGuarded = (stored.format as number) === guardedFormat && fileFormat !== undefined;
  return isGuarded ? { ...manifest, format: fileFormat } : stored;
}

export async function readManifest(folder: Files, name = manifestName): Promise<Manifest | null> {
  const bytes = await folder.read(name);
  if (bytes === null) return null;
  const stored = contentOf(bytes);
  if (stored === null || !textOf(stored).equals(bytes))
    throw damaged(`${folder.path}/${name} is damaged: its checksum is wrong`);
  const manifest = unguarded(stored);
  if (backupFormats.includes(manifest.format)) return manifest;
  throw new BackupFault(
    'refused',
    `${folder.path} was written by a later release, ${manifest.release}, in format ${manifest.format}; ` +
      `this is ${presentRelease.version}, which reads formats ${backupFormats.join(' and ')}. Install ${manifest.release} or later.`,
  );
}

export function contentOf(bytes: Buffer): Manifest | null {
  return tryOr(
    () =>
      JSON.parse(bytes.toString(), (name, value: unknown) =>
        name === 'sha256' ? undefined : value,
      ) as Manifest | null,
    null,
  );
}
