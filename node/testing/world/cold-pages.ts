/** The page cache of a simulated table that is larger than memory. Rows are few here, so each has a page of its own. */
import type { CursorPlace, PageSource } from '../../runtime/lmdb/page-cache.ts';
import type { ColdTable, SimDisk } from './disk.ts';
import { drawLatency } from './latency.ts';
import type { SimProcess } from './process.ts';
import type { Random } from './random.ts';

const faultsPerTurnMax = 64;
/** What a row counts for when a cursor reads ahead. */
export const rowBytes = 512;

export class ColdPages implements PageSource {
  readonly jobsMax = 2;
  /** A node opens its table before it has sessions, so the bound does not apply to that turn. */
  readonly #openedInStep: number;
  readonly #disk: SimDisk;
  readonly #process: SimProcess;
  readonly #readAtMs = new Map<string, number>();
  #random: Random | undefined;
  #faults = 0;
  #turn = { step: -1, faults: 0 };

  constructor(disk: SimDisk, process: SimProcess) {
    this.#disk = disk;
    this.#process = process;
    this.#openedInStep = disk.scheduler.steps;
  }

  /** The event loop reads this row, or the place where it would be. */
  read(key: Buffer): void {
    const { coldTable, scheduler } = this.#disk;
    if (coldTable === undefined || this.#touch(key, coldTable)) return;
    this.#faults++;
    if (this.#turn.step !== scheduler.steps) this.#turn = { step: scheduler.steps, faults: 0 };
    if (++this.#turn.faults > faultsPerTurnMax && scheduler.steps !== this.#openedInStep)
      throw new Error(`a node took more than ${faultsPerTurnMax} page faults in one turn`);
  }

  get residentMs(): number {
    return this.#disk.coldTable?.thrashes === true ? 2 : 2_000;
  }

  get cautionMs(): number {
    return this.#disk.coldTable?.thrashes === true ? Infinity : 100;
  }

  nowMs(): number {
    return this.#disk.scheduler.nowMs;
  }

  takeFaults(): number {
    const faults = this.#faults;
    this.#faults = 0;
    return faults;
  }

  nextTurn(action: () => void): void {
    this.#disk.scheduler.after(1, this.#process, action);
  }

  keysAhead({ key, bound, isReverse }: CursorPlace, bytes: number): Buffer[] {
    const { table } = this.#disk;
    const keys: Buffer[] = [];
    for (const row of isReverse ? table.reverseRange(bound, key) : table.range(key, bound))
      if (keys.push(Buffer.from(row.key)) * rowBytes >= bytes) break;
    return keys;
  }

  load(keys: readonly Buffer[], done: (diskReads: number) => void): void {
    const { coldTable, scheduler, random } = this.#disk;
    this.#random ??= random.fork(`pages ${this.#openedInStep}`);
    const needsDisk =
      coldTable !== undefined &&
      (coldTable.thrashes === true || !keys.every((key) => this.#isResident(key, coldTable)));
    scheduler.after(needsDisk ? drawLatency(this.#random, coldTable.load) : 0.05, this.#process, () =>
      done(keys.filter((key) => needsDisk && (!this.#touch(key, coldTable) || coldTable.thrashes === true)).length),
    );
  }

  #isResident(key: Buffer, { residentMs }: ColdTable): boolean {
    return this.nowMs() - (this.#readAtMs.get(key.toString('latin1')) ?? -Infinity) <= residentMs;
  }

  /** Returns whether the page was in memory. */
  #touch(key: Buffer, coldTable: ColdTable): boolean {
    const wasResident = this.#isResident(key, coldTable);
    this.#readAtMs.set(key.toString('latin1'), this.nowMs());
    return wasResident;
  }
}
