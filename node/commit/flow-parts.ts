/** Connects flow control and the adaptive timeouts to what the sessions and the disk measure. */
import { StepAside, type StepAsideOptions } from '../membership/step-aside.ts';
import type { Store } from '../store/store.ts';
import { ReplicaFlow, type ReplicaFlowOptions } from './coordinator/replica-flow.ts';
import { Timeouts } from './recovery/timeouts.ts';

export interface FlowParts {
  readonly flow: ReplicaFlow;
  readonly timeouts: Timeouts;
  readonly stepAside: StepAside;
}

type FlowPartsOptions = Omit<ReplicaFlowOptions, 'dropBacklog'> &
  StepAsideOptions & { readonly store: Pick<Store, 'diskHealth'> };

export function flowPartsOf(options: FlowPartsOptions): FlowParts {
  const { topology, peers, store, health, nowMs } = options;
  // The backlog may be in the buffers of the kernel, where only the heartbeats show it.
  const dropBacklog = (replica: string, olderThanMs: number): boolean => {
    const session = peers.sessions.get(replica);
    if (session === undefined || session.unansweredMs < olderThanMs) return false;
    session.abort('it cannot take the writes that wait for it');
    return true;
  };
  const queueMs = (node: string): number | undefined => {
    if (node === topology.self) return store.diskHealth.writes.lastFlushMs;
    const session = peers.sessions.get(node);
    const [flushMs = 0] = session?.delays.get(node) ?? [];
    return session && session.queueMs + flushMs;
  };
  const isSlowItself = (node: string): boolean =>
    peers.distances.isAvoided(node) || peers.sessions.get(node)?.strain.isCongested === true;
  const flow = new ReplicaFlow({ ...options, dropBacklog, isSlowItself });
  health.inputs.isLagging = (id) => (id === topology.self ? flow.isMissingCommits : flow.isLagging(id));
  return { flow, timeouts: new Timeouts({ nowMs, queueMs }), stepAside: new StepAside(options) };
}
