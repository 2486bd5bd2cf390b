/** Measures the file of an open table, and compacts it by a rewrite that changes no row. */
import * as fs from 'node:fs';
import { join } from 'node:path';
import type { ReplaceableTable } from './replaceable-table.ts';
import type { CompactionSteps, TableFile } from '../runtime.ts';

const stageName = '.compacting';
/** An empty file, whose modification time is the start of the last automatic compaction. */
const attemptName = 'last-compaction';

export function removeUnfinishedCompaction(directory: string): void {
  fs.rmSync(join(directory, stageName), { recursive: true, force: true });
}

export class CompactableFile implements TableFile {
  readonly #directory: string;
  readonly #table: ReplaceableTable;

  constructor(directory: string, table: ReplaceableTable) {
    this.#directory = directory;
    this.#table = table;
  }

  bytes(): number {
    return this.#stat('data.mdb')?.size ?? 0;
  }

  freeBytes(): number {
    return Math.max(0, this.bytes() - (this.#table.treeBytes ?? Infinity));
  }

  attemptedAtMs(): number | undefined {
    return this.#stat(attemptName)?.mtimeMs;
  }

  compact({ isAutomatic, pace, onProgress }: CompactionSteps, done: (error?: Error) => void): void {
    const compacting = this.#table.whileOpen(async () => {
      if (isAutomatic && this.#table.isInPlace()) {
        // It may belong to another user.
        fs.rmSync(join(this.#directory, attemptName), { force: true });
        fs.writeFileSync(join(this.#directory, attemptName), '');
      }
      const stage = join(this.#directory, stageName);
      await this.#table.rewrite({ stage, pace, onProgress, change: (rows) => rows.map((row) => [row.key, row.value]) });
    });
    compacting.then(
      () => queueMicrotask(done),
      (error: Error) => queueMicrotask(() => done(error)),
    );
  }

  #stat(name: string): fs.Stats | undefined {
    try {
      return fs.statSync(join(this.#directory, name));
    } catch {
      // The store reports a directory that is gone or failing.
      return undefined;
    }
  }
}
