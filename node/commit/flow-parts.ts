/** Connects flow control and the adaptive timeouts to what the sessions and the disk measure. */
import type { Peers } from '../membership/peers.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';
import { ReplicaFlow, type ReplicaFlowOptions } from './coordinator/replica-flow.ts';
import { Timeouts } from './recovery/timeouts.ts';

export interface FlowParts {
  readonly flow: ReplicaFlow;
  readonly timeouts: Timeouts;
}

interface FlowPartsOptions extends Omit<ReplicaFlowOptions, 'dropBacklog'> {
  readonly topology: Pick<Topology, 'self'>;
  readonly peers: Pick<Peers, 'sessions'>;
  readonly store: Pick<Store, 'diskHealth'>;
}

export function flowPartsOf(options: FlowPartsOptions): FlowParts {
  const { topology, peers, store, nowMs } = options;
  const dropBacklog = (replica: string): void => {
    const session = peers.sessions.get(replica);
    if (session !== undefined && session.queuedBytes > 0) session.abort('it cannot take the prepares that wait for it');
  };
  const queueMs = (node: string): number | undefined => {
    if (node === topology.self) return store.diskHealth.writes.lastFlushMs;
    const session = peers.sessions.get(node);
    const [flushMs = 0] = session?.delays.get(node) ?? [];
    return session && session.queueMs + flushMs;
  };
  return { flow: new ReplicaFlow({ ...options, dropBacklog }), timeouts: new Timeouts({ nowMs, queueMs }) };
}
