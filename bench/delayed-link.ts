/** A loopback port that forwards each connection to another port and delays both directions, as a network would. */
import { connect, createServer, type Socket } from 'node:net';

const host = '127.0.0.1';

/** Resolves to a function that closes the port and its connections. */
export async function openDelayedLink(port: number, toPort: number, delayMs: number): Promise<() => void> {
  const sockets = new Set<Socket>();
  const forward = (from: Socket, to: Socket): void => {
    sockets.add(from);
    // Timers of equal length fire in the order in which they were set, so the bytes stay in order.
    from.on('data', (bytes: Buffer) => setTimeout(() => to.write(bytes), delayMs));
    // A close event follows every error.
    from.on('error', () => {});
    from.on('close', () => {
      sockets.delete(from);
      setTimeout(() => to.end(), delayMs);
    });
  };
  const server = createServer({ noDelay: true }, (incoming) => {
    const outgoing = connect({ host, port: toPort, noDelay: true });
    forward(incoming, outgoing);
    forward(outgoing, incoming);
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(port, host, resolve));
  return () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
}
