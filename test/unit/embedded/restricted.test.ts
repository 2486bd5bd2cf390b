/** Node.js can be started without the rights that an embedded database needs. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { newPath } from './helpers.ts';

it.each([
  [['--permission', '--allow-fs-read=*']],
  [['--permission', '--allow-fs-read=*', '--allow-addons']],
  [['--no-addons']],
])('open names the flags as the cause under %j', (flags) => {
  const program = `import { open } from 'dtp-cluster'; await open(process.argv[1]).catch((error) => console.log(error.message));`;
  const words = [...flags, '--input-type=module', '-e', program, newPath()];
  expect(spawnSync(process.execPath, words, { encoding: 'utf8' }).stdout).toContain(
    'Start Node.js without --permission',
  );
});
