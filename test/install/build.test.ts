/** Runs the real build scripts on a project of a few lines. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { root } from '../tidy/sources.ts';

const bundling = ['bundling the dashboard', 'bundling'];
const compiling = ['compiling', 'compiling the test programs', 'checking the dashboard'];
const declaring = 'writing the type declarations';

let directory: string;
const inProject = (file: string): string => path.join(directory, file);
const read = (file: string): string => readFileSync(inProject(file), 'utf8');

function write(file: string, text: string): void {
  mkdirSync(path.dirname(inProject(file)), { recursive: true });
  writeFileSync(inProject(file), text);
}

/** Builds as the npm script of this name does, and returns the steps that ran. */
function stepsOf(script: string, command = 'run-script'): string[] {
  const env = { ...process.env, npm_lifecycle_event: script, npm_command: command };
  const output = execFileSync(`"${process.execPath}" .ci/prepare.mjs 2>&1`, { cwd: directory, env, shell: true });
  return output.toString().match(/(?<=^prepare: ).*(?= \.\.\.$)/gm) ?? [];
}

beforeEach(() => {
  directory = realpathSync(mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-build-')));
  const scripts = readdirSync(path.join(root, '.ci')).filter((name) => /\.(mjs|json)$/.test(name));
  const settings = ['.', 'test', 'client/dashboard/page'].map((folder) => `${folder}/tsconfig.json`);
  for (const file of [...scripts.map((name) => `.ci/${name}`), ...settings])
    cpSync(path.join(root, file), inProject(file));
  symlinkSync(path.join(root, 'node_modules'), inProject('node_modules'), 'junction');
  const entry = { import: { default: './dist/client/index.js' }, require: { default: './dist/cjs/index.cjs' } };
  write('package.json', JSON.stringify({ type: 'module', engines: { node: '>=26' }, exports: { '.': entry } }));
  write('package-lock.json', JSON.stringify({ packages: {} }));
  write('.ci/tools/package.json', JSON.stringify({ dependencies: {} }));
  write('.ci/tools/package-lock.json', JSON.stringify({ packages: {} }));
  const engines = ['node/embedded/memory', 'node/embedded/directory', 'node/runtime/directory-lock'];
  const programs = ['node/main', 'client/cli/main', 'client/dashboard/worker', 'bench/main', 'test/main'];
  for (const module of ['client/index', ...engines, ...programs]) write(`${module}.ts`, 'export const value = 1;\n');
  write('client/dashboard/page/main.tsx', "document.title = 'dtp';\n");
  for (const name of ['page', 'data', 'workflows']) write(`client/dashboard/page/${name}.css`, '');
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

it('builds only what a script needs, and the rest when a later script needs it', () => {
  expect(stepsOf('start')).toEqual(bundling);
  expect(read('dist/client/cli/main.js')).toContain('cjs/dtp.cjs');
  expect(stepsOf('start')).toEqual([]);
  expect(stepsOf('prepare')).toEqual([declaring]);
  expect(read('dist/types/client/index.d.ts')).toContain('value = 1');
  expect(existsSync(inProject('dist/bench'))).toBe(false);
  expect(stepsOf('prepare', 'ci')).toEqual(compiling);
  expect(read('dist/client/index.js')).toContain('esm/index.js');
  expect(read('dist/client/index.unbundled.js')).toContain('value = 1');
  expect(stepsOf('build')).toEqual([]);

  write('client/index.ts', 'export const value = 2;\n');
  expect(stepsOf('start')).toEqual(bundling);
  expect(stepsOf('build')).toEqual(['compiling', 'checking the dashboard', declaring]);
  for (const file of ['esm/index.js', 'client/index.unbundled.js', 'types/client/index.d.ts'])
    expect(read(`dist/${file}`)).toContain('value = 2');
}, 60_000);

it('restores the entries that a failed compilation has overwritten', () => {
  stepsOf('start');
  write('bench/main.ts', 'export const value: string = 1;\n');
  expect(() => stepsOf('build')).toThrow('Command failed');
  expect(read('dist/client/cli/main.js')).not.toContain('cjs/dtp.cjs');
  stepsOf('start');
  expect(read('dist/client/cli/main.js')).toContain('cjs/dtp.cjs');
  expect(() => stepsOf('build')).toThrow('Command failed');
}, 60_000);

it('keeps the compiled file of a source that was missing only during a partial build', () => {
  write('client/other.ts', 'export const value = 1;\n');
  stepsOf('build');
  rmSync(inProject('client/other.ts'));
  stepsOf('start');
  write('client/other.ts', 'export const value = 1;\n');
  stepsOf('build');
  expect(read('dist/client/other.js')).toContain('value = 1');
}, 60_000);
