/** A loopback port that forwards each connection to another port and delays both directions, as a network would. */
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const host = '127.0.0.1';

/** The present delay of an accepted connection, one way, in milliseconds. */
export type LinkDelay = (incoming: Socket) => number;

/** Resolves to a function that closes the port and its connections. */
export async function openDelayedLink(port: number, toPort: number, delayOf: LinkDelay): Promise<() => void> {
  const sockets = new Set<Socket>();
  const forward = (from: Socket, to: Socket, incoming: Socket): void => {
    sockets.add(from);
    // The chain keeps the bytes in order when the delay changes.
    let last: Promise<unknown> = Promise.resolve();
    const later = (action: () => void): void => {
      const delayMs = delayOf(incoming);
      last = Promise.all([last, delayMs > 0 ? sleep(delayMs) : Promise.resolve()]).then(action);
    };
    from.on('data', (bytes: Buffer) => later(() => to.write(bytes)));
    // A close event follows every error.
    from.on('error', () => {});
    from.on('close', () => {
      sockets.delete(from);
      later(() => to.end());
    });
  };
  const server = createServer({ noDelay: true }, (incoming) => {
    const outgoing = connect({ host, port: toPort, noDelay: true });
    forward(incoming, outgoing, incoming);
    forward(outgoing, incoming, incoming);
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(port, host, resolve));
  return () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
}
