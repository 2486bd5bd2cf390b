/**
 * What is done about rows that are not as they were written. The partition is out of sync at once, and from then on its rows are gone
 * through, branch by branch of the digests, some in each turn: damaged ones are removed, and the digests become those of what is left, so
 * that comparing them with others brings back what is missing. Until the last branch is done nobody is asked for that (resync.ts).
 *
 * Of a divided leaf, only the suspect segments are read, before the branches. Its other rows are as trustworthy as those of any other
 * partition: whoever reads them checks them. All its segments are suspect if the place of the damage is unknown, as after a restart.
 *
 * A row that was removed must be gone once the disk has taken that. Every row that is there must be found by its key, exactly once. And
 * what was mended must stay so. If one of these does not hold, the tree by which LMDB finds its rows is damaged, and nothing that is put
 * there can be relied on: then the node stops, and is to be replaced.
 */
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { RepairStep } from './reading/branch-reading.ts';
import { keyOfDataKey } from './rows.ts';
import { LostRanges } from './segments/lost-ranges.ts';
import { repairSegments } from './segments/segment-repair.ts';
import type { Suspect } from './segments/segment-tally.ts';
import type { SyncState } from './sync-state.ts';
import { damagedTable } from './store-error.ts';
import type { TableWriter } from './checkpoint/table-writer.ts';
import type { Finding, Versions } from './versions.ts';
import { inOrder, waiting, type PeriodicRead } from './reading/cold-reads.ts';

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
/** After so many repairs of single segments, or with so many suspects, all of the partition is read. */
const partialMendsMax = 8;
const suspectsMax = 256;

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
  /** By damaged partition, for its next pass. Without an entry, all its segments are suspect. */
  readonly #suspects = new Map<number, readonly Suspect[]>();
  /** How many passes over each partition have left out segments, since the last one that did not. */
  readonly #partialMends = new Map<number, number>();
  /** In this pass: the leaves that are repaired by segment, and their suspects that are left. */
  #skipped = new Set<number>();
  #toRepair: readonly Suspect[] = [];
  #isPartial = false;
  /** The next step waits for the removal of a damaged row, which could mislead it. */
  #isRemoving = false;
  /** Data rows that were found damaged. */
  rows = 0;

  constructor(parts: DamageParts) {
    this.#parts = parts;
  }

  /** The table may be written from now on. */
  opened(): void {
    this.#isOpen = true;
  }

  found(partition: number, error: Error | null, suspect?: Suspect): void {
    if (error === null) return this.#note(partition, suspect && [suspect]);
    this.rows++;
    this.#parts.runtime.log.error({ partition, error: error.message }, 'a row of the data table is damaged');
    this.markOutOfSync(partition, 'a row of the data table was damaged', suspect && [suspect]);
  }

  /**
   * Something that was here is not here any more: the partition is out of sync, and of absent keys it can't be said what became of them.
   */
  markOutOfSync(partition: number, why: string, suspects?: readonly Suspect[]): void {
    const { versions, syncState, table } = this.#parts;
    const isNew = !syncState.damaged.has(partition);
    if (isNew && (this.#mended.get(partition) ?? 0) >= mendsMax) {
      this.#stop(`a partition was repaired ${mendsMax} times, and again ${why}`, partition);
    }
    if (isNew) this.#suspects.set(partition, []);
    const collected = versions().tombstones.collected(partition);
    syncState.damage(partition, why, syncState.isInSync(partition) ? new LostRanges(this.#dividedLeaves(partition), collected) : undefined);
    versions().markIncomplete(partition);
    this.#note(partition, suspects);
    // Before anything is written that removes the damage, or after a crash there would be no damage, and the partition in sync.
    if (this.#isOpen) table.write([...versions().tombstones.puts(partition), syncState.put()], () => {});
  }

  /** A key that was deleted long ago may have come back. Its history needs that deletion, in case it is written again. */
  installed(partition: number, key: Key, version: Version): void {
    const lost = this.#parts.syncState.lostIn(partition);
    if (lost !== undefined && version <= lost.collected) lost.add(this.#parts.versions().suspectAround(partition, key));
  }

  /** Those that the division has read to their end. */
  #dividedLeaves(partition: number): number[] {
    const { digests, segments } = this.#parts.versions();
    return Array.from({ length: digests.leavesPerPartition }, (_, leaf) => leaf)
      .filter((leaf) => segments.of(partition, leaf)?.runsAbove(Infinity).length === 0);
  }

  #note(partition: number, suspects: readonly Suspect[] | undefined): void {
    const known = this.#suspects.get(partition);
    const isNew = ({ leaf, after, until }: Suspect): boolean =>
      !known?.some((each) => each.leaf === leaf && each.after === after && each.until === until);
    if (known === undefined || suspects === undefined || known.length >= suspectsMax) this.#suspects.delete(partition);
    else this.#suspects.set(partition, [...known, ...suspects.filter(isNew)]);
    // It may lie in a branch that was mended already. The partition is gone through once more, but not from here on: where a damaged row is
    // asked for again and again, mending would never get to the end.
    if (partition === this.#partition) this.#isToRepeat = true;
  }

  /** Reads a branch and says what it found. */
  check(partition: number, branch: number, rowsMax?: number): Finding {
    const finding = this.#parts.versions().check(partition, branch, rowsMax);
    this.#judge(finding, finding.damaged.length > 0 ? finding.suspects : undefined);
    return finding;
  }

  /** Goes on with what is to be mended. To be called now and then. */
  tick(): void {
    const { syncState } = this.#parts;
    let rows = 0;
    for (let count = 0; count < branchesPerTurnMax && rows < rowsPerTurnMax; count++) {
      if (!this.#isOpen || this.#isRemoving || syncState.damaged.size === 0) return;
      rows += this.#mendNext();
    }
  }

  #begin(): void {
    this.#nextBranch = 0;
    this.#isWithinBranch = false;
    this.#foundDamage = false;
    this.#isToRepeat = false;
    const partition = this.#partition;
    const leaves = this.#dividedLeaves(partition);
    const partialMends = this.#partialMends.get(partition) ?? 0;
    const suspects = partialMends < partialMendsMax && leaves.length > 0 ? this.#suspects.get(partition) : undefined;
    this.#skipped = new Set(leaves);
    this.#isPartial = suspects !== undefined;
    this.#toRepair = suspects?.filter(({ leaf }) => this.#skipped.has(leaf)) ?? leaves.map((leaf) => ({ leaf, after: null, until: null }));
    this.#partialMends.set(partition, this.#isPartial ? partialMends + 1 : 0);
    this.#suspects.set(partition, []);
  }

  #repairNext(read: PeriodicRead): number {
    const { versions, syncState } = this.#parts;
    const partition = this.#partition;
    const step = read(() => repairSegments(versions(), partition, this.#toRepair, rowsPerTurnMax), inOrder);
    if (step === waiting) return rowsPerTurnMax;
    if (step === null) {
      const { leaf } = this.#toRepair[0] as Suspect;
      this.#skipped.delete(leaf);
      this.#toRepair = this.#toRepair.filter((each) => each.leaf !== leaf);
      return rowsPerTurnMax;
    }
    this.#toRepair = step.suspects;
    this.#foundDamage ||= step.damaged.length > 0 || !step.isTrue;
    syncState.lostIn(partition)?.add(step.range);
    this.#judge(step, [step.range]);
    this.#noteOrigins(step.damaged, step.range.leaf);
    this.#write(partition, step, step.damaged.length > 0);
    return step.rows;
  }

  /** A row with a damaged slot lies in another leaf than the one whose segment counts it. Returns whether there was such a row. */
  #noteOrigins(damaged: readonly Buffer[], leafRead?: number): boolean {
    const origins = damaged.map((at) => this.#parts.versions().suspectAround(this.#partition, keyOfDataKey(at)))
      .filter(({ leaf }) => leaf !== leafRead && this.#skipped.has(leaf));
    if (origins.length > 0) this.#note(this.#partition, origins);
    return origins.length > 0;
  }

  #write(partition: number, step: Pick<RepairStep, 'damaged' | 'recheck' | 'puts'>, isAwaited: boolean): void {
    if (step.puts.length === 0) return;
    this.#isRemoving = isAwaited;
    this.#parts.table.write(step.puts, () => {
      if (isAwaited) this.#isRemoving = false;
      this.#checkGone(partition, step);
    });
  }

  #mendNext(): number {
    const { syncState, versions } = this.#parts;
    if (!syncState.damaged.has(this.#partition)) {
      this.#partition = syncState.damaged.values().next().value as number;
      this.#begin();
    }
    const partition = this.#partition;
    const branch = this.#nextBranch;
    this.#read ??= versions().cold.periodic(() => this.tick());
    if (this.#toRepair.length > 0) return this.#repairNext(this.#read);
    const finding = this.#read(() => versions().mend(partition, branch, rowsPerTurnMax, this.#isWithinBranch, this.#skipped), inOrder);
    if (finding === waiting) return rowsPerTurnMax;
    const { rows, damaged, puts, isTrue, astray, isPartial } = finding;
    this.#isWithinBranch = isPartial;
    if (!isPartial) this.#nextBranch++;
    this.#foundDamage ||= damaged.length > 0 || !isTrue;
    const hasStrayRow = this.#noteOrigins(damaged);
    if (this.#nextBranch === versions().digests.branchesPerPartition) {
      this.#mended.set(partition, (this.#mended.get(partition) ?? 0) + Number(this.#foundDamage && !this.#isPartial));
      syncState.lostIn(partition)?.addAllLeavesExcept(this.#isPartial ? this.#skipped : new Set());
      if (this.#isToRepeat) this.#begin();
      else {
        this.#partition = -1;
        syncState.mended(partition);
      }
    }
    this.#judge({ astray });
    // Otherwise a crash before the next checkpoint would make the node read all segments.
    if (this.#skipped.size > 0 && !syncState.damaged.has(partition)) puts.push(syncState.put());
    this.#write(partition, finding, hasStrayRow);
    return rows;
  }

  #checkGone(partition: number, step: Pick<RepairStep, 'damaged' | 'recheck'>): void {
    const { damaged, recheck } = step;
    if (damaged.length === 0) return;
    const versions = this.#parts.versions();
    const finding = versions.cold.read(recheck, () => this.#checkGone(partition, step), inOrder);
    if (finding === waiting) return;
    const left = new Set(finding.damaged.map((at) => at.toString('hex')));
    if (damaged.some((at) => left.has(at.toString('hex')))) this.#stop('a row that was removed from it is still there', partition);
  }

  /** What has gone astray is looked at once more, in a later turn. */
  #judge({ astray }: Pick<Finding, 'astray'>, suspects?: readonly Suspect[]): void {
    for (const at of astray) {
      const partition = at.readUInt16BE(1);
      if (this.#astray.has(at.toString('hex'))) this.#stop('a stored row is not found by its key, or appears twice', partition);
      this.#astray.add(at.toString('hex'));
      this.markOutOfSync(partition, 'a row of the data table had gone astray', suspects);
    }
  }

  #stop(problem: string, partition: number): never {
    const { runtime } = this.#parts;
    return runtime.fatal(damagedTable(problem), { code: 'corrupt-table', partition });
  }
}
