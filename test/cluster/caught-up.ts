import type { Database, NodeStatus } from '../../client/index.ts';
import { eventually, untilWhole } from './harness.ts';

function hasMatchedPeers(node: NodeStatus): boolean {
  const lag = node['lag'] as { lastAgreementMs: number | null } | undefined;
  return typeof lag?.lastAgreementMs === 'number';
}

/**
 * Waits for what `verify` needs after a restart. Each client reconnects after a backoff of its own, and until then it
 * reports the node as unreachable. The restarted node serves before it has fetched the writes that it missed.
 */
export async function untilCaughtUp(...clients: readonly Database[]): Promise<void> {
  for (const db of clients) {
    await untilWhole(db);
    await eventually('every node has matched its peers since it reconnected', async () =>
      (await db.status()).every(hasMatchedPeers),
    );
  }
}
