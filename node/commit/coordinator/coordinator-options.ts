/** What a coordinator is given. */
import type { PeerRecords } from '../../membership/peer-records.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { KnownIdentities } from '../../membership/known-identities.ts';
import type { Recovery } from '../recovery/recovery.ts';
import type { TraceRecorder } from '../trace-recorder.ts';
import type { CommitPaths } from './flow/commit-paths.ts';
import type { Piggyback } from './flow/piggyback.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Level } from '../flow-level.ts';
import type { Timeouts } from '../recovery/timeouts.ts';
import type { ReplicaFlow } from './replica-flow.ts';

export interface CoordinatorOptions {
  readonly topology: Topology;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly incarnation: number;
  /** How long to wait for the last votes once majorities are there; longer if votes have been taking longer. */
  readonly fastCommitWaitMs: number;
  /** After this long without a decision the coordinator proposes to abort. */
  readonly prepareTimeoutMs: number;
  /** How long a proposal may go unanswered before the transaction is recovered instead. */
  readonly ballotTimeoutMs: number;
  /** Runs an action later: patience is shorter than `tick` is regular. Without it, `tick` is all there is. */
  readonly after?: (delayMs: number, action: () => void) => unknown;
  /** Takes over what can't be decided here. */
  readonly recovery: Pick<Recovery, 'start'>;
  /** Which nodes have lost their data, and with it the record of what they voted on; none, unless told. */
  readonly identities?: Pick<KnownIdentities, 'dataLosses' | 'dataLossCount'>;
  /** Where what happens is noted for whoever asks how a transaction went; nothing depends on it. */
  readonly trace?: TraceRecorder;
  readonly piggyback?: Pick<Piggyback, 'preparing' | 'deciding'>;
  /** Without them, votes are not timed. */
  readonly records?: PeerRecords;
  /** Without it, every transaction waits for all votes. */
  readonly paths?: Pick<CommitPaths, keyof CommitPaths>;
  /** Without it, every connected replica is sent everything. */
  readonly flow?: Pick<ReplicaFlow, keyof ReplicaFlow>;
  /** Without it, the timeouts above are fixed. */
  readonly timeouts?: Timeouts;
  readonly levels?: Level;
}
