/** The state of a cluster at a moment: a backup, and the stream's changes from there up to the moment. */
import { prefixesKey } from '../../formats/ledger/rows.ts';
import { accessKey } from '../../wire/auth/access-record.ts';
import { Backup } from '../backup.ts';
import { placed, unplaced } from '../load/table-order.ts';
import { momentId, type OnProgress } from '../manifest.ts';
import { detached, merge, noSums, type Row } from '../rows.ts';
import { Sorter } from '../sorter.ts';
import type { Point } from './spans.ts';

const newer = (a: Row, b: Row): Row => (b.version > a.version ? b : a);

export class Moment extends Backup {
  readonly #base: Backup;
  readonly #changes: Sorter;
  #users: Row | null = null;

  /** The manifest has the sums of the base until `verify` has run. */
  constructor(base: Backup, point: Point) {
    const manifest = { ...base.manifest, ...point, sums: { ...base.manifest.sums } };
    // Format 2 promises no order of rows unless there is a layout, so it also describes a base in format 1.
    super(base.folder, { ...manifest, format: 2, id: momentId(manifest) }, base);
    this.#base = base;
    this.#changes = new Sorter(() => base.folder.scratch(), newer);
  }

  /** Takes the rows of a segment. The changes of a transaction share a version, so none is taken in part. */
  async add(rows: readonly Row[]): Promise<void> {
    const changes: Row[] = [];
    for (const row of rows) {
      if (row.version <= this.#base.manifest.instant || row.version > this.manifest.instant) continue;
      if (row.key === accessKey) this.#users = newer(this.#users ?? row, row);
      else changes.push(this.#inOrderOfBase(detached(row)));
    }
    await this.#changes.add(changes);
  }

  override async *storedRows(verifies = false): AsyncGenerator<readonly Row[]> {
    for await (const batch of merge([this.#baseRows(verifies), this.#changes.sorted()], newer)) {
      const values = batch.filter(({ value }) => value !== null);
      yield this.manifest.layout === undefined ? values : values.map(unplaced);
    }
  }

  override async access(): Promise<Uint8Array | null> {
    return this.#users?.value ?? this.#base.access();
  }

  override async verify(onProgress?: OnProgress): Promise<{ readonly hasLedger: boolean }> {
    const sums = noSums();
    let hasLedger = false;
    await this.access();
    for await (const batch of this.storedRows(true)) {
      for (const row of batch) this.addTo(sums, row);
      hasLedger ||= batch.some(({ key }) => key === prefixesKey);
      onProgress?.({ what: 'checking the backup', done: sums.keys, total: null, unit: 'keys' });
    }
    Object.assign(this.manifest.sums, sums);
    return { hasLedger };
  }

  async *#baseRows(verifies: boolean): AsyncGenerator<Row[]> {
    for await (const batch of this.#base.storedRows(verifies)) yield batch.map((row) => this.#inOrderOfBase(row));
  }

  #inOrderOfBase(row: Row): Row {
    const { layout } = this.manifest;
    return layout === undefined ? row : placed(row, layout.partitions);
  }
}
