/**
 * A node as a child process: started, heard of when it serves, and stopped within a bounded time.
 *
 * Each node leads a process group of its own, so that Ctrl-C in a terminal reaches only its parent, which then stops
 * the nodes in its own way. It can't outlive the parent either: it stops when the channel between them closes.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess, StdioOptions } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { nodeExitCodes } from '../../../node/runtime/exit-codes.ts';
import { heapFlagsFor, memoryLimitBytes } from '../../../node/runtime/memory-limit.ts';
import { isFaultSignal } from '../../config/crash-note.ts';
import { networkFileSystem } from '../../config/network-file-system.ts';
import { nodeFlags } from '../../index.ts';

/** A node takes a last checkpoint before it ends: a fraction of a second, unless its disk is slow. */
const stopTimeoutMs = 10_000;

/** In which a node reads, writes and looks up names: Node.js's default. With fewer, votes would wait for the copy of a whole table. */
const threadsMin = 4;

const program = fileURLToPath(new URL('../../../node/main.js', import.meta.url));

export interface NodeOptions {
  readonly id: string;
  /** The configuration file; a node that has joined needs none. */
  readonly config: string | undefined;
  readonly dataDirectory?: string | undefined;
  /** The data directory is an embedded database. */
  readonly isEmbedded?: boolean | undefined;
  /** Where it accepts connections, and where others dial it, if not as the configuration says. */
  readonly listen?: string | undefined;
  readonly url?: string | undefined;
  /** Lets it serve beyond loopback although its configuration has no `login`. */
  readonly login?: 'none' | undefined;
  /** Where other members are, whatever the configuration and the view say. */
  readonly peers?: readonly { readonly id: string; readonly url: string }[] | undefined;
  /** Further members to ask for the view. */
  readonly join?: readonly string[] | undefined;
  /** Instead of serving, see whether its address and its directory can be had. */
  readonly vet?: boolean | undefined;
  /** Instead of serving, check whether it could start. */
  readonly dryRun?: boolean | undefined;
  /** Log as JSON even to a terminal. */
  readonly json?: boolean | undefined;
  /** The compiled node/main; the one beside this program unless told. */
  readonly program?: string | undefined;
  /** Instead of serving, put this recovery point in the place of the node's data. */
  readonly restore?: { readonly from: string; readonly acceptLoss: boolean } | undefined;
}

/** How a process ended: by an exit code or by a signal. */
export interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface NodeProcess {
  readonly id: string;
  readonly child: ChildProcess;
  /** Resolves when the node serves; never if it ends before. */
  readonly ready: Promise<void>;
  readonly ended: Promise<Ended>;
  /** Asks it to stop, and kills it if it doesn't within ten seconds. */
  stop(): Promise<Ended>;
}

/** Each line that the node writes, without its end. */
export type OnLine = (stream: 'stdout' | 'stderr', line: string) => void;

/** With `onLine` the node's lines go there, else to this process's own output. */
export function spawnNode(options: NodeOptions, onLine?: OnLine): NodeProcess {
  const { id, config, dataDirectory, listen, url, peers = [], join = [], vet = false, json = false, restore } = options;
  const addresses = [...(listen === undefined ? [] : ['--listen', listen]), ...(url === undefined ? [] : ['--url', url])];
  const output = onLine === undefined ? 'inherit' : 'pipe';
  const stdio: StdioOptions = ['ignore', output, output, 'ipc'];
  const flags = [
    ...(config === undefined ? [] : ['--config', config]), '--id', id,
    ...(dataDirectory === undefined ? [] : ['--data-directory', dataDirectory]),
    ...(options.isEmbedded === true ? ['--embedded'] : []),
    ...addresses,
    ...(options.login === undefined ? [] : ['--login', options.login]),
    ...peers.flatMap((peer) => ['--peer', `${peer.id}=${peer.url}`]),
    ...join.flatMap((seed) => ['--join', seed]),
    ...(vet ? ['--vet'] : []),
    ...(options.dryRun === true ? ['--dry-run'] : []),
    ...(json ? ['--json'] : []),
    ...(restore === undefined ? [] : ['--restore', restore.from, ...(restore.acceptLoss ? ['--accept-loss'] : [])]),
  ];
  const env = { ...process.env, UV_THREADPOOL_SIZE: String(Math.max(threadsMin, Number(process.env['UV_THREADPOOL_SIZE']) || 0)) };
  const heapFlags = heapFlagsFor(nodeFlags, memoryLimitBytes());
  const child = spawn(process.execPath, [...heapFlags, options.program ?? program, ...flags], { stdio, detached: true, env });
  if (onLine !== undefined) {
    for (const stream of ['stdout', 'stderr'] as const) {
      const input = child[stream];
      if (input !== null) createInterface({ input, crlfDelay: Infinity }).on('line', (line) => onLine(stream, line));
    }
  }
  const ready = new Promise<void>((resolve) => {
    child.on('message', (message: { event?: unknown }) => {
      if (message.event === 'ready') resolve();
    });
  });
  const ended = new Promise<Ended>((resolve) => {
    // `close`, not `exit`: its last lines, which say why it ended, have been read then.
    child.once('close', (code, signal) => resolve({ code, signal }));
    child.once('error', (error) => {
      onLine?.('stderr', `can't be started: ${error.message}`);
      if (child.pid === undefined) resolve({ code: nodeExitCodes.fatal, signal: null });
    });
  });
  const stop = async (): Promise<Ended> => {
    child.kill('SIGTERM');
    const timer = setTimeout(() => child.kill('SIGKILL'), stopTimeoutMs);
    try {
      return await ended;
    } finally {
      clearTimeout(timer);
    }
  };
  return { id, child, ready, ended, stop };
}

/** As shells give it: the code, or 128 and the signal's number. */
export function shellCode({ code, signal }: Ended): number {
  return code ?? 128 + (signal === null ? 0 : constants.signals[signal]);
}

export function describeEnding({ code, signal }: Ended): string {
  return signal === null ? `exit code ${code}` : `ended by ${signal}`;
}

/**
 * What to do about a node that ended so; null if all there is to do is to start it again. `directory`: where its data is.
 * `earlier`: another node that ended so lately. Nobody is told to do without data that may be sound, or that the others may need.
 */
export function adviceAfter({ signal }: Ended, directory: string, earlier: string | null = null): string | null {
  if (!isFaultSignal(signal)) return null;
  const obstacle = obstacleIn(directory);
  if (obstacle !== null) return `${obstacle} That is the likely reason for ${signal}; the data need not be damaged.`;
  if (earlier !== null) {
    return `${earlier} ended in the same way. Data is unlikely to be damaged on two nodes at once: leave both directories where they are, `
      + 'and look for what the nodes have in common (memory, limits, the file system, the installation).';
  }
  return `A damaged table in ${directory}, a failing disk (see dmesg) or a lack of memory can cause ${signal}. `
    + 'If the node found damage and could not refill itself, its log says why. See "Corrupt data" in docs/runbook.md.';
}

function obstacleIn(directory: string): string | null {
  try {
    const { type, bavail } = statfsSync(directory);
    const remote = networkFileSystem(type);
    if (remote !== undefined) {
      return `${directory} is on a network file system (${remote}), where the data table does not work. `
        + 'Copy it to a local disk, and start the node there.';
    }
    return bavail === 0 ? `The disk of ${directory} is full. Free some space, then start the node again.` : null;
  } catch {
    return null;
  }
}
