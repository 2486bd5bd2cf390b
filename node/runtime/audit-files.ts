/** The folder `audit/` of a node. It is created with its first file. */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { runLater } from '../../client/wire/real-clock.ts';
import { RealLogFile } from './log-file.ts';
import type { LogFile, LogFolder } from './runtime.ts';
import { syncDirectory } from './sync-directory.ts';

export class AuditFiles implements LogFolder {
  readonly #folder: string;

  constructor(directory: string) {
    this.#folder = join(directory, 'audit');
  }

  logs(): string[] {
    return fs.existsSync(this.#folder) ? fs.readdirSync(this.#folder).sort() : [];
  }

  readLog(name: string): Buffer {
    return fs.readFileSync(join(this.#folder, name));
  }

  /**
   * A write fails with `ESTALE` if another program has changed, replaced or deleted the file since the previous write.
   * Otherwise later entries would go to a file that no longer has a name.
   */
  openLog(name: string, sizeBytes: number): LogFile {
    if (!fs.existsSync(this.#folder)) {
      fs.mkdirSync(this.#folder);
      syncDirectory(dirname(this.#folder));
    }
    const path = join(this.#folder, name);
    const file = new RealLogFile(path, sizeBytes, () => {});
    let written: string | undefined;
    return {
      write(position, chunks, done) {
        if (written !== undefined && written !== stampOf(path))
          return runLater(() => done(Object.assign(new Error(`${path} was changed`), { code: 'ESTALE' })));
        file.write(position, chunks, (error) => {
          written = stampOf(path);
          done(error);
        });
      },
      close: () => file.close(),
    };
  }

  /** The removal need not be durable: a file that reappears after a power loss is removed again. */
  removeLog(name: string): void {
    fs.rmSync(join(this.#folder, name));
  }
}

function stampOf(path: string): string {
  try {
    const { ino, size, mtimeMs } = fs.statSync(path);
    return `${ino} ${size} ${mtimeMs}`;
  } catch {
    return '';
  }
}
