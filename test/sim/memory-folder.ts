/** An in-memory folder whose changes can be observed and made to fail. */
import { posix } from 'node:path';
import type { Folder } from '../../client/backup/folder.ts';

export class MemoryDisk {
  readonly files = new Map<string, Buffer>();
  bytesRead = 0;
  /** Called before each change. */
  onChange: (path: string) => void | Promise<void> = () => {};

  /** Makes the nth change from now fail, once. */
  failAt(nth: number): void {
    this.onChange = () => {
      if (--nth === 0) throw new Error('the disk is full');
    };
  }

  folder(path: string): Folder {
    const { files } = this;
    const below = (top: string): string[] => [...files.keys()].filter((file) => `${file}/`.startsWith(`${top}/`));
    const move = async (name: string, to?: string): Promise<void> => {
      await this.onChange(`${path}/${name}`);
      for (const file of below(`${path}/${name}`)) {
        if (to !== undefined) files.set(file.replace(`${path}/${name}`, `${path}/${to}`), files.get(file) as Buffer);
        files.delete(file);
      }
    };
    return {
      path,
      folder: (relative) => this.folder(posix.join(path, relative)),
      pathTo: (other) => posix.relative(path, other.path),
      target: async () => null,
      names: async () => [...new Set(below(path).map((file) => file.slice(path.length + 1).split('/')[0] as string))],
      read: async (name, range) => {
        const bytes = files.get(`${path}/${name}`)?.subarray(range?.offset, range && range.offset + range.length);
        this.bytesRead += bytes?.length ?? 0;
        return bytes ?? null;
      },
      scratch: () => new MemoryDisk().folder('scratch'),
      write: async (name, bytes) => {
        await this.onChange(`${path}/${name}`);
        files.set(`${path}/${name}`, Buffer.from(bytes));
      },
      rename: move,
      remove: move,
    };
  }
}
