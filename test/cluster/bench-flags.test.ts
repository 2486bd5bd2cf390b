import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { LocalCluster } from '../../bench/cluster.ts';
import { nodeProgram } from './harness.ts';

it('a benchmark runs another build with the Node.js flags of that build', async () => {
  const build = mkdtempSync(path.join(os.tmpdir(), 'dtp-build-'));
  onTestFinished(() => rmSync(build, { recursive: true, force: true }));
  const files = {
    'package.json': '{ "type": "module" }',
    'client/index.js': `export const nodeFlags = ['--max-semi-space-size=8'];`,
    'node/main.js': `
      import { writeFileSync } from 'node:fs';
      writeFileSync(new URL('../flags.json', import.meta.url), JSON.stringify(process.execArgv));
      await import(${JSON.stringify(pathToFileURL(nodeProgram))});`,
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(path.dirname(path.join(build, name)), { recursive: true });
    writeFileSync(path.join(build, name), text);
  }

  const program = path.join(build, 'node', 'main.js');
  const cluster = await LocalCluster.start({ size: 1, program, nodeFlags: ['--no-warnings'] });
  await cluster.stop();

  const flags = JSON.parse(readFileSync(path.join(build, 'flags.json'), 'utf8'));
  expect(flags).toEqual(['--max-semi-space-size=8', '--no-warnings']);
});
