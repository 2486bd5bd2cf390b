/** The disk of `':memory:'`. It outlives its node, so that a node that has failed can recover from the journal. */
import { runLater } from '../../client/wire/real-clock.ts';
import {
  tableKeyBytesMax,
  type Disk,
  type KeptCopy,
  type LogFile,
  type LogFolder,
  type Table,
} from '../runtime/runtime.ts';
import { MemoryTable } from './memory-table.ts';

export class MemoryDisk implements Disk {
  readonly #logs = new Map<string, Buffer>();
  #table = new MemoryTable();
  #auditFiles: MemoryDisk | undefined;

  get auditFiles(): LogFolder {
    return (this.#auditFiles ??= new MemoryDisk());
  }

  /** A node recovers from the copy as it does after a crash. The table's versions are immutable, so it is shared. */
  clone(): MemoryDisk {
    const disk = new MemoryDisk();
    for (const [name, bytes] of this.#logs) disk.#logs.set(name, Buffer.from(bytes));
    disk.#table = this.#table;
    disk.#auditFiles = this.#auditFiles?.clone();
    return disk;
  }

  logs(): string[] {
    return [...this.#logs.keys()].sort();
  }

  readLog(name: string): Buffer {
    return Buffer.from(this.#log(name));
  }

  openLog(name: string, sizeBytes: number): LogFile {
    let file = this.#logs.get(name) ?? Buffer.alloc(sizeBytes);
    this.#logs.set(name, file);
    return {
      write: (position, chunks, done) => {
        let at = position;
        for (const chunk of chunks) {
          if (at + chunk.length > file.length) this.#logs.set(name, (file = Buffer.concat([file], at + chunk.length)));
          file.set(chunk, at);
          at += chunk.length;
        }
        runLater(done);
      },
      close() {},
    };
  }

  renameLog(from: string, to: string): void {
    this.#logs.set(to, this.#log(from));
    this.#logs.delete(from);
  }

  removeLog(name: string): void {
    this.#logs.delete(name);
  }

  openTable(): Table {
    const current = (): MemoryTable => this.#table;
    return {
      get usedBytes() {
        return current().bytes;
      },
      get: (key) => current().get(key),
      range: (from, to, isReverse) => current().range(from, to, isReverse),
      write: (puts, done) => {
        const bad = puts.find(([key]) => key.length === 0 || key.length > tableKeyBytesMax);
        if (bad) throw new RangeError(`a key has 1 to ${tableKeyBytesMax} bytes, not ${bad[0].length}`);
        runLater(() => {
          this.#table = this.#table.with(puts);
          done();
        });
      },
      copy: (_name, _note, steps) => runLater(() => steps.done(noCopies())),
      close: runLater,
    };
  }

  copies(): KeptCopy[] {
    return [];
  }

  removeCopy(_name: string, done: (error?: Error) => void): void {
    runLater(() => done(noCopies()));
  }

  #log(name: string): Buffer {
    const file = this.#logs.get(name);
    if (file === undefined) throw new Error(`there is no log file ${name}`);
    return file;
  }
}

const noCopies = (): Error => new Error('a database in memory has no directory for recovery points');
