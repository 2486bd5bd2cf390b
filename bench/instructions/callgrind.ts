/** Counts the instructions of sections of a Node.js program with Valgrind's Callgrind. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** Callgrind watches for the C functions behind these two, which the product does not call. */
export const beginCount = (): void => void os.uptime();
export const endCount = (): void => void os.loadavg();

const callgrindFlags = [
  '--tool=callgrind',
  '--quiet',
  '--instr-atstart=no',
  '--zero-before=uv_uptime',
  '--dump-before=uv_loadavg',
  // Functions that run rarely are still being compiled after any affordable warm-up.
  '--toggle-collect=v8::internal::Runtime_CompileOptimized*',
  '--collect-atstart=yes',
];

const nodeFlags = [
  '--predictable',
  '--hash-seed=1',
  '--random-seed=1',
  '--expose-gc',
  '--no-incremental-marking',
  '--no-memory-reducer',
  '--no-minor-gc-task',
  '--min-semi-space-size=256',
  '--max-semi-space-size=256',
  '--initial-old-space-size=1000',
  // Functions are optimized after a tenth of the usual calls, which shortens the warm-up.
  '--invocation-count-for-turbofan=300',
];

const requestIn = (directory: string): string => path.join(directory, 'warm');

/** For the counted program, which runs several times faster until then. It spins, because Valgrind takes commands only while code runs. */
export function awaitInstrumentation(directory: string): void {
  const request = requestIn(directory);
  writeFileSync(request, '');
  while (existsSync(request));
}

/** Runs the program in the directory. Resolves to its output, and to a reader of each section's Callgrind profile. */
export async function runCounted(
  directory: string,
  program: readonly string[],
): Promise<{ stdout: string; profileOf: (section: number) => string }> {
  const file = path.join(directory, 'callgrind.out');
  const pipes = `--vgdb-prefix=${path.join(directory, 'vgdb')}`;
  const args = [
    ...callgrindFlags,
    pipes,
    `--callgrind-out-file=${file}`,
    process.execPath,
    ...nodeFlags,
    '--perf-basic-prof',
    ...program,
  ];
  const running = run('valgrind', args, { cwd: directory });
  // V8 writes the addresses of compiled functions here on every machine, whatever TMPDIR says.
  const symbolFile = path.join(path.sep, 'tmp', `perf-${running.child.pid}.map`);
  process.on('exit', () => {
    running.child.kill('SIGKILL');
    rmSync(symbolFile, { force: true });
  });
  while (!existsSync(requestIn(directory))) {
    if (await Promise.race([running, sleep(50)])) throw new Error('the counted program ended during its warm-up');
  }
  await run('vgdb', [pipes, '--max-invoke-ms=0', 'instrumentation', 'on']);
  rmSync(requestIn(directory));
  const { stdout } = await running;
  const nameOf = symbolsIn(readFileSync(symbolFile, 'utf8'));
  const named = (profile: string): string => profile.replace(/(?<=^c?fn=\(\d+\) )0x[\da-f]+/gm, nameOf);
  return { stdout, profileOf: (section) => named(readFileSync(`${file}.${section + 1}`, 'utf8')) };
}

export const instructionsIn = (profile: string): number => Number(/^totals: (\d+)/m.exec(profile)?.[1]);

/** Callgrind knows JavaScript functions only by their addresses. */
function symbolsIn(map: string): (address: string) => string {
  const symbols = [...map.matchAll(/^(\w+) (\w+) (.*)$/gm)].map(([, start, size, name]) => ({
    start: parseInt(start!, 16),
    size: parseInt(size!, 16),
    name: name!.replace(/\S*\/(dist|node_modules)\//, ''),
  }));
  return (address) => {
    const at = Number(address);
    return symbols.findLast(({ start, size }) => at >= start && at < start + size)?.name ?? address;
  };
}
