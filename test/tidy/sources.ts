/** The project's own source files, as the tidy test reads them. */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = fileURLToPath(new URL('../..', import.meta.url));

export interface Source {
  /** From the root of the repository, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

const directories = ['client', 'node', 'bench', 'test', '.ci'];

export function readSources(): Source[] {
  return directories
    .flatMap((directory) => readdirSync(path.join(root, directory), { recursive: true, encoding: 'utf8' })
      .map((file) => `${directory}/${file.split(path.sep).join('/')}`))
    .filter((file) => /\.(ts|mts|mjs|js)$/.test(file) && !file.includes('/node_modules/'))
    .sort()
    .map((file) => ({ path: file, text: readFileSync(path.join(root, file), 'utf8') }));
}
