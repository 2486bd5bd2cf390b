/** etcd: three members, with its defaults but for those below. */
import { freePorts } from '../free-ports.ts';
import { EtcdSession } from './etcd-session.ts';
import { findProgram, Servers, untilServes, versionOf } from './servers.ts';
import type { Address, Running, Target } from './target.ts';

const memberCount = 3;
/** It keeps every version, and by default takes no more writes at 2 GiB. */
const quotaBytes = 8 * 2 ** 30;
const heartbeatIntervalMs = 100;
/** Its default is 1,000; on a machine that is busy by intention leaders must not be lost. */
const electionTimeoutMs = 2_000;

export const etcd: Target = {
  name: 'etcd',
  title: 'etcd',
  promise: 'strictly serializable, flushed at a majority',
  hasCounters: false,
  hasRanges: true,
  missing: () => (findProgram('etcd') === null ? 'etcd is not installed; on Debian: apt-get install etcd-server' : null),
  start,
  connect: async ({ urls }: Address) => new EtcdSession(urls),
};

async function start(): Promise<Running> {
  const program = findProgram('etcd') as string;
  const servers = new Servers('etcd');
  const ports = await freePorts(2 * memberCount);
  const members = Array.from({ length: memberCount }, (_, i) => ({ id: `e${i + 1}`, client: `http://127.0.0.1:${ports[2 * i]}`, peer: `http://127.0.0.1:${ports[2 * i + 1]}`, port: ports[2 * i] as number }));
  const cluster = members.map(({ id, peer }) => `${id}=${peer}`).join();
  const urls = members.map(({ client }) => client);
  try {
    await servers.start(members.map(({ id, client, peer, port }) => ({
      id, port, program,
      args: [
        '--name', id, '--data-dir', servers.makeDirectory(id), '--listen-client-urls', client, '--advertise-client-urls', client, '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer,
        '--initial-cluster', cluster, '--initial-cluster-state', 'new', '--heartbeat-interval', String(heartbeatIntervalMs), '--election-timeout', String(electionTimeoutMs), '--log-level', 'error',
        '--quota-backend-bytes', String(quotaBytes),
      ],
    })));
    const session = new EtcdSession(urls);
    await untilServes(() => session.put('ready', Buffer.alloc(1))).finally(() => session.close());
  } catch (error) {
    await servers.stop();
    throw error;
  }
  return {
    address: { target: 'etcd', urls },
    version: versionOf(program),
    settings: { members: memberCount, heartbeatIntervalMs, electionTimeoutMs, quotaBytes },
    get processes() {
      return servers.processes;
    },
    members: members.map(({ id }) => id),
    ...servers.faults,
    agreedAgain: null,
    stop: () => servers.stop(),
  };
}
