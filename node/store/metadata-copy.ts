/**
 * A copy in memory of the table's few metadata rows, from which a corrupt one is rewritten. A running node rarely reads
 * these rows, so their corruption would otherwise show only when it keeps the node from starting.
 */
import { unpooledCopy } from '../../client/wire/unpooled-copy.ts';
import type { Put, Table } from '../runtime/runtime.ts';
import { isMetadata, metadataBounds, soundValue } from './rows.ts';

export class MetadataCopy {
  readonly #table: Pick<Table, 'get' | 'range' | 'write'>;
  readonly #rows = new Map<string, Buffer>();
  readonly #corrupt = new Set<string>();

  constructor(table: Pick<Table, 'get' | 'range' | 'write'>) {
    this.#table = table;
    for (const { key, value } of table.range(...metadataBounds)) {
      if (soundValue(key, value) !== null) this.#remember(key, value);
    }
  }

  /** The names of the rows that fail their checksum. The next write replaces them. */
  check(): string[] {
    for (const name of this.#rows.keys()) {
      const key = Buffer.from(name, 'latin1');
      const row = this.#table.get(key);
      if (row !== undefined && soundValue(key, row) === null) this.#corrupt.add(name);
    }
    return [...this.#corrupt];
  }

  /** Repairs are added here, in the order of the writes, so that none can replace a newer value. */
  write(puts: readonly Put[], done: (error?: Error) => void): void {
    for (const put of puts) if (isMetadata(put[0])) this.#remember(...put);
    if (this.#corrupt.size === 0) return this.#table.write(puts, done);
    const names = [...this.#corrupt];
    const repairs = names.map((name): Put => [Buffer.from(name, 'latin1'), this.#rows.get(name) ?? null]);
    this.#table.write([...puts, ...repairs], (error) => {
      if (error === undefined) for (const name of names) this.#corrupt.delete(name);
      done(error);
    });
  }

  #remember(key: Buffer, row: Buffer | null): void {
    const name = key.toString('latin1');
    if (row === null) this.#rows.delete(name);
    else this.#rows.set(name, unpooledCopy(row));
  }
}
