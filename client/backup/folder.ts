/** Where backups lie: a directory for the command line, memory in the simulation. It need not exist before it is written to. */
export interface Folder {
  readonly path: string;
  /** By a relative path, with forward slashes. */
  folder(path: string): Folder;
  /** The opposite. */
  pathTo(other: Folder): string;
  /** What it points to, if it is a symbolic link. */
  target(): Promise<Folder | null>;
  names(): Promise<string[]>;
  /** Null if there is no such file. */
  read(name: string): Promise<Buffer | null>;
  /** Atomic and durable. What a crash leaves of it has a name that begins with a dot. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  rename(name: string, to: string): Promise<void>;
  /** With all that is in it, if it is there. */
  remove(name: string): Promise<void>;
}

/** Without what file systems, file managers and crashes leave everywhere. */
export async function contentOf(folder: Folder): Promise<string[]> {
  return (await folder.names()).filter((name) => !name.startsWith('.') && name !== 'lost+found');
}
