/**
 * The socket through which other processes reach the node of a directory.
 *
 * The dialing side sends one byte that says what it wants. The listener answers a client with one byte that says what kind of process
 * it is. Frames follow.
 */
import { chmodSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import type { Connection } from '../../client/wire/environment.ts';
import { localChannel, type Channel } from '../../client/wire/transport/channel.ts';
import { socketAddress, type SocketAddress } from './socket-address.ts';
import { SocketConnection } from './socket-connection.ts';

const requests = { session: 1, handover: 2 } as const;
const holders = { application: 1, nodeProcess: 2 } as const;

/** A node process may have peers, to which clients should turn if it hangs. An application has none, and may block for a while. */
const channelTo = (holder: number): Channel => ({ ...localChannel, needsNoHeartbeats: holder === holders.application });

/** Bun 1.3 never closes a socket that was written to after the other process had ended. */
const closingAtEnd = (socket: Socket): Socket => socket.once('end', () => socket.destroy());

export interface SocketHandlers {
  readonly onConnection: (connection: Connection) => void;
  /** Given by an application, which hands the directory over when `dtp node` asks for it. */
  readonly onHandover?: () => void;
  /** The node requires TLS. The socket counts as equally private. */
  readonly isTls?: boolean;
}

/** The caller must hold the directory's lock. Resolves to a function that stops listening; accepted connections stay open. */
export async function listenInDirectory(directory: string, handlers: SocketHandlers): Promise<() => Promise<void>> {
  const { onConnection, onHandover, isTls = false } = handlers;
  const holder = onHandover === undefined ? holders.nodeProcess : holders.application;
  const silent = new Set<Socket>();
  const server = createServer((socket) => {
    silent.add(closingAtEnd(socket).unref());
    socket.on('error', () => {}).on('close', () => silent.delete(socket));
    socket.once('data', ([request]: Buffer) => {
      silent.delete(socket);
      if (request === requests.session) {
        socket.write(Buffer.of(holder));
        return onConnection(new SocketConnection(socket, { ...channelTo(holder), isTls, isEmbedded: true }));
      }
      socket.destroy();
      if (request === requests.handover) onHandover?.();
    });
  });
  const address = socketAddress(directory);
  let isClosed = false;
  const close = async (): Promise<void> => {
    if (isClosed) return;
    isClosed = true;
    server.close();
    address.release();
    await Promise.all([...silent].map((socket) => new Promise((closed) => socket.destroy().once('close', closed))));
  };
  try {
    const isFile = process.platform !== 'win32';
    if (isFile) rmSync(address.path, { force: true });
    // Without `exclusive`, a worker of node:cluster would have its primary listen for it.
    await new Promise<void>((resolve, reject) => {
      server.on('error', reject).listen({ path: address.path, exclusive: true }, resolve).unref();
    });
    if (isFile) chmodSync(address.path, 0o600);
    return close;
  } catch (error) {
    await close();
    throw error;
  }
}

/** Null if no process listens, or when the signal fires. */
export function dialDirectory(directory: string, signal: AbortSignal): Promise<Connection | null> {
  return new Promise((resolve) => {
    const socket = signal.aborted ? null : request(directory, requests.session);
    if (socket === null) return resolve(null);
    const cancel = (): void => void socket.destroy();
    const settle = (connection: Connection | null): void => {
      signal.removeEventListener('abort', cancel);
      resolve(connection);
    };
    signal.addEventListener('abort', cancel);
    socket.once('close', () => settle(null));
    socket.once('data', ([holder = 0]: Buffer) => settle(new SocketConnection(socket, channelTo(holder))));
  });
}

/** Asks the application that holds the directory, if there is one, to stop its node. */
export function requestHandover(directory: string): void {
  request(directory, requests.handover)?.end().resume();
}

function request(directory: string, what: number): Socket | null {
  let address: SocketAddress;
  try {
    address = socketAddress(directory);
  } catch {
    // The attempt to take the directory reports what is wrong with it.
    return null;
  }
  const socket = closingAtEnd(connect(address.path)).unref();
  const release = (): void => {
    socket.off('connect', release).off('close', release);
    address.release();
  };
  socket.on('error', () => {});
  socket.on('connect', release).on('close', release).write(Buffer.of(what));
  return socket;
}
