/** What a node process does differently in the directory of an embedded database (`dtp node --data`). */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { readViewNote } from '../../client/config/view-note.ts';
import { embeddedNodeId, embeddedUrl } from '../../client/wire/embedded.ts';
import type { DtpError } from '../../client/wire/errors.ts';
import type { ClusterConfig } from '../config.ts';
import { readSettings } from '../embedded/stored-settings.ts';
import {
  awaitsRestore,
  checkHasTable,
  nodeDirectoryOf,
  noteStarted,
  prepareDirectory,
  readIdentity,
} from '../embedded/layout.ts';
import { backupWatchOf } from '../embedded/protection.ts';
import { configFor, type Identity } from '../embedded/settings.ts';
import { listenInDirectory } from '../embedded/socket.ts';
import type { Guard } from '../runtime/port/guarded-port.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { isInterrupted } from '../runtime/staging.ts';
import { end, orElse } from './start-faults.ts';

export interface EmbeddedArguments {
  /** The data directory must be an embedded database. Without this it may be one. */
  readonly embedded: boolean;
  readonly url: string | undefined;
  readonly restore: string | undefined;
  readonly isDryRun: boolean;
}

/** Present if the node ran last with TLS or logins. `view.json` records that only once the members have changed. */
const guardedFile = 'guarded';

/** Null if this is an ordinary node. Ends the process if the directory cannot be used. */
export function embeddedIdentity(dataDirectory: string, id: string, args: EmbeddedArguments): Identity | null {
  const location = path.resolve(dataDirectory);
  if (args.embedded && args.restore === undefined && awaitsRestore(location) && !existsSync(nodeDirectoryOf(location)))
    end(
      'directory',
      `${location} awaits a restore. Open it with the option backup, or run dtp restore-cluster --data.`,
    );
  const find = (): Identity | null => {
    if (args.embedded) return prepareDirectory(location, args.restore === undefined && !args.isDryRun);
    return id === embeddedNodeId ? readIdentity(nodeDirectoryOf(location)) : null;
  };
  const findIntact = (): Identity | null => {
    const identity = find();
    const directory = nodeDirectoryOf(location);
    // Other members, or the restore, supply what is missing.
    const isRestored = args.restore !== undefined || isInterrupted(directory);
    if (identity !== null && !isRestored && (readViewNote(directory)?.view.members.length ?? 1) === 1)
      checkHasTable(location);
    return identity;
  };
  return orElse(findIntact, (error) => {
    const { code, message } = error as DtpError;
    return end(code === 'disk-full' ? 'disk' : 'directory', message);
  });
}

/** The configuration in place of a file. Ends the process if the node needs a file, or has no address. */
export function embeddedConfig(identity: Identity, directory: string, args: EmbeddedArguments): ClusterConfig {
  const url = args.url ?? readViewNote(directory)?.url ?? embeddedUrl;
  if (args.restore !== undefined) return configFor(identity, url);
  if (existsSync(path.join(directory, guardedFile))) {
    end('configuration', `${directory} was served with TLS or logins, and would now accept anyone. Pass --config.`);
  }
  if (url === embeddedUrl)
    end('usage', '--url is missing: the address at which to serve this database, as ws://host:port');
  const stored = orElse(
    () => readSettings(directory),
    (error) => end('directory', (error as Error).message),
  );
  return { ...configFor(identity, url), ...stored };
}

export function withDirectorySocket(runtime: Runtime, directory: string, guard: Guard | undefined): Runtime {
  if (guard === undefined) rmSync(path.join(directory, guardedFile), { force: true });
  else writeFileSync(path.join(directory, guardedFile), '', { flush: true });
  const isTls = Boolean(guard?.credentials) && guard?.allowPlain === false;
  const warn = ({ message }: Error): void =>
    runtime.log.warn({ error: message }, 'the socket for local applications failed');
  return {
    ...runtime,
    watchBackup: backupWatchOf(directory),
    listen(url, onConnection, done, port) {
      noteStarted(directory, runtime.log);
      let socket: Promise<(() => Promise<void>) | void> | undefined;
      const onListening = (error?: Error): void => {
        if (error === undefined) socket = listenInDirectory(directory, { onConnection, isTls }).catch(warn);
        done(error);
      };
      const listener = runtime.listen(url, onConnection, onListening, port);
      return {
        close() {
          listener.close();
          void socket?.then((close) => close?.()).catch(warn);
        },
      };
    },
  };
}
