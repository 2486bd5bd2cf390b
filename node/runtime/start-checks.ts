/** The checks of a node's start that concern the machine. They change nothing, and the node may be running meanwhile. */
import { accessSync, constants, existsSync, realpathSync, statfsSync, statSync } from 'node:fs';
import { get } from 'node:http';
import path from 'node:path';
import { hasData } from '../../client/config/view-note.ts';
import type { NodeEnding } from './exit-codes.ts';
import { addressSpaceFault } from './machine.ts';
import type { ListenAddress } from './port/listen-address.ts';
import { probeAddress } from './port/probe-address.ts';
import { runningNode } from './restart-check.ts';
import { checkRights, nearest } from './rights.ts';
import { isInterrupted } from './staging.ts';

export interface Resources {
  readonly directory: string;
  readonly listenAt: ListenAddress;
}

export type Problem = readonly [NodeEnding, string];

const probeTimeoutMs = 5_000;

/** Null if there is none. Rejects with the system's error for an unusable address or directory. */
export async function machineProblem(resources: Resources): Promise<Problem | null> {
  const limit = addressSpaceFault();
  if (limit !== null) return ['configuration', limit];
  await checkAddress(resources);
  return directoryProblem(resources.directory);
}

/** A crash during the first start can leave an empty table file. */
export const hasTable = (directory: string): boolean =>
  hasData(directory) && statSync(path.join(directory, 'data', 'data.mdb')).size > 0;

/** The address may be in use by the node itself. */
async function checkAddress({ listenAt, directory }: Resources): Promise<void> {
  try {
    await probeAddress(listenAt);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    const running = runningNode();
    const isOwn = running === null ? hasData(directory) && (await isNodeAt(listenAt)) : running.port === listenAt.port;
    if (!isOwn) throw error;
  }
}

function isNodeAt({ host = 'localhost', port }: ListenAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const request = get({ host, port, path: '/livez', signal: AbortSignal.timeout(probeTimeoutMs) }, (response) => {
      response.once('data', (body: Buffer) => resolve(String(body) === 'alive\n')).on('error', () => {});
    });
    request.on('error', () => {}).on('close', () => setImmediate(resolve, false));
  });
}

function directoryProblem(directory: string): Problem | null {
  const current = runningNode()?.directory;
  if (current !== undefined && !hasData(directory) && hasData(current)) {
    const advice = 'Correct dataDirectory, or stop the node and move its data.';
    return ['directory', `its data is in ${current}, but it would use ${directory}, which has none. ${advice}`];
  }
  const existing = realpathSync(nearest(path.resolve(directory)));
  if (!statSync(existing).isDirectory())
    return ['directory', `${existing} is not a directory. Move it away, or choose another dataDirectory.`];
  if (existsSync(directory)) checkRights(directory, { isDryRun: true });
  else accessSync(existing, constants.W_OK | constants.X_OK);
  if (isInterrupted(directory)) return ['directory', `${directory}: a restore was interrupted. Run dtp restore again.`];
  const { blocks, bavail, bfree } = statfsSync(existing);
  const isFull = blocks > 0 && (process.getuid?.() === 0 ? bfree : bavail) === 0;
  return isFull ? ['disk', `${directory}: the disk is full. Free some space on it.`] : null;
}
