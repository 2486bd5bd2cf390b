/** Tells the failures of the cluster or a joined database from those of a job. */
import { DtpError, type ErrorCode } from '../../../wire/errors.ts';
import { isSpecificToJob, unansweredIn, type Inquiry } from '../../join/suspects.ts';
import type { Consumer } from './consumer.ts';

const outageCodes: readonly (ErrorCode | undefined)[] = [
  'unreachable',
  'unavailable',
  'overloaded',
  'not-ready',
  'wrong-view',
  'number-void',
  'disk-full',
  'disk-failed',
];
/** How long the cluster has to show that it is not the reason for a timeout. */
const probeMs = 1_000;

/** `instanceof` throws for a revoked proxy. */
export function isA<T>(thrown: unknown, type: new (...args: never[]) => T): thrown is T {
  try {
    return thrown instanceof type;
  } catch {
    return false;
  }
}

export const codeOf = (error: unknown): ErrorCode | undefined => (isA(error, DtpError) ? error.code : undefined);

/** Whether the call has waited for a key that is held until a joined database reports its decision. */
export const metHeldKey = (error: unknown): boolean => isA(error, DtpError) && error.details['held'] !== undefined;

/** The error has the code of an outage, but a running system has refused the request, and may do so every time. */
export const isRefusal = (error: unknown): boolean => isA(error, DtpError) && error.details['outage'] === false;

export function looksLikeOutage(error: unknown): boolean {
  if ((outageCodes.includes(codeOf(error)) && !isRefusal(error)) || metHeldKey(error)) return true;
  const unanswered = unansweredIn(error);
  // A timeout counts for a job as long as the cluster answers, wherever the time was spent.
  return unanswered !== undefined && !isTimeout(unanswered);
}

/**
 * How many failures of a job or step in a row have looked like an outage, although the participant was serving others. An outage that
 * has just ended leaves the same picture once. So the first such failure counts only when a second confirms it.
 */
export type Suspicions = number;

/** The number of attempts that the latest of those failures uses up. */
export const attemptsUsedBy = (suspicions: Suspicions): number => (suspicions < 2 ? 0 : suspicions === 2 ? 2 : 1);

/** Takes an error that looks like an outage, and resolves to 0 if it is one. Never rejects. */
export async function suspicionsAfter(
  consumer: Consumer,
  error: unknown,
  { job, beganAt }: Pick<Inquiry, 'job' | 'beganAt'>,
  before: Suspicions = 0,
): Promise<Suspicions> {
  const sleep = (ms: number): ReturnType<Consumer['timer']> => consumer.timer(ms);
  const inquiry = { job, beganAt, recoveredAt: consumer.recoveredAt, nowMs: consumer.router.nowMs(), sleep };
  // A commit with an unknown outcome may have succeeded.
  return codeOf(error) !== 'outcome-unknown' && (await isSpecificToJob(error, inquiry)) ? before + 1 : 0;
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

/** Whether a transaction of the queue's own ran out of time because of its keys, while others can proceed. */
export async function isBlockage(consumer: Consumer, error: unknown): Promise<boolean> {
  return metHeldKey(error) || (isTimeout(error) && clusterAnswers(consumer));
}
