/**
 * Checks and creates the directory of an embedded database.
 *
 * It has the layout of a cluster's data directory with one node, `n1/`, so `dtp node` can serve it unchanged. `n1/embedded.json` takes
 * the place of the configuration file. Only the owner may enter `n1/`, which protects the data and the socket whatever the umask is.
 */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { networkFileSystem } from '../../client/config/network-file-system.ts';
import { hasData } from '../../client/config/view-note.ts';
import { awaitedRestoreFile, embeddedNodeId } from '../../client/wire/embedded.ts';
import { hasTableIn } from '../runtime/in-place.ts';
import { checkRights, nearest } from '../runtime/rights.ts';
import type { Log } from '../runtime/runtime.ts';
import { syncDirectory } from '../../client/files/sync-directory.ts';
import { explain, failure, restoreAdvice } from './failures.ts';
import { newIdentity, type Identity } from './settings.ts';
import { freeBytesAt } from './table-room.ts';

export const identityFile = 'embedded.json';
/** Present until a node has started in the directory. Without it, a missing table is a loss. */
const unusedFile = 'unused';
/** The default of a cluster, because the number cannot change when the database grows into one. */
const partitions = 1_024;
/** A journal segment is allocated in full, so this is most of the size of a new directory. */
export const segmentBytes = 2 * 1_024 * 1_024;
export const freeBytesMin = 2 * segmentBytes;

export const nodeDirectoryOf = (location: string): string => join(location, embeddedNodeId);

/** Null if this is not the node directory of an embedded database. */
export function readIdentity(directory: string): Identity | null {
  const file = join(directory, identityFile);
  if (!fs.existsSync(file)) return null;
  const text = fs.readFileSync(file, 'utf8');
  try {
    const { cluster, partitions } = JSON.parse(text) as Identity;
    if (typeof cluster === 'string' && Number.isInteger(partitions) && partitions > 0) return { cluster, partitions };
  } catch {
    // Reported below, like JSON of another shape.
  }
  throw failure(dirname(directory), 'damaged', `${file} is damaged`, restoreAdvice);
}

/** Returns the identity of the database, which is created if necessary. Throws a DtpError, and then has changed nothing. */
export function prepareDirectory(location: string, mayCreate: boolean, { readOnly = false } = {}): Identity {
  try {
    checkLocation(location);
    const directory = nodeDirectoryOf(location);
    // Throws for a directory that this user may not enter, which would otherwise seem empty.
    if (readOnly) fs.statSync(join(directory, identityFile), { throwIfNoEntry: false });
    else checkOwner(location, directory);
    const identity = readIdentity(directory);
    if (identity !== null) {
      if (!readOnly) checkRights(directory, { isDryRun: true });
      return identity;
    }
    checkNoOtherNode(location);
    if (!mayCreate) throw failure(location, 'not-found', 'there is no database here', 'Check the path.');
    create(location);
    return readIdentity(directory) ?? notEmpty(location);
  } catch (error) {
    throw explain(location, error);
  }
}

export const awaitsRestore = (location: string): boolean => fs.existsSync(join(location, awaitedRestoreFile));

/** Does nothing if there is a database. Throws a DtpError. */
export function noteAwaitedRestore(location: string, lines: readonly string[]): void {
  try {
    checkLocation(location);
    if (fs.existsSync(nodeDirectoryOf(location))) return;
    checkNoOtherNode(location);
    checkFreeSpace(location);
    const existing = nearest(location);
    fs.accessSync(existing, fs.constants.W_OK);
    fs.mkdirSync(location, { recursive: true });
    // Appending keeps what an earlier or concurrent start has asked for.
    fs.writeFileSync(join(location, awaitedRestoreFile), lines.map((line) => `${line}\n`).join(''), {
      flag: 'a',
      flush: true,
    });
    for (const changed of [...pathUpTo(existing, location), existing]) syncDirectory(changed);
  } catch (error) {
    throw explain(location, error);
  }
}

/** A node would start with an empty table, and hide the loss. */
export function checkHasTable(location: string): void {
  const directory = nodeDirectoryOf(location);
  // In this order, because another process may be starting its node.
  if (fs.existsSync(join(directory, unusedFile)) || hasTableIn(join(directory, 'data'))) return;
  const advice = `${restoreAdvice} To start with an empty database, delete ${directory}.`;
  throw failure(location, 'damaged', `${join(directory, 'data', 'data.mdb')} is missing or empty`, advice);
}

/** Call when a node has opened its store. Never throws. */
export function noteStarted(directory: string, log: Pick<Log, 'warn'>): void {
  try {
    if (!fs.existsSync(join(directory, unusedFile))) return;
    fs.rmSync(join(directory, unusedFile));
    syncDirectory(directory);
  } catch (error) {
    log.warn({ error: (error as Error).message }, 'a loss of all files of this database would go unnoticed');
  }
}

function checkFreeSpace(location: string): void {
  const freeBytes = freeBytesAt(nearest(location));
  if (freeBytes >= freeBytesMin) return;
  const what = `the disk is full (${freeBytes} bytes are free, and ${freeBytesMin} are needed)`;
  throw failure(location, 'full', what, 'Free some space.');
}

function checkLocation(location: string): void {
  const existing = nearest(location);
  if (!fs.statSync(existing).isDirectory()) {
    const what = `${existing === location ? 'this' : existing} is a file, not a directory`;
    throw failure(location, 'not-a-directory', what, 'Choose another path.');
  }
  const network = networkFileSystem(fs.statfsSync(existing).type);
  if (network === undefined) return;
  const what = `this is a network file system (${network}), where locks and mapped files are not reliable`;
  throw failure(location, 'network-file-system', what, 'Choose a directory on a local disk.');
}

/** Applies to root too, whose new files the owner could not open afterwards. */
function checkOwner(location: string, directory: string): void {
  const owner = fs.statSync(directory, { throwIfNoEntry: false })?.uid;
  const user = process.geteuid?.();
  if (owner === undefined || user === undefined || owner === user) return;
  const what = `this database belongs to user ${owner}, and this process runs as user ${user}`;
  // The application could not open a database that was given to root.
  const handOver = user === 0 ? '' : ` If no program of that user needs it: sudo chown -R ${user} ${directory}`;
  throw failure(location, 'permission', what, `Run as that user, for example with sudo -u '#${owner}'.${handOver}`);
}

function checkNoOtherNode(location: string): void {
  if (fs.existsSync(join(location, identityFile))) {
    throw failure(location, 'cluster-member', 'this is a part of an embedded database', `Open ${dirname(location)}.`);
  }
  const children = fs.existsSync(location) ? fs.readdirSync(location).map((name) => join(location, name)) : [];
  // Another process may have created the database meanwhile.
  const isOfCluster = (directory: string): boolean =>
    (hasData(directory) || fs.existsSync(join(directory, 'view.json'))) &&
    fs.existsSync(join(directory, 'journal')) &&
    !fs.existsSync(join(directory, identityFile));
  const node = [location, ...children].find(isOfCluster);
  if (node === undefined) return;
  const advice = "Start the cluster and open its addresses, as open('ws://host:port'), or choose another directory.";
  const otherwise =
    node === nodeDirectoryOf(location) ? `, or of an embedded database without its ${identityFile}` : '';
  throw failure(location, 'cluster-member', `${node} holds the data of a node of a cluster${otherwise}`, advice);
}

function notEmpty(location: string): never {
  const what = `${nodeDirectoryOf(location)} exists and is not part of an embedded database`;
  throw failure(location, 'not-a-directory', what, 'Choose another directory.');
}

/** The node directory appears by a rename, so it is never incomplete, and the first of several processes wins. */
function create(location: string): void {
  checkFreeSpace(location);
  const existing = nearest(location);
  let draft: string | undefined;
  try {
    // A recursive mkdir reports a read-only file system as ENOENT.
    fs.accessSync(existing, fs.constants.W_OK);
    fs.mkdirSync(location, { recursive: true });
    draft = fs.mkdtempSync(join(location, '.new-'));
    const file = join(draft, identityFile);
    // Quotas and file size limits do not show in the free space.
    fs.writeFileSync(file, Buffer.alloc(segmentBytes));
    fs.writeFileSync(file, `${JSON.stringify(newIdentity(partitions))}\n`, { flush: true });
    fs.writeFileSync(join(draft, unusedFile), '', { flush: true });
    syncDirectory(draft);
    fs.renameSync(draft, nodeDirectoryOf(location));
  } catch (error) {
    if (draft !== undefined) fs.rmSync(draft, { recursive: true, force: true });
    if (!fs.existsSync(nodeDirectoryOf(location))) {
      for (const made of pathUpTo(existing, location)) if (fs.existsSync(made)) fs.rmdirSync(made);
      throw error;
    }
  }
  for (const changed of [...pathUpTo(existing, location), existing]) syncDirectory(changed);
}

/** The directory and its parents below `top`, the deepest first. */
function pathUpTo(top: string, directory: string): string[] {
  return directory === top ? [] : [directory, ...pathUpTo(top, dirname(directory))];
}
