/** Runs the background division, one step in each tick, and writes its result unless a checkpoint soon will. */
import type { TableWriter } from '../checkpoint/table-writer.ts';
import { inOrder, type PeriodicRead } from '../reading/cold-reads.ts';
import type { Versions } from '../versions.ts';

export interface DividerOptions {
  readonly versions: Pick<Versions, 'segments' | 'overlay' | 'cold'>;
  readonly tableWriter: Pick<TableWriter, 'write'>;
  /** False while the table must not change, or the disk has no room. */
  readonly mayWrite: () => boolean;
}

/** A crash loses at most the division of about 100,000 rows. */
const unwrittenPagesMax = 32;

export class Divider {
  readonly #options: DividerOptions;
  readonly #read: PeriodicRead;
  #isWriting = false;

  constructor(options: DividerOptions) {
    this.#options = options;
    this.#read = options.versions.cold.periodic();
  }

  tick(): void {
    const { versions, tableWriter, mayWrite } = this.#options;
    const { segments, overlay } = versions;
    if (segments.hasWork) this.#read(() => segments.step(), inOrder);
    const isLast = !segments.hasWork && overlay.isEmpty;
    if (segments.unwritten < (isLast ? 1 : unwrittenPagesMax) || this.#isWriting || !mayWrite()) return;
    this.#isWriting = true;
    tableWriter.write(segments.putsInto([]), () => (this.#isWriting = false));
  }
}
