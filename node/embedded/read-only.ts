/**
 * The node of read-only handles while no writer holds the directory. It is private to its thread and keeps no lock, so
 * it never delays a writer. It ends when one arrives, and its handles go on through that writer's socket.
 */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { historyLimits } from '../../client/wire/embedded.ts';
import { startTimer } from '../../client/wire/real-clock.ts';
import type { ClusterConfig } from '../config.ts';
import { whileUnlocked } from '../runtime/file-lock.ts';
import type { Log } from '../runtime/runtime.ts';
import type { DirectoryKeys } from './directory-keys.ts';
import { failure } from './failures.ts';
import { HostedNode, type HostOptions } from './hosted-node.ts';
import { nodeDirectoryOf } from './layout.ts';
import { ReadOnlyDisk } from './read-only-disk.ts';
import { socketName } from './socket-address.ts';
import type { Storage } from './supervisor.ts';

/** Discarding history would only fill the memory with removals. */
const history = { windowMs: historyLimits.windowMs.most, bytesMax: historyLimits.bytesMax.most };
/** A level that rose only in memory would be reported to clients and written into backups. */
const upgrade = { settleMs: Number.POSITIVE_INFINITY };
/** A greater lead comes from a wrong clock, which cannot be waited for. */
const leadMsMax = 2_000;

/** `configure` throws if the directory cannot be served. */
export async function startReadOnly(
  location: string,
  keys: DirectoryKeys,
  log: Log,
  configure: () => ClusterConfig,
): ReturnType<Storage['start']> {
  const directory = nodeDirectoryOf(location);
  const read = (): Pick<HostOptions, 'config' | 'encryption'> & { disk: ReadOnlyDisk } => {
    const config = { ...configure(), history, upgrade, audit: null };
    const encryption = keys.openToRead();
    return { config, encryption, disk: new ReadOnlyDisk(directory, encryption?.cipher) };
  };
  const found = whileUnlocked(join(directory, '.lock'), read, ({ disk }) => disk.release());
  if (found === null) {
    checkMayDial(location, join(directory, socketName));
    return null;
  }
  const node = await HostedNode.start({ ...found, location, log }).catch((error: unknown) => {
    found.disk.release();
    throw error;
  });
  // No later writer learns at which versions this node has expired keys. Its versions exceed only those that are in the past.
  const leadMs = node.clockLeadMs;
  if (leadMs > 0 && leadMs <= leadMsMax) await new Promise<void>((resume) => startTimer(resume, leadMs + 1));
  return { node, released: node.closed.then(() => found.disk.release()) };
}

function checkMayDial(location: string, socket: string): void {
  try {
    fs.accessSync(socket, fs.constants.W_OK);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') return;
    const what = 'a process of another user has this database open for writing';
    throw failure(location, 'in-use', what, 'Run as that user, or try again when it has closed the database.');
  }
}
