/** Real nodes and etcd, each in three sites. All connections pass through a proxy, which delays those between sites. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../client/index.ts';
import { LocalCluster } from '../cluster.ts';
import { openDelayedLink } from '../delayed-link.ts';
import { freePorts } from '../free-ports.ts';
import { median } from '../report/spread.ts';
import { say } from '../report/table.ts';
import { Stage } from '../runner/stage.ts';
import { EtcdSession } from '../targets/etcd-session.ts';
import { findProgram, Servers, untilServes } from '../targets/servers.ts';
import { clients, describeFault, nodes, type Layout } from './layout.ts';
import { SiteLinks } from './site-links.ts';

interface Store {
  put(key: string, value: Buffer): Promise<unknown>;
  get(key: string): Promise<Uint8Array | null | undefined>;
}

type Times = Readonly<Record<'setMs' | 'getMs', number>>;
export type RealRow = Times & { readonly fault: string; readonly client: string };
/** Starts a cluster. The result connects the client of a site, in each way that could be the quickest. */
type Start = (stage: Stage, links: SiteLinks) => Promise<(site: number) => Promise<Store[]>>;

/** The time in which routes must have changed. */
const adaptMs = 2_000;

export const startNodes: Start = async (stage, links) => {
  const cluster = stage.own(await LocalCluster.start({ delayTo: links.delayTo }));
  // Compiles the code of single commits, before the delays make that slow.
  const warm = await connect({ nodes: cluster.urls });
  await timesOf(
    { put: (key, value) => warm.set(key, value), get: (key) => warm.get<Uint8Array>(key) },
    'warm',
    1_000,
  ).finally(() => warm.close());
  links.pids = cluster.pids;
  return async () => {
    const db = stage.own(await connect({ nodes: cluster.urls }));
    return [{ put: (key, value) => db.set(key, value), get: (key) => db.get<Uint8Array>(key) }];
  };
};

export const startEtcd: Start = async (stage, links) => {
  const servers = stage.own(new Servers('etcd'));
  const ports = await freePorts(4 * nodes.length);
  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const members = nodes.map((id) => ({
    id,
    client: ports.pop()!,
    peer: ports.pop()!,
    port: ports.pop()!,
    peerPort: ports.pop()!,
  }));
  for (const [site, { client, peer, port, peerPort }] of members.entries()) {
    stage.atEnd(await openDelayedLink(client, port, links.delayTo(site)));
    stage.atEnd(await openDelayedLink(peer, peerPort, links.delayTo(site)));
  }
  await servers.start(
    members.map(({ id, client, peer, port, peerPort }) => ({
      id,
      port,
      program: findProgram('etcd') as string,
      args: [
        `--name=${id}`,
        `--data-dir=${servers.makeDirectory(id)}`,
        `--listen-client-urls=${url(port)}`,
        `--advertise-client-urls=${url(client)}`,
        `--listen-peer-urls=${url(peerPort)}`,
        `--initial-advertise-peer-urls=${url(peer)}`,
        `--initial-cluster=${members.map((member) => `${member.id}=${url(member.peer)}`).join()}`,
        '--election-timeout=2000',
        '--log-level=error',
      ],
    })),
  );
  await untilServes(() => makeFirstLeader(members.map(({ port }) => url(port))));
  links.pids = Object.values(servers.processes);
  // Through the leader, or through the member in the client's site.
  return (site) =>
    Promise.resolve([...new Set([0, site])].map((nth) => stage.own(new EtcdSession([url(members[nth]!.client)]))));
};

async function makeFirstLeader(urls: readonly string[]): Promise<void> {
  const post = (url: string, method: string, body: object): Promise<unknown> =>
    fetch(`${url}/v3/maintenance/${method}`, { method: 'POST', body: JSON.stringify(body) }).then((answer) =>
      answer.json(),
    );
  const { header, leader } = (await post(urls[0]!, 'status', {})) as { header: { member_id: string }; leader?: string };
  if (leader === header.member_id) return;
  for (const url of urls.slice(1)) await post(url, 'transfer-leadership', { targetID: header.member_id });
  throw new Error('the first member of etcd is not its leader');
}

async function timesOf(store: Store, prefix: string, count: number): Promise<Times> {
  const rows = Array.from({ length: count }, (_, i) => ({ key: `${prefix}/${i}`, value: randomBytes(100) }));
  const time = async (call: (key: string, value: Buffer) => Promise<unknown>): Promise<number> => {
    const taken: number[] = [];
    for (const { key, value } of rows) {
      const beganMs = performance.now();
      await call(key, value);
      taken.push(performance.now() - beganMs);
    }
    return median(taken);
  };
  const setMs = await time((key, value) => store.put(key, value));
  const getMs = await time(async (key, value) => {
    if (!value.equals((await store.get(key)) ?? Buffer.alloc(0)))
      throw new Error(`${key} lacks the value that was written`);
  });
  return { setMs, getMs };
}

export async function measureReal(start: Start, layout: Layout, calls: number): Promise<RealRow[]> {
  await using stage = new Stage();
  const links = new SiteLinks(layout);
  const connectAt = await start(stage, links);
  // Members reconnect while they stop, and the origin of a connection cannot be looked up in a process that has ended.
  stage.atEnd(() => (links.pids = []));
  const ways = new Map<string, Store[]>();
  for (const [site, client] of clients.entries()) {
    links.client = client;
    const stores = await connectAt(site);
    for (const store of stores) await timesOf(store, client, 2);
    ways.set(client, stores);
  }
  // Only now does each node coordinate for its own site, and learn how long the votes of the others take.
  await sleep(adaptMs);
  await Promise.all([...ways.values()].flat().map((store, i) => timesOf(store, `sites/${i}`, 20)));
  const rows: RealRow[] = [];
  for (const fault of [{}, { link: 'n1' }, { link: 'n2' }]) {
    say(`  ${describeFault(fault)} ...`);
    links.fault = fault;
    await sleep(adaptMs);
    for (const [client, stores] of ways) {
      const times: Times[] = [];
      for (const store of stores) times.push(await timesOf(store, `${rows.length}/${times.length}`, calls));
      const best = (field: keyof Times): number => Math.min(...times.map((each) => each[field]));
      rows.push({ fault: describeFault(fault), client, setMs: best('setMs'), getMs: best('getMs') });
    }
  }
  return rows;
}
