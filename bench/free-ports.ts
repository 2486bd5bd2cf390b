/** Ports for servers that a benchmark or a test starts on this machine. */
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';

/** Above 10080, the highest port that `fetch` and browsers refuse to connect to. */
const portMin = 10_081;
/**
 * Below the ephemeral port range. Otherwise an outgoing connection could take the port of a node that is briefly down.
 */
const portMax = 32_000;

/** Returns ports that are free on the loopback interface. No other call, in any process, returns them until this process ends. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = portMin + Math.floor(Math.random() * (portMax - portMin));
    if ((await reserve(port)) && (await isFree(port))) ports.add(port);
  }
  return [...ports];
}

/** The port of a server that is starting or was killed looks free. The UDP port of the same number therefore serves as its lock. */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref();
    socket.once('error', () => socket.close(() => resolve(false)));
    socket.bind(port, '127.0.0.1', () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
