/** Runs the programs of docs/workflows.md, and compares their output with the page. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import ts from 'typescript';
import { afterAll, expect, it } from 'vitest';
import { examplesIn } from '../../install/examples.ts';
import { root } from '../../tidy/sources.ts';

const page = readFileSync(path.join(root, 'docs/workflows.md'), 'utf8');
const [first, ...others] = examplesIn('docs/workflows.md', page);
const cwd = mkdtempSync(path.join(os.tmpdir(), 'workflows-manual-'));
mkdirSync(path.join(cwd, 'node_modules'));
symlinkSync(root, path.join(cwd, 'node_modules', 'dtp-cluster'), 'junction');
afterAll(() => rmSync(cwd, { recursive: true }));

function output(program: string, ...words: string[]): string {
  writeFileSync(path.join(cwd, 'program.mjs'), program);
  const { stdout, stderr } = spawnSync(process.execPath, ['program.mjs', ...words], {
    cwd,
    encoding: 'utf8',
    timeout: 60_000,
  });
  return stdout + stderr;
}

it('continues the first program after its crash', () => {
  expect(page).toContain(`crash\n${output(first.code, 'crash')}Killed\n$ node order.mjs\n${output(first.code)}\`\`\``);
});

it.each(others)('prints what the example in line $line says', ({ code }) => {
  const program = `import { open } from 'dtp-cluster'; const db = await open(':memory:');\n${code}\nprocess.exit();`;
  const expected = [...code.matchAll(/^console\.log\(.*\); \/\/ (.*\n)/gm)].map(([, line]) => line).join('');
  expect(output(ts.transpile(program, { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext }))).toBe(
    expected,
  );
});
