/** A workload: what the clients of a run do, and what must be true of what they saw. */
import type { Verdict } from '../checker/verdict.ts';
import type { Chronicle } from '../chronicle.ts';
import type { Client } from '../../../node/testing/client.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import type { Findings } from './findings.ts';

export type { Findings };

export interface Workload {
  /** Brings the database into its first state; run by one client, before any fault. */
  setUp(client: Client): Promise<void>;
  /** One operation of one client. It settles however the operation ends, unless the client is killed. */
  act(client: Client): Promise<void>;
  /** Keeps a client alive after its last operation, for work in the background. */
  linger?(client: Client): Promise<void>;
  /** Finishes work that keeps the cluster from healing; run by one client as soon as the faults are over. */
  settle?(client: Client): Promise<void>;
  /** Reads the last state; run by one client after all faults. */
  finish(client: Client): Promise<void>;
  /** Forgets what happened after a backup, before `finish` and `check` run again on the restored copy. */
  rewind?(copy: Client, nowMs: () => number): Promise<void>;
  check(): Findings;
}

/** `random` is for what is decided once; the choices of the clients are drawn from streams of their own. */
export type MakeWorkload = (random: Random, nowMs: () => number, chronicle: Chronicle) => Workload;

/** A search that was given up has shown nothing, and so the run is no good one. */
export function findingsOf({ outcome, anomalies, observations }: Verdict): Findings {
  const undecided = outcome === 'undecided' ? ['undecided: the checker’s search has reached its bound'] : [];
  return { failures: [...anomalies.map(({ message }) => message), ...undecided], observations };
}
