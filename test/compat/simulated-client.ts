/** Runs the client of a release in `simulate`, beside current nodes and clients. */
import type * as dtp from '../../client/index.ts';
import { registerRouter, routerOf } from '../../client/router-of.ts';
import type { ClientOptions, TestCluster } from '../../node/testing/index.ts';
import { urlOf } from '../../node/testing/plan/shape.ts';
import type { Client } from '../sim/schemas/clients.ts';
import { load, released } from './released.ts';

export async function simulatedClientOf(commit: string): Promise<Client> {
  const library = await load<typeof dtp>(await released(commit), 'client/index.js');
  const connect = async (cluster: TestCluster, options?: ClientOptions): Promise<dtp.Database> => {
    // The simulator starts only current clients, so the released one takes over the process of such a client.
    const placeholder = await cluster.connect(options);
    const router = routerOf(placeholder);
    const settings = { nodes: cluster.nodes.map(urlOf), environment: router.environment, connectTimeoutMs: 60_000 };
    const db = await library.connect(settings);
    await placeholder.close();
    // `cluster.crashClient` finds the process through the router.
    registerRouter(db, router);
    return db;
  };
  return { name: commit, space: library.space, tenant: library.tenant, connect };
}
