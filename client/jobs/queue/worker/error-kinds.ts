/** What each error of the client means for the job or step that meets it. outage.ts judges the errors of joined systems. */
import { DtpError, type ErrorCode } from '../../../wire/errors.ts';
import { tryOr } from '../../../wire/try-or.ts';

/**
 * - `refusal`: the stored data says no to a correct program. The step of a run or saga fails at once. A job counts it as a failure.
 * - `outage`: the cluster has failed. No attempt is counted.
 * - `unready`: the call works after a migration, so the work waits. No attempt is counted.
 * - `outdated`: the call needs another definition of its space. A job or saga waits for another worker, and a run is stuck.
 * - `mistake`: the program is wrong. A run is stuck, because a bad deployment must not compensate runs.
 * - `unrepeatable`: like `mistake`, but each attempt may commit a write alone. A job fails at once, and a run or saga waits.
 * - `access`: like `mistake`, for the worker's address, login or rights. From a joined system, it is an unclear failure.
 * - `failure`: it may pass or not, and counts towards `maxAttempts`. A transaction step waits if the call can be repeated.
 */
export type ErrorKind =
  'refusal' | 'outage' | 'unready' | 'outdated' | 'mistake' | 'unrepeatable' | 'access' | 'failure';

/** The wait after an `unrepeatable` error. An operator can retry sooner, after the correction. */
export const unrepeatableMs = 86_400_000;

type Rule = ErrorKind | ((details: DtpError['details']) => ErrorKind);

const kinds: Record<ErrorCode, Rule> = {
  'bound-crossed': 'refusal',
  'unique-violation': 'refusal',
  'row-absent': 'refusal',
  'tenant-erased': 'refusal',
  'run-finished': 'refusal',
  // An atomic operation has crossed a bound of its schema. Any other invalid value may be due to a deployment.
  'value-invalid': ({ bound }) => (bound === undefined ? 'mistake' : 'refusal'),
  // The run that the call names is unknown or terminated.
  'invalid-argument': ({ run, hasUsedPool }) =>
    run !== undefined ? 'refusal' : hasUsedPool === true ? 'unrepeatable' : 'mistake',

  unreachable: 'outage',
  unavailable: 'outage',
  'not-ready': 'outage',
  'wrong-view': 'outage',
  'number-void': 'outage',
  'disk-full': 'outage',
  'disk-failed': 'outage',
  overloaded: 'outage',

  'index-not-built': 'unready',
  'space-outdated': 'outdated',

  'not-supported': 'mistake',
  'unknown-protocol': 'mistake',
  'key-unsupported': 'mistake',
  'key-too-large': 'mistake',
  'value-unsupported': 'mistake',
  'value-too-large': 'mistake',
  'operand-unsupported': 'mistake',
  'transaction-too-large': 'mistake',

  'not-allowed': 'access',
  'login-failed': 'access',
  'tls-failed': 'access',
  'wrong-cluster': 'access',
  'wrong-node': 'access',
  'wrong-version': 'access',
  closed: 'access',

  conflict: 'failure',
  'deadline-exceeded': 'failure',
  cancelled: 'failure',
  'outcome-unknown': 'failure',
  'result-unknown': 'failure',
  'history-gone': 'failure',
  'lease-lost': 'failure',
  'bad-message': 'failure',
  'backup-absent': 'failure',
  'backup-damaged': 'failure',
  // A protected directory takes writes again when a process runs its backup.
  'backup-refused': ({ reason }) => (reason === 'not-running' ? 'outage' : 'failure'),
  'backup-unavailable': 'failure',
  'point-exists': 'failure',
  'point-unknown': 'failure',
  'not-blocked': 'failure',
  'not-returned': 'failure',
  'view-changed': 'failure',
  'change-refused': 'failure',
  removed: 'failure',
  'stale-incarnation': 'failure',
};

/** Undefined for anything but a `DtpError`. */
export function errorKindOf(error: unknown): ErrorKind | undefined {
  // `instanceof` throws for a revoked proxy.
  if (!tryOr(() => error instanceof DtpError, false)) return undefined;
  const { code, details } = error as DtpError;
  const rule = kinds[code];
  return typeof rule === 'function' ? rule(details) : rule;
}

/** Whether the work waits for a migration or a deployment, without using attempts. */
export function awaitsMigration(error: unknown): boolean {
  const kind = errorKindOf(error);
  return kind === 'unready' || kind === 'outdated';
}
