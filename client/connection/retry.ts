/** When something failed: whether to try again, where, and after what pause. */
import { inspect } from '../inspect.ts';
import { readOnlyError, readOnlyMessage } from './read-only.ts';
import { decodeKey } from '../keys/keys.ts';
import { doubledMs } from '../wire/backoff.ts';
import type { Environment } from '../wire/environment.ts';
import { DtpError, isErrorCode, type ErrorCode } from '../wire/errors.ts';
import { fieldsOf, namesOf } from '../wire/messages/fields.ts';
import type { Failed } from '../wire/messages/messages.ts';

/**
 * What to do about a node's `failed`:
 * - `again`: nothing happened; the same node will do.
 * - `elsewhere`: nothing happened; better ask another node, if there is one.
 * - `refresh`: nothing happened; ask again with the view of now.
 * - `unknown`: something may have happened.
 * - `final`: nothing happened, and the caller is to know.
 */
export type Remedy = 'again' | 'elsewhere' | 'refresh' | 'unknown' | 'final';

const remedies: Partial<Record<ErrorCode, Remedy>> = {
  'overloaded': 'again',
  'number-void': 'again',
  'not-ready': 'elsewhere',
  'unavailable': 'elsewhere',
  'unreachable': 'elsewhere',
  // Nodes are given less time than the caller has.
  'deadline-exceeded': 'elsewhere',
  'wrong-view': 'refresh',
  'outcome-unknown': 'unknown',
};

export function remedyFor(answer: Failed): Remedy {
  // Another node would need the same replicas.
  if (isForOverload(answer)) return 'again';
  const { code } = fieldsOf(answer);
  // A code of a later version says nothing about what happened.
  return isErrorCode(code) ? (remedies[code] ?? 'final') : 'unknown';
}

/** The request waited for capacity until its deadline, and was not started. */
export function isForOverload(answer: Failed): boolean {
  return namesOf(answer)['overloaded'] === true;
}

export function errorOf(answer: Failed): DtpError {
  const { code, message } = fieldsOf(answer);
  if (isForOverload(answer)) return new DtpError('deadline-exceeded', message, { overloaded: true });
  if (message === readOnlyMessage) return readOnlyError();
  const { space, reason, key } = namesOf(answer);
  if (code === 'backup-refused' || (code === 'outcome-unknown' && (reason === 'not-owner' || reason === 'not-running')))
    return new DtpError(code, message, { reason });
  if (code === 'change-refused' && reason === 'erased' && typeof key === 'string') {
    const [tenant] = decodeKey(key);
    return new DtpError('tenant-erased', `The tenant ${inspect(tenant)} is erased, so nothing was written.`, { tenant });
  }
  if (code === 'change-refused' && typeof space === 'string' && typeof key === 'string')
    return new DtpError('space-outdated', message, { space, reason, key: decodeKey(key) });
  return isErrorCode(code) ? new DtpError(code, message) : new DtpError('unavailable', `${code}: ${message}`);
}

/** A commit on loopback takes about a millisecond: less would only meet the same obstacle again. */
const backoffBaseMs = 1;
/** By then it is no collision but an outage; ten questions a second from each caller are enough. */
const backoffMaxMs = 100;

/** Between half and all of a span that doubles with each failure in a row: colliding callers come back at different times. */
export function backoffMs(environment: Environment, failuresInRow: number): number {
  const spanMs = doubledMs(backoffBaseMs, failuresInRow - 1, backoffMaxMs);
  return spanMs * (0.5 + environment.randomUint32() / 2 ** 33);
}

/** For work of many calls. Not by a timer of the router's: closing ends those, and whoever waits would never hear that it is closed. */
export function pause(environment: Environment, ms: number): Promise<void> {
  return new Promise((resume) => void environment.after(ms, resume));
}
