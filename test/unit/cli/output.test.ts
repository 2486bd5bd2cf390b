/** What a program prints arrives, or its exit code says that it did not. It is a child, as its streams are made with the process. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-output-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const guard = pathToFileURL(path.resolve('dist/client/cli/output/output.js')).href;

/** `redirected`: where the shell sends what the program prints, after `ulimit -f 4`: files take 2 or 4 KiB, as the shell has it. */
function print(code: string, redirected: string): { status: number | null; stderr: string; file: string } {
  const program = `import { guardOutput } from ${JSON.stringify(guard)}; ${code}`;
  const file = path.join(directory, 'out');
  const script = `set -o pipefail; : > "$FILE"; ulimit -f 4; "$0" --input-type=module -e "$1" ${redirected}`;
  const options = { env: { ...process.env, FILE: file }, encoding: 'utf8' } as const;
  const { status, stderr } = spawnSync('/bin/bash', ['-c', script, process.execPath, program], options);
  return { status, stderr, file: readFileSync(file, 'utf8') };
}

describe('standard output', () => {
  it('takes all there is room for', () => {
    const printed = print(`guardOutput(); process.stdout.write('a'.repeat(2_000));`, '> "$FILE"');
    expect(printed).toEqual({ status: 0, stderr: '', file: 'a'.repeat(2_000) });
  });

  it('that takes a part only is told of, by a line and the exit code', () => {
    const { status, stderr, file } = print(`guardOutput(); process.stdout.write('a'.repeat(9_000)); process.exitCode = 1;`, '> "$FILE"');
    expect(status).toBe(74);
    expect(stderr).toMatch(/^standard output can't be written: EFBIG.* is incomplete: free some space, or write elsewhere\.\n$/);
    expect(file).toMatch(/^a{2048,4096}$/);
  });

  it('leaves the exit code of a failure alone', () => {
    expect(print(`guardOutput(); process.stdout.write('a'.repeat(9_000)); process.exitCode = 5;`, '> "$FILE"').status).toBe(5);
  });

  it('that is lost on standard error counts too', () => {
    expect(print(`guardOutput(); process.stderr.write('a'.repeat(9_000));`, '2> "$FILE"').status).toBe(74);
  });

  it('may be left by a reader that has read enough; who works on for nobody ends', () => {
    const lines = (ms) => `const timer = setInterval(() => console.log('line'), 5); setTimeout(() => clearInterval(timer), ${ms});`;
    expect(print(`guardOutput(); ${lines(400)}`, '| head -1')).toMatchObject({ status: 0, stderr: '' });
    expect(print(`guardOutput({ worksOn: true }); ${lines(60_000)}`, '| head -1')).toMatchObject({ status: 141, stderr: '' });
  });
});
