import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';

/** What the published code is made from. A change to a test or to the manual makes no result stale. */
const product = [
  'client',
  'node',
  'package*.json',
  'cluster.config.json',
  'tsconfig.json',
  '.ci/bu*.mjs',
  '.ci/entries.mjs',
  '.ci/packages.mjs',
  '.ci/prepare.mjs',
  '.ci/steps.mjs',
  '.ci/tracing.mjs',
  ':!*.md',
];

/** Covers uncommitted changes too, because the stages run them. */
export function productHash(root: string): string {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', '--', ...product];
  const files = execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0');
  const hash = createHash('sha256');
  for (const file of files.filter((each) => each !== '' && existsSync(path.join(root, each))).sort()) {
    const content = readFileSync(path.join(root, file));
    hash.update(`${file}\0${content.length}\0`).update(content);
  }
  return hash.digest('hex').slice(0, 12);
}
