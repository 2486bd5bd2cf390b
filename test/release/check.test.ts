import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ReleaseCheck } from './check.ts';

const stageOf = (source) => ({ name: 'one', command: [process.execPath, '-e', source], voidCode: 75 });
const { signal } = new AbortController();

function checkout() {
  const root = mkdtempSync(path.join(os.tmpdir(), 'dtp-release-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  execFileSync('git', ['init', '--quiet'], { cwd: root });
  mkdirSync(path.join(root, 'node'));
  return {
    write: (file, text) => writeFileSync(path.join(root, file), text),
    open: () => new ReleaseCheck(root, path.join(root, 'results')),
  };
}

it.each([
  ['', 'passed', false],
  ['process.exitCode = 1', 'failed', false],
  ['process.exitCode = 75', 'void', true],
  ['fs.writeFileSync("node/new.ts", "")', 'stale (void)', true],
])('a later run finds the result of %j', async (source, state, isDue) => {
  const [{ open }, stage] = [checkout(), stageOf(`console.log('output'); ${source}`)];
  await open().run(stage, signal);
  expect([open().stateOf(stage), open().isDue(stage)]).toEqual([state, isDue]);
  expect(readFileSync(open().logOf(stage), 'utf8')).toBe('output\n');
});

it('only a change of the product makes a result stale', async () => {
  const [{ open, write }, stage] = [checkout(), stageOf('')];
  write('node/a.ts', 'one');
  await open().run(stage, signal);
  for (const file of ['node/a.md', 'a.test.ts']) write(file, 'text');
  expect(open().stateOf(stage)).toBe('passed');
  write('node/a.ts', 'two');
  expect([open().stateOf(stage), open().isDue(stage)]).toEqual(['stale (passed)', true]);
});

it('an interrupted stage has no result, and runs again with the same seeds', async () => {
  const [{ open }, stage, stop] = [checkout(), stageOf('setInterval(() => {}, 1000)'), new AbortController()];
  const check = open();
  const running = check.run(stage, stop.signal);
  stop.abort();
  await running;
  expect([open().stateOf(stage), open().firstSeed]).toEqual(['not run', check.firstSeed]);
});
