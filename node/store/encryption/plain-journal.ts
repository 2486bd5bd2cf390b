/**
 * The journal that a store still has from before its table was encrypted.
 *
 * It is not rewritten, because other nodes remember positions in it. The conversion marks the table instead. While the
 * mark is there, blocks in plain text are replayed, and no file that was found at the start is used again. The first
 * checkpoint removes those files, and then the mark.
 */
import type { Disk, Put, Table } from '../../runtime/runtime.ts';
import type { CheckpointSchedule } from '../checkpoint/checkpoint-schedule.ts';
import type { TableWriter } from '../checkpoint/table-writer.ts';
import { segmentName, type Survey } from '../journal/survey.ts';
import { bookkeepingPut, bookkeepingValue, metaKey } from '../rows.ts';

const markKey = metaKey('plain-journal');
/** Files that the disk refused to remove are tried again only at a checkpoint, and an idle node takes none. */
const retryTicks = 100;

export const plainJournalPut = (): Put => bookkeepingPut(markKey, Buffer.alloc(0));

export class PlainJournal {
  /** What the journal may go on with. */
  readonly survey: Survey;
  readonly #disk: Disk;
  readonly #writer: Pick<TableWriter, 'write'>;
  readonly #files: ReadonlySet<string>;
  #checkpoints: Pick<CheckpointSchedule, 'atRest'> | null = null;
  /** Null while a checkpoint is awaited. */
  #ticksSinceCheckpoint: number | null = null;
  #isRemoved = false;

  /** Null unless the table has the mark. Throws StoreError if the mark is damaged. */
  static find(table: Table, writer: Pick<TableWriter, 'write'>, disk: Disk, survey: Survey): PlainJournal | null {
    const mark = table.get(markKey);
    if (mark === undefined) return null;
    bookkeepingValue(markKey, mark);
    return new PlainJournal(writer, disk, survey);
  }

  private constructor(writer: Pick<TableWriter, 'write'>, disk: Disk, survey: Survey) {
    const nameOf = ({ sequence }: { sequence: number }): string => segmentName(sequence);
    // Spare files hold the blocks of their former use.
    const leftovers = [...survey.leftovers, ...survey.spares.map(nameOf)];
    // Only files of the configured size are used again.
    const segments = survey.segments.map((segment) => ({ ...segment, fileBytes: 0 }));
    this.survey = { ...survey, segments, spares: [], leftovers };
    this.#files = new Set([...leftovers, ...segments.map(nameOf)]);
    this.#disk = disk;
    this.#writer = writer;
  }

  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** Call when the store is open. */
  remove(checkpoints: Pick<CheckpointSchedule, 'atRest'>): void {
    this.#checkpoints = checkpoints;
    this.#ticksSinceCheckpoint = null;
    checkpoints.atRest((_rest, resume) => {
      this.#ticksSinceCheckpoint = 0;
      this.tick();
      resume();
    }, 0);
  }

  /** Removes the mark once the files are gone. */
  tick(): void {
    if (this.#isRemoved || this.#checkpoints === null || this.#ticksSinceCheckpoint === null) return;
    this.#isRemoved = !this.#disk.logs().some((name) => this.#files.has(name));
    if (this.#isRemoved) this.#writer.write([[markKey, null]], () => {});
    else if (++this.#ticksSinceCheckpoint > retryTicks) this.remove(this.#checkpoints);
  }
}
