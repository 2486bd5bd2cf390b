/** Tells the failures of the cluster or a joined database from those of a job. */
import { DtpError, type ErrorCode } from '../../../wire/errors.ts';
import { isLostConnection } from '../../join/lost-connection.ts';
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

/** A joined HTTP service that answers 500 is running, and may fail on this job every time. */
const isServiceFailure = (error: unknown): boolean => isA(error, DtpError) && error.details['status'] === 500;

export const isOutage = (error: unknown): boolean =>
  (outageCodes.includes(codeOf(error)) && !isServiceFailure(error)) || metHeldKey(error) || isLostConnection(error);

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
