import type { Database } from '../../../client/index.ts';
import { untilWhole, type TestCluster } from '../harness.ts';

/**
 * Kills nodes of a running cluster, which then evacuates them after one second.
 *
 * A busy host can delay any node for a second, above all at its start. The short limit therefore applies only once all
 * nodes are connected. The test must leave no spare member, so that the cluster cannot evacuate a survivor.
 */
export async function killForEvacuation(
  cluster: TestCluster,
  db: Database,
  victims: readonly string[],
  config: object,
): Promise<void> {
  const nodes = cluster.nodes.map(({ id }) => id);
  await db.maintenance({ nodes, forMs: 3_600_000 });
  await cluster.stop();
  cluster.writeConfig({ ...config, healing: { replaceAfterMs: 1_000, diskPercentMax: 100 } });
  await cluster.start();
  await untilWhole(db);
  await db.maintenance({ nodes, forMs: 0 });
  await Promise.all(victims.map((id) => cluster.node(id).kill()));
}
