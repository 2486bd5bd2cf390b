/**
 * A node's data directory: `journal/` holds the log files, `data/` the table, `recovery-points/` the copies of it that are kept.
 *
 * Whatever changes a directory (create, rename, remove) is followed by a flush of that directory: without it a power
 * loss may bring the old names back, and the journal would replay a segment that was trimmed long ago.
 */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { AuditFiles } from './audit-files.ts';
import type { Cipher } from '../../client/formats/encryption/cipher.ts';
import { LmdbTable } from './lmdb-table.ts';
import { RealLogFile, type InlinePolicy } from './log-file.ts';
import { checkRights } from './rights.ts';
import type { Disk, KeptCopy, LogFile, Table } from './runtime.ts';
import { syncDirectory } from './sync-directory.ts';
import { TableCopies } from './table-copies.ts';

export class RealDisk implements Disk {
  readonly auditFiles: AuditFiles;
  readonly cipher: Cipher | undefined;
  readonly #journal: string;
  readonly #data: string;
  readonly #copies: TableCopies;
  readonly #inline: InlinePolicy | undefined;
  readonly #open = new Set<string>();
  #tableIsOpen = false;

  /** Makes the directory if need be. Throws `FileRefused`, or what the file system throws. */
  constructor(directory: string, inline?: InlinePolicy, cipher?: Cipher) {
    checkRights(directory);
    this.cipher = cipher;
    this.#inline = inline;
    this.auditFiles = new AuditFiles(directory);
    this.#journal = join(directory, 'journal');
    this.#data = join(directory, 'data');
    makeDirectory(this.#journal);
    makeDirectory(this.#data);
    this.#copies = new TableCopies(join(directory, 'recovery-points'));
  }

  freeBytes(): number {
    const { bavail, bsize } = fs.statfsSync(this.#data);
    return bavail * bsize;
  }

  logs(): string[] {
    return fs.readdirSync(this.#journal).sort();
  }

  readLog(name: string): Buffer {
    return fs.readFileSync(this.#path(name));
  }

  openLog(name: string, sizeBytes: number): LogFile {
    this.#refuseOpen(name);
    this.#open.add(name);
    return new RealLogFile(this.#path(name), sizeBytes, () => this.#open.delete(name), this.#inline);
  }

  renameLog(from: string, to: string): void {
    this.#refuseOpen(from);
    this.#refuseOpen(to);
    fs.renameSync(this.#path(from), this.#path(to));
    syncDirectory(this.#journal);
  }

  removeLog(name: string): void {
    this.#refuseOpen(name);
    fs.rmSync(this.#path(name));
    syncDirectory(this.#journal);
  }

  openTable(): Table {
    if (this.#tableIsOpen) throw new Error('the table is open already');
    const table = new LmdbTable(this.#data, this.#copies, () => {
      this.#tableIsOpen = false;
    }, { isEncrypted: this.cipher !== undefined });
    this.#tableIsOpen = true;
    syncDirectory(this.#data);
    return table;
  }

  copies(): KeptCopy[] {
    return this.#copies.list();
  }

  removeCopy(name: string, done: (error?: Error) => void): void {
    this.#copies.remove(name, done);
  }

  #refuseOpen(name: string): void {
    if (this.#open.has(name)) throw new Error(`the log file ${name} is open`);
  }

  #path(name: string): string {
    const path = join(this.#journal, name);
    if (dirname(path) !== this.#journal) throw new Error(`${name} is no log file's name`);
    return path;
  }
}

function makeDirectory(directory: string): void {
  if (fs.existsSync(directory)) return;
  makeDirectory(dirname(directory));
  fs.mkdirSync(directory);
  syncDirectory(dirname(directory));
}
