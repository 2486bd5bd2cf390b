/**
 * What is done about rows that are not as they were written. The partition is out of sync at once, and from then on its rows are gone
 * through, branch by branch of the digests, some in each turn: damaged ones are removed, and the digests become those of what is left, so
 * that comparing them with others brings back what is missing. Until the last branch is done nobody is asked for that (resync.ts).
 *
 * A row that was removed must be gone once the disk has taken that. Every row that is there must be found by its key, exactly once. And
 * what was mended must stay so. If one of these does not hold, the tree by which LMDB finds its rows is damaged, and nothing that is put
 * there can be relied on: then the node stops, and is to be replaced.
 */
import type { Runtime } from '../runtime/runtime.ts';
import type { RepairStep } from './branch-reading.ts';
import type { SyncState } from './sync-state.ts';
import { damagedTable } from './store-error.ts';
import type { TableWriter } from './checkpoint/table-writer.ts';
import type { Finding, Versions } from './versions.ts';
import { inOrder, waiting, type PeriodicRead } from './cold-reads.ts';

export interface DamageParts {
  readonly versions: () => Versions;
  readonly syncState: SyncState;
  readonly table: TableWriter;
  readonly runtime: Pick<Runtime, 'log' | 'fatal'>;
}

/** Mended in one turn: some milliseconds. */
const branchesPerTurnMax = 256;
const rowsPerTurnMax = 1_024;
/** Of one partition, since the node was started. What goes wrong again and again where it was put right is not the rows. */
const mendsMax = 5;

export class Damage {
  readonly #parts: DamageParts;
  /** Before, what is found is written with what opens the store. */
  #isOpen = false;
  /** How far the partition is that is being mended. */
  #partition = -1;
  #nextBranch = 0;
  #isWithinBranch = false;
  #read: PeriodicRead | undefined;
  /** Rows that had gone astray when they were looked at first. */
  readonly #astray = new Set<string>();
  /** In the partition that is being mended. */
  #foundDamage = false;
  /** More was found meanwhile: it is gone through once more. */
  #isToRepeat = false;
  /** How often something was found in each partition. */
  readonly #mended = new Map<number, number>();
  /** Data rows that were found damaged. */
  rows = 0;

  constructor(parts: DamageParts) {
    this.#parts = parts;
  }

  /** The table may be written from now on. */
  opened(): void {
    this.#isOpen = true;
  }

  found(partition: number, error: Error): void {
    this.rows++;
    this.#parts.runtime.log.error({ partition, error: error.message }, 'a row of the data table is damaged');
    this.markOutOfSync(partition, 'a row of the data table was damaged');
  }

  /**
   * Something that was here is not here any more: the partition is out of sync, and of absent keys it can't be said what became of them.
   */
  markOutOfSync(partition: number, why: string): void {
    const { versions, syncState, table } = this.#parts;
    const isNew = !syncState.damaged.has(partition);
    if (isNew && (this.#mended.get(partition) ?? 0) >= mendsMax) {
      this.#stop(`a partition was repaired ${mendsMax} times, and again ${why}`, partition);
    }
    syncState.damage(partition, why);
    versions().markIncomplete(partition);
    // It may lie in a branch that was mended already. The partition is gone through once more, but not from here on: where a damaged row is
    // asked for again and again, mending would never get to the end.
    if (partition === this.#partition) this.#isToRepeat = true;
    // Before anything is written that removes the damage, or after a crash there would be no damage, and the partition in sync.
    if (this.#isOpen) table.write([...versions().tombstones.puts(partition), syncState.put()], () => {});
  }

  /** Reads a branch and says what it found. */
  check(partition: number, branch: number, rowsMax?: number): Finding {
    const finding = this.#parts.versions().check(partition, branch, rowsMax);
    this.#judge(finding);
    return finding;
  }

  /** Goes on with what is to be mended. To be called now and then. */
  tick(): void {
    const { syncState } = this.#parts;
    let rows = 0;
    for (let count = 0; count < branchesPerTurnMax && rows < rowsPerTurnMax; count++) {
      if (!this.#isOpen || syncState.damaged.size === 0) return;
      rows += this.#mendNext();
    }
  }

  #begin(): void {
    this.#nextBranch = 0;
    this.#isWithinBranch = false;
    this.#foundDamage = false;
    this.#isToRepeat = false;
  }

  #mendNext(): number {
    const { syncState, versions, table } = this.#parts;
    if (!syncState.damaged.has(this.#partition)) {
      this.#partition = syncState.damaged.values().next().value as number;
      this.#begin();
    }
    const partition = this.#partition;
    const branch = this.#nextBranch;
    this.#read ??= versions().cold.periodic(() => this.tick());
    const finding = this.#read(() => versions().mend(partition, branch, rowsPerTurnMax, this.#isWithinBranch), inOrder);
    if (finding === waiting) return rowsPerTurnMax;
    const { rows, damaged, puts, isTrue, astray, isPartial } = finding;
    this.#isWithinBranch = isPartial;
    if (!isPartial) this.#nextBranch++;
    this.#foundDamage ||= damaged.length > 0 || !isTrue;
    if (this.#nextBranch === versions().digests.branchesPerPartition) {
      this.#mended.set(partition, (this.#mended.get(partition) ?? 0) + Number(this.#foundDamage));
      if (this.#isToRepeat) this.#begin();
      else {
        this.#partition = -1;
        syncState.mended(partition);
      }
    }
    this.#judge({ astray });
    if (puts.length > 0) table.write(puts, () => this.#checkGone(partition, finding));
    return rows;
  }

  #checkGone(partition: number, step: RepairStep): void {
    const { damaged, recheck } = step;
    if (damaged.length === 0) return;
    const versions = this.#parts.versions();
    const finding = versions.cold.read(recheck, () => this.#checkGone(partition, step), inOrder);
    if (finding === waiting) return;
    const left = new Set(finding.damaged.map((at) => at.toString('hex')));
    if (damaged.some((at) => left.has(at.toString('hex')))) this.#stop('a row that was removed from it is still there', partition);
  }

  /** What has gone astray is looked at once more, in a later turn. */
  #judge({ astray }: Pick<Finding, 'astray'>): void {
    for (const at of astray) {
      const partition = at.readUInt16BE(1);
      if (this.#astray.has(at.toString('hex'))) this.#stop('a stored row is not found by its key, or appears twice', partition);
      this.#astray.add(at.toString('hex'));
      this.markOutOfSync(partition, 'a row of the data table had gone astray');
    }
  }

  #stop(problem: string, partition: number): never {
    const { runtime } = this.#parts;
    return runtime.fatal(damagedTable(problem), { code: 'corrupt-table', partition });
  }
}
