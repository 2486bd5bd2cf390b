/** Ports for servers that a benchmark or a test starts on this machine. */
import { createServer } from 'node:net';

/** Above 10080, the highest port that `fetch` and browsers refuse to connect to. */
const portMin = 10_081;
/**
 * Below the ephemeral port range. Otherwise an outgoing connection could take the port of a node that is briefly down.
 */
const portMax = 32_000;

/** Returns ports that are free on the loopback interface at the time of the call. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = portMin + Math.floor(Math.random() * (portMax - portMin));
    if (await isFree(port)) ports.add(port);
  }
  return [...ports];
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
