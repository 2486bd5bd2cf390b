/**
 * Strict TypeScript programs written against a release must compile with the current package's declarations, and with
 * the oldest and the newest supported types of Node.js.
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { install, presentPackage, releases } from './installed.ts';

const packages = path.join(presentPackage, 'node_modules');

const compilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  noEmit: true,
  target: 'es2022',
  lib: ['es2023', 'esnext.disposable'],
  module: 'nodenext',
  types: ['node'],
};

/** Returns the compiler's errors, if any. */
function compile(): string {
  const folder = install(presentPackage);
  try {
    mkdirSync(path.join(folder, 'node_modules', '@types'));
    symlinkSync(path.join(packages, '@types', 'node'), path.join(folder, 'node_modules', '@types', 'node'), 'junction');
    for (const release of releases)
      copyFileSync(path.join(import.meta.dirname, release, 'uses.ts'), path.join(folder, `${release}.mts`));
    writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.mts'] }));
    const compiler = path.join(packages, '@typescript', 'native', 'bin', 'tsc');
    const { status, stdout, stderr } = spawnSync(process.execPath, [compiler, '-p', folder], { encoding: 'utf8' });
    return status === 0 ? '' : `exit code ${status}: ${stdout}${stderr}`;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

it('programs of all releases compile', () => expect(compile()).toBe(''));
