/** Generates the references from a built checkout. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { Declarations } from './declarations.ts';
import { flagsPage } from './flags-page.ts';
import { withSignatures } from './signatures.ts';
import { TypesPage } from './types-page.ts';

export const readText = (root: string, file: string): string =>
  readFileSync(path.join(root, file), 'utf8').replaceAll('\r\n', '\n');

/** Maps each page to the text that it should have. */
export async function referencePages(root: string): Promise<Record<string, string>> {
  const declarations = new Declarations(root);
  const types = new TypesPage(declarations, new Set(readText(root, '.prettierignore').match(/(?<=^\/).*/gm)));
  const api = readText(root, 'docs/api.md');
  return {
    'docs/api.md': await withSignatures(api, declarations, (used) => types.linksTo(used, 'api.md')),
    'docs/api-types.md': await types.render(),
    'docs/cli-flags.md': await flagsPage(),
  };
}
