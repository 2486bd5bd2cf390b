/** A finished backup and the chain of backups that it depends on. */
import { prefixesKey } from '../formats/ledger/rows.ts';
import { isSpaceRow, spaceIdOfRow, type SpaceRecords } from '../formats/space-record.ts';
import { isDeepStrictEqual } from 'node:util';
import type { Layout } from '../formats/blocks/leaves.ts';
import { workFeatures } from '../jobs/queue/rows/general-pause.ts';
import { featurePrefix } from '../keys/feature-keys.ts';
import { select } from '../ranges/selector.ts';
import { isInHoldRange } from '../wire/placement/hold-range.ts';
import { BackupFault, damaged } from './fault.ts';
import { contentOf, type Folder } from './folder.ts';
import { blockFilePattern } from './format2/block-file.ts';
import { checkBlockFiles, checkSizes } from './format2/block-files.ts';
import { Chain } from './format2/chain.ts';
import { accessName, draftName, manifestName, readManifest, type Manifest, type OnProgress } from './manifest.ts';
import {
  addTo,
  addUnordered,
  allKeys,
  detached,
  merge,
  noSums,
  sumsInWords,
  type Bounds,
  type Row,
  type Sums,
} from './rows.ts';
import { readSealed, readSegments, segmentPattern } from './segments.ts';
import { Sorter } from './restore/sorter.ts';

export const isRowFile = (name: string): boolean => segmentPattern.test(name) || blockFilePattern.test(name);

/** The rows of queues, sagas and workflows, in key order. */
export const workBounds: readonly Bounds[] = workFeatures.map(
  (feature) => select({ startsWith: featurePrefix(feature) }, 1).range,
);

/** The kinds of rows that a restore treats specially. */
export type Contents = Record<'hasLedger' | 'hasHolds' | 'hasWork', boolean> & { readonly spaceRecords: SpaceRecords };

export const noContents = (): Contents => ({
  hasLedger: false,
  hasHolds: false,
  hasWork: false,
  spaceRecords: new Map(),
});

export function noteContents(contents: Contents, rows: readonly Row[]): void {
  contents.hasLedger ||= rows.some(({ key }) => key === prefixesKey);
  contents.hasHolds ||= rows.some(({ key }) => isInHoldRange(key));
  contents.hasWork ||= rows.some(({ key }) => workBounds.some(({ from, to }) => key >= from && key < to));
  for (const { key, value } of rows)
    if (value !== null && isSpaceRow(key)) contents.spaceRecords.set(spaceIdOfRow(key), Uint8Array.from(value));
}

export class Backup {
  readonly folder: Folder;
  readonly manifest: Manifest;
  /** The chain from the full backup to this one. */
  readonly chain: readonly Backup[];
  /** The range of a backup in format 2 that was sorted last. */
  #sorted: (Bounds & { readonly sorter: Sorter }) | null = null;

  /** `known` is not read again if it is the base. */
  static async open(folder: Folder, known?: Backup): Promise<Backup> {
    const manifest = await readManifest(folder);
    if (manifest === null) throw await whyNone(folder);
    return known !== undefined && manifest.since?.id === known.id
      ? new Backup(folder, manifest, known)
      : withBases(folder, manifest);
  }

  constructor(folder: Folder, manifest: Manifest, base: Backup | null) {
    this.folder = folder;
    this.manifest = manifest;
    this.chain = [...(base?.chain ?? []), this];
  }

  /** Whether a release before 0.6.0 has stored all of it. */
  get isBefore060(): boolean {
    return /^0\.[1-5]\./.test(this.manifest.release);
  }

  get id(): string {
    return this.manifest.id;
  }

  /**
   * The rows that the cluster held at the backup's read timestamp, in key order. In format 2, the first call for a
   * range reads the whole backup and sorts the range.
   */
  async *rows(bounds: Bounds = allKeys, onProgress?: OnProgress): AsyncGenerator<readonly Row[]> {
    if (this.manifest.format === 2) return yield* (await this.#sort(bounds, onProgress)).sorted();
    const [full = [], ...increments] = this.chain.map((backup) =>
      readSegments(backup, backup.manifest.written.files, bounds),
    );
    if (increments.length === 0) return yield* full;
    const later = (_earlier: Row, row: Row): Row => row;
    // Merge the incremental backups first, so that the rows of the large full backup pass through only one join.
    for await (const batch of merge([full, merge(increments, later)], later))
      yield batch.filter(({ value }) => value !== null);
  }

  /** All rows, in the order of the files: key order in format 1, table order in format 2. */
  async *storedRows(verifies = false): AsyncGenerator<readonly Row[]> {
    if (this.manifest.format === 1) return yield* this.rows();
    yield* (await Chain.open(this.chain, this.manifest.layout as Layout)).rows(verifies);
  }

  async #sort({ from, to }: Bounds, onProgress: OnProgress | undefined): Promise<Sorter> {
    if (this.#sorted?.from === from && this.#sorted.to === to) return this.#sorted.sorter;
    const sorter = this.newSorter();
    let done = 0;
    for await (const batch of this.storedRows()) {
      await sorter.add(batch.filter(({ key }) => key >= from && key < to).map(detached));
      onProgress?.({
        what: 'sorting the backup',
        done: (done += batch.length),
        total: this.manifest.sums.keys,
        unit: 'keys',
      });
    }
    this.#sorted = { from, to, sorter };
    return sorter;
  }

  newSorter(): Sorter {
    return new Sorter(
      () => this.folder.scratch(),
      () => {
        throw damaged(`${this.folder.path} has a key twice`);
      },
    );
  }

  /** Adds a row to sums that are to be compared with the manifest's. Format 1 needs the rows in key order. */
  addTo(sums: Sums, row: Row): void {
    (this.manifest.format === 1 ? addTo : addUnordered)(sums, row);
  }

  /** Checks the files that an incremental backup would rely on without reading them. In format 1 it reads them all. */
  async checkAsBase(): Promise<void> {
    if (this.manifest.format === 1) return;
    for (const backup of this.chain) {
      // An object store checks its own data, and would charge for a download of the whole chain at every backup.
      const sizes = await backup.folder.sizes?.();
      if (sizes === undefined) await checkBlockFiles(backup, backup.manifest.written.files);
      else checkSizes(backup, backup.manifest.written, sizes);
    }
  }

  async access(): Promise<Uint8Array | null> {
    return this.manifest.access === 'included' ? readSealed(this, accessName) : null;
  }

  /** Reads and checks everything that a restore would read. */
  async verify(onProgress?: OnProgress): Promise<Contents> {
    const contents = noContents();
    const found = noSums();
    const expected = this.manifest.sums;
    await this.access();
    for await (const batch of this.storedRows(true)) {
      for (const row of batch) this.addTo(found, row);
      noteContents(contents, batch);
      onProgress?.({ what: 'checking the backup', done: found.keys, total: expected.keys, unit: 'keys' });
    }
    if (isDeepStrictEqual(found, expected)) return contents;
    throw damaged(`${this.folder.path} holds ${sumsInWords(found)}, but its manifest says ${sumsInWords(expected)}`);
  }
}

/** Refuses a backup of another cluster or timeline. */
export function checkOrigin(
  folder: Folder,
  manifest: Manifest,
  here: Pick<Manifest, 'cluster' | 'line'>,
  advice: string,
): void {
  if (manifest.line !== here.line)
    throw new BackupFault('refused', `${otherOrigin(folder, manifest, here.cluster)} ${advice}`);
}

export function otherOrigin({ path }: Folder, { cluster }: Pick<Manifest, 'cluster'>, here: string): string {
  const which =
    cluster === here
      ? `also named "${here}", or of this one before it was restored`
      : `"${cluster}", and this is "${here}"`;
  return `${path} is a backup of another cluster, ${which}.`;
}

async function whyNone(folder: Folder): Promise<BackupFault> {
  const names = await contentOf(folder);
  if (names.includes(draftName)) {
    return new BackupFault(
      'damaged',
      `${folder.path} is an unfinished backup. To resume it, repeat the command or call that started it.`,
    );
  }
  if (names.some(isRowFile)) return damaged(`${folder.path}/${manifestName} is missing`);
  const advice = names.includes('point.json')
    ? 'It is a recovery point of one node, for dtp restore'
    : 'Specify a directory written by dtp backup';
  return new BackupFault('absent', `${folder.path}: there is no backup. ${advice}.`);
}

async function withBases(folder: Folder, manifest: Manifest): Promise<Backup> {
  return new Backup(folder, manifest, manifest.since && (await findBase(folder, manifest.since)));
}

/**
 * Looks for the base at its recorded path, then under any name beside this backup: backups get renamed and collected
 * from other disks.
 */
async function findBase(folder: Folder, { id, path }: NonNullable<Manifest['since']>): Promise<Backup> {
  const named = folder.folder(path);
  const manifest = await readManifest(named);
  if (manifest?.id === id) return withBases(named, manifest);
  const parent = folder.folder('..');
  for (const name of await contentOf(parent)) {
    // Ignore errors from unrelated directories.
    if ((await readManifest(parent.folder(name)).catch(() => null))?.id === id) return Backup.open(parent.folder(name));
  }
  const target = await folder.target();
  if (target !== null) return findBase(target, { id, path });
  throw damaged(`${folder.path} is an incremental backup, and its base ${named.path} is missing`);
}
