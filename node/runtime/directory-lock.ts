/**
 * One writer per directory: two processes on one journal, or on one series of backups, would destroy it.
 *
 * The lock is the file lock on `.lock` in the directory. Releases up to 0.2.0 know only a listening socket that is named after the
 * directory's device and inode, so that socket is held too. It is visible in one network namespace only.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, rmSync, statSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import type { Server } from 'node:net';
import { tmpdir } from 'node:os';
import { format, join } from 'node:path';
import type { DirectoryLock } from '../../client/wire/embedded.ts';
import { lockFile } from './file-lock.ts';

export type { DirectoryLock };

export class DirectoryLocked extends Error {
  readonly directory: string;

  constructor(directory: string) {
    super(`the data directory ${directory} is in use by another process`);
    this.name = 'DirectoryLocked';
    this.directory = directory;
  }
}

/** The size of `sun_path` on Linux. */
const socketNameBytes = 108;

/**
 * Takes the directory, making it if need be. Rejects with `DirectoryLocked` if another process (or this one) has it.
 * The lock does not keep the process alive, and ends with it, or with the worker thread that took it.
 */
export async function lockDirectory(directory: string, platform: NodeJS.Platform = process.platform): Promise<DirectoryLock> {
  mkdirSync(directory, { recursive: true });
  const { dev, ino } = statSync(directory, { bigint: true });
  const file = lockFile(join(directory, '.lock'));
  if (file === null) throw new DirectoryLocked(directory);
  try {
    const socket = await lockName(createHash('sha256').update(`${dev}:${ino}`).digest('hex').slice(0, 32), platform);
    if (socket === null) throw new DirectoryLocked(directory);
    const { unsupported } = file;
    return {
      ...(unsupported !== null && { warning: `${unsupported}: make sure that no other machine or container uses ${directory}` }),
      release: (options) => socket.release().then(() => file.release(options)),
    };
  } catch (error) {
    file.release();
    throw error;
  }
}

/** Locks a name among the processes of this network namespace, as for a port. Null if another holder has it. */
export async function lockName(what: string, platform: NodeJS.Platform = process.platform): Promise<DirectoryLock | null> {
  const name = `dtp-cluster-${what}`;
  const servers = platform === 'linux' ? await bindAbstract(name) : await bindPath(name, platform);
  return servers && { release: () => closeAll(servers) };
}

/** An old release may run on Node.js 20, which pads an abstract name with zeros, so both spellings are bound. */
async function bindAbstract(name: string): Promise<Server[] | null> {
  // Bun refuses a name of the full length.
  if (process.versions['bun'] !== undefined) return bind(`\0${name}`).then((server) => server && [server]);
  const padded = await bind(`\0${name}`.padEnd(socketNameBytes, '\0'));
  if (padded === null) return null;
  const short = await bind(`\0${name}`);
  if (short !== null) return [padded, short];
  await closeAll([padded]);
  return null;
}

async function bindPath(name: string, platform: NodeJS.Platform): Promise<Server[] | null> {
  // For `join`, a file tracer would search the temporary directory and take every socket along.
  const address = platform === 'win32' ? `\\\\.\\pipe\\${name}` : format({ dir: tmpdir(), base: `${name}.sock` });
  const server = await bind(address) ?? (await isStale(address) ? await bindAgain(address) : null);
  return server && [server];
}

async function closeAll(servers: readonly Server[]): Promise<void> {
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
}

/** The listening server, or null if the address is taken. */
function bind(address: string): Promise<Server | null> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.on('error', (error: NodeJS.ErrnoException) => (error.code === 'EADDRINUSE' ? resolve(null) : reject(error)));
    // Without `exclusive`, the workers of node:cluster would share one socket of their primary.
    server.listen({ path: address, exclusive: true }, () => resolve(server.unref()));
  });
}

/** True if the address is a socket file that nobody listens on. */
function isStale(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(address);
    socket.once('connect', () => {
      socket.destroy();
      resolve(false);
    });
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'));
  });
}

function bindAgain(address: string): Promise<Server | null> {
  rmSync(address, { force: true });
  return bind(address);
}
