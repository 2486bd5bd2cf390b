/** Child processes for tests: what a process leaves behind when it is killed, only a killed process can show. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export interface Child {
  /** The lines it has printed so far. */
  readonly lines: string[];
  /** Resolves when it has printed so many lines; rejects if it ends before. */
  printed(count: number): Promise<void>;
  /** What it has written to standard error. */
  readonly complaints: string;
  /** Resolves when that has this text in it. */
  complained(text: string): Promise<void>;
  /** Reads its lines no more; then again. */
  pause(): void;
  resume(): void;
  /** Closes the pipe that its lines come through. */
  hangUp(): void;
  kill(): void;
  /** Its exit code, or the signal that ended it. */
  readonly ended: Promise<number | NodeJS.Signals>;
}

/** Runs the built scripts of `children/`. */
export const children = {
  run(script: string, ...args: string[]): Child {
    return watch(script, spawn(process.execPath, [pathOf(script), ...args], { stdio: ['ignore', 'pipe', 'pipe'] }));
  },

  /** Runs a script under a limit of the shell: `-f 64` allows files of at most 64 blocks (of 512 or 1,024 bytes). */
  runLimited(limit: string, script: string, ...args: string[]): Child {
    const command = `ulimit ${limit}; exec "$0" "$@"`;
    return watch(script, spawn('/bin/sh', ['-c', command, process.execPath, pathOf(script), ...args], { stdio: ['ignore', 'pipe', 'pipe'] }));
  },
};

function pathOf(script: string): string {
  return fileURLToPath(new URL(`../../../dist/test/unit/runtime/children/${script.replace(/\.ts$/, '.js')}`, import.meta.url));
}

function watch(script: string, child: ChildProcess): Child {
  const lines: string[] = [];
  let rest = '';
  let look = (): void => {};
  child.stdout!.setEncoding('utf8').on('data', (text: string) => {
    const parts = (rest + text).split('\n');
    rest = parts.pop()!;
    lines.push(...parts);
    look();
  });
  let complaints = '';
  child.stderr!.setEncoding('utf8').on('data', (text: string) => {
    complaints += text;
    look();
  });
  const ended = new Promise<number | NodeJS.Signals>((resolve) => child.once('close', (code, signal) => resolve(code ?? signal!)));
  const until = (condition: () => boolean): Promise<void> => new Promise((resolve, reject) => {
    look = () => {
      if (condition()) resolve();
    };
    void ended.then((how) => reject(new Error(`${script} ended with ${how} after ${lines.length} lines\n${complaints}`)));
    look();
  });
  return {
    lines,
    printed: (count) => until(() => lines.length >= count),
    get complaints() {
      return complaints;
    },
    complained: (text) => until(() => complaints.includes(text)),
    pause: () => void child.stdout!.pause(),
    resume: () => void child.stdout!.resume(),
    hangUp: () => void child.stdout!.destroy(),
    kill: () => void child.kill('SIGKILL'),
    ended,
  };
}
