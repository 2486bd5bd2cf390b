/** Runs both linters, the import rules and the format check. With arguments, runs only ESLint and passes them on. */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { root } from './steps.mjs';

const args = process.argv.slice(2);
const eslint = [
  'eslint/bin/eslint.js',
  ...['--cache', '--cache-location', 'dist/.eslintcache', '--cache-strategy', 'content'],
  '--pass-on-unpruned-suppressions',
];
const checks =
  args.length > 0
    ? { eslint: [...eslint, ...args] }
    : {
        eslint: [...eslint, '.'],
        promises: ['oxlint/bin/oxlint', 'client', 'node', 'bench', 'test'],
        imports: ['dependency-cruiser/bin/dependency-cruiser.mjs', 'client', 'node', 'bench', 'test', '.ci/*.mjs'],
        format: ['prettier/bin/prettier.cjs', '--check', '--log-level', 'warn', '**/*.{ts,tsx,css,mjs}'],
      };

for (const [name, [program, ...options]] of Object.entries(checks)) {
  const file = path.join(root, 'node_modules', program);
  const { status } = spawnSync(process.execPath, [file, ...options], { cwd: root, stdio: 'inherit' });
  process.stdout.write(`${name}: ${status === 0 ? 'passed' : 'failed, see above'}\n`);
  if (status !== 0) process.exitCode = 1;
}
