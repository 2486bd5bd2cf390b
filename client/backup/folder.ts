/** Storage for backups: a directory for the CLI, memory in the simulation. It is created on the first write. */
export interface Folder {
  readonly path: string;
  /** Known once a file of the folder has been read or written. */
  readonly isEncrypted?: boolean;
  /** Resolves a relative path with forward slashes. */
  folder(path: string): Folder;
  /** The inverse of `folder`. */
  pathTo(other: Folder): string;
  /** The target of a symbolic link, or null if this is not a link. */
  target(): Promise<Folder | null>;
  names(): Promise<string[]>;
  /** Null if there is no such file. A range is cut off at the end of the file. */
  read(name: string, range?: ByteRange): Promise<Buffer | null>;
  /** Atomic and durable. A crash can leave only a temporary file whose name starts with a dot. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  rename(name: string, to: string): Promise<void>;
  /** Removes recursively; does nothing if the name does not exist. */
  remove(name: string): Promise<void>;
  /** A new temporary folder on the same kind of storage. */
  scratch(): Folder;
}

export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** Lists the folder without the entries that file systems, file managers and crashes leave behind. */
export async function contentOf(folder: Folder): Promise<string[]> {
  return (await folder.names()).filter((name) => !name.startsWith('.') && name !== 'lost+found');
}
