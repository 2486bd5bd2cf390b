import type { Key } from '../keys/keys.ts';
import type { Timer } from '../wire/environment.ts';
import type { Commit } from './commit.ts';

/** The state of a transaction's run. */
export type Phase =
  /** The attempt waits for its snapshot. */
  | { at: 'opening' }
  /** The function runs. */
  | { at: 'running' }
  /** The function has returned, and calls that it did not await are finishing. */
  | { at: 'draining'; lateKey: Key | undefined }
  /** The hooks before the commit run, or the expired keys that a snapshot has shown are being deleted. */
  | { at: 'completing' }
  /** The hooks after the outcome run. `settle` ends the call with that outcome, and is null before a retry. */
  | { at: 'concluding'; settle: (() => void) | null }
  | { at: 'committing'; commit: Commit }
  /** The keys are held, and another database decides. */
  | { at: 'deciding' }
  /** The function threw, and the cluster checks whether its reads were consistent. */
  | { at: 'checking'; commit: Commit; thrown: unknown }
  /** The next attempt waits for a backoff or for its turn. */
  | { at: 'pausing'; timer: Timer }
  | { at: 'over' };
