/** Tells the failures of the cluster or a joined system from those of a job, by the table under "Outages" in docs/queues.md. */
import { DtpError, type ErrorCode } from '../../../wire/errors.ts';
import { noteOn } from '../../../joins/trouble.ts';
import { PermanentError } from '../queue.ts';
import type { LastFailure } from '../rows/rows.ts';
import { tryOr } from '../../../wire/try-or.ts';
import type { Consumer } from './consumer.ts';
import { errorKindOf } from './error-kinds.ts';

/** How long the cluster has to show that it is not the reason for a timeout. */
const probeMs = 1_000;

/** `instanceof` throws for a revoked proxy. */
export function isA<T>(thrown: unknown, type: new (...args: never[]) => T): thrown is T {
  return tryOr(() => thrown instanceof type, false);
}

export const codeOf = (error: unknown): ErrorCode | undefined => (isA(error, DtpError) ? error.code : undefined);

/** Whether the call has waited for a key that is held until a joined database reports its decision. */
export const metHeldKey = (error: unknown): boolean => isA(error, DtpError) && error.details['held'] !== undefined;

/** The error has the code of an outage, but it reports a limit that the request may meet every time. */
export const isRefusal = (error: unknown): boolean => isA(error, DtpError) && error.details['outage'] === false;

export interface Verdict {
  /**
   * `outage` never counts towards `maxAttempts`. An unclear failure of a joined system is `unclear` while it does not count, and then
   * `job`. Undefined for all other errors.
   */
  readonly kind: 'outage' | 'unclear' | 'job' | undefined;
  /** To be stored for the next attempt. */
  readonly lastFailure: LastFailure;
}

export function verdictOn(
  { clock, keys }: Consumer,
  error: unknown,
  previous: LastFailure | undefined,
  outageMs: number,
): Verdict {
  const atMs = clock.stampMs();
  const verdict = (kind: Verdict['kind']): Verdict => ({ kind, lastFailure: { atMs } });
  if (isA(error, PermanentError)) return verdict(undefined);
  if (metHeldKey(error)) return verdict('outage');
  const note = noteOn(error);
  if (note === undefined) return verdict(errorKindOf(error) === 'outage' && !isRefusal(error) ? 'outage' : undefined);
  // A commit with an unknown outcome may have succeeded.
  if (note.trouble === 'outage' || codeOf(error) === 'outcome-unknown') return verdict('outage');
  if (note.trouble === 'timeout' && keys.feature === 'queue') return verdict(undefined);
  const unclearSinceMs = previous?.unclearSinceMs ?? atMs;
  const servesOthers = (note.othersCommittedAtMs ?? -Infinity) > (previous?.atMs ?? Infinity);
  const counts = servesOthers || Math.max(0, atMs - unclearSinceMs) >= outageMs;
  return { kind: counts ? 'job' : 'unclear', lastFailure: { atMs, unclearSinceMs } };
}

/** The cause can be an outage, a held key, or slow code of the application. */
export const isTimeout = (error: unknown): boolean =>
  codeOf(error) === 'deadline-exceeded' || codeOf(error) === 'outcome-unknown';

/** It reads a key that no application's transaction can hold. Never rejects. */
export function clusterAnswers({ db, keys }: Consumer): Promise<boolean> {
  return db.get(keys.control('lease'), { timeoutMs: probeMs }).then(
    () => true,
    () => false,
  );
}

/** Whether a call ran out of time because the cluster is down. Never rejects. */
export const isClusterTimeout = async (consumer: Consumer, error: unknown): Promise<boolean> =>
  isTimeout(error) && !(await clusterAnswers(consumer));

/** Whether a transaction of the queue's own ran out of time because of its keys, while others can proceed. */
export async function isBlockage(consumer: Consumer, error: unknown): Promise<boolean> {
  return metHeldKey(error) || (isTimeout(error) && clusterAnswers(consumer));
}
