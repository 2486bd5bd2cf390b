/**
 * The one table of error codes. A code exists only if some caller would act differently on it.
 *
 * - `definite`: the operation certainly had no effect. Where it is false, the effect may exist.
 * - `retryable`: the same call may succeed later, unchanged.
 */
import { jsonSafe } from './json-safe.ts';
import { sameInAllCopies } from './same-class.ts';

export const errorCodes = {
  'conflict': { definite: true, retryable: true, advice: 'Other transactions kept changing the same keys; try again, allow more attempts, or use tx.add for counters.' },
  'bound-crossed': { definite: true, retryable: false, advice: 'The operation would take the value past the bound you gave; nothing was written.' },
  'outcome-unknown': { definite: false, retryable: false, advice: 'No majority answered in time. The transaction may or may not have been committed: read before you retry it.' },
  'deadline-exceeded': { definite: true, retryable: true, advice: 'Allow more time (timeoutMs), or find out why the cluster is slow (dtp status).' },
  'cancelled': { definite: true, retryable: true, advice: 'The caller’s AbortSignal fired before anything was committed.' },
  'unreachable': { definite: true, retryable: true, advice: 'Start the nodes (dtp up, on one machine), or correct the addresses.' },
  'unavailable': { definite: true, retryable: true, advice: 'dtp status names the cause; if nodes are down, start them, and wait until the column "out of sync" shows 0.' },
  'overloaded': { definite: true, retryable: true, advice: 'A bounded queue is full; slow down and try again.' },
  'wrong-view': { definite: true, retryable: true, advice: 'The cluster’s membership changed; the client fetches the new view and retries automatically.' },
  'number-void': { definite: true, retryable: true, advice: 'The transaction number was not granted to this session, or was revoked; the client gets a new one automatically.' },
  'not-ready': { definite: true, retryable: true, advice: 'The node is starting or stopping; use another one.' },
  'closed': { definite: true, retryable: false, advice: 'This database handle was closed; connect again.' },
  'key-unsupported': { definite: true, retryable: false, advice: 'A key is a string or a tuple of string, number, bigint, boolean and bytes.' },
  'key-too-large': { definite: true, retryable: false, advice: 'Use a shorter key, for example a hash of the long part.' },
  'value-unsupported': { definite: true, retryable: false, advice: 'A value is what MessagePack carries: null, undefined, booleans, numbers, bigints, strings, bytes, Date, arrays, plain objects, Map and Set.' },
  'value-too-large': { definite: true, retryable: false, advice: 'Split the value over several keys and write them in one transaction.' },
  'value-invalid': { definite: true, retryable: false, advice: 'The message says where the value does not fit the schema of its space.' },
  'row-absent': { definite: true, retryable: false, advice: 'Check the key, or create the row with set.' },
  'run-finished': { definite: true, retryable: false, advice: 'The run can no longer be changed. Read its result.' },
  'unique-violation': { definite: true, retryable: false, advice: 'Use another value, or change or delete the row that has this one.' },
  'index-not-built': {
    definite: true, retryable: false, advice: 'Build the index with db.reindex(space), or wait for the call that is building it.',
  },
  'tenant-erased': { definite: true, retryable: false, advice: 'Drop this work. Only a restore of the tenant lets it be written again.' },
  'space-outdated': {
    definite: true, retryable: false, advice: 'Use the current definition of the space; dtp commands take it with --definitions.',
  },
  'result-unknown': {
    definite: false, retryable: false, advice: 'The operation took effect, so do not repeat it; details.estimate may include other operations. For unique numbers, use tx.next.',
  },
  'operand-unsupported': { definite: true, retryable: false, advice: 'add, min and max need a number or a bigint, of the same kind as the stored value.' },
  'transaction-too-large': { definite: true, retryable: false, advice: 'Split the work over several transactions. One that only reads has no limits with { snapshot: true }.' },
  'invalid-argument': { definite: true, retryable: false, advice: 'Read the message: it names the argument and what is allowed.' },
  'history-gone': { definite: true, retryable: false, advice: 'List the current data and start again from there, or raise '
    + 'history.windowMs.' },
  'lease-lost': { definite: true, retryable: false, advice: 'The job runs again, unless it was cancelled. If this recurs, raise leaseMs or timeoutMs.' },
  'not-supported': { definite: true, retryable: false, advice: 'Upgrade all nodes, then run dtp upgrade --finish.' },
  'unknown-protocol': { definite: true, retryable: false, advice: 'Use one of the commit protocols that the message lists.' },
  'not-blocked': { definite: true, retryable: false, advice: 'Only a transaction whose coordinator is down can be decided manually; dtp status lists them.' },
  'view-changed': { definite: true, retryable: false, advice: 'Check the current members (dtp status), then repeat the request.' },
  'change-refused': { definite: true, retryable: false, advice: 'Nothing was changed; the message gives the reason.' },
  'removed': { definite: true, retryable: false, advice: 'This node is no longer a member, or has moved to another address; do not start '
    + 'it here.' },
  'login-failed': { definite: true, retryable: false, advice: 'Provide a token (DTP_TOKEN), a user with a password, or a certificate.' },
  'not-allowed': { definite: true, retryable: false, advice: 'An administrator can give the user a role with this right (dtp role).' },
  'point-exists': { definite: true, retryable: false, advice: 'Choose another name, or remove that recovery point first (dtp checkpoint --remove).' },
  'point-unknown': { definite: true, retryable: false, advice: 'dtp checkpoint --list shows the existing recovery points.' },
  'backup-absent': { definite: true, retryable: false, advice: 'Check the location and the time; listBackups shows what exists.' },
  'backup-damaged': { definite: true, retryable: false, advice: 'Use another copy of this backup, or another backup.' },
  'backup-refused': { definite: true, retryable: false, advice: 'The message gives the reason and the remedy.' },
  'backup-unavailable': { definite: true, retryable: true, advice: 'Check the disk or the S3 store, and repeat the call.' },
  'not-returned': { definite: false, retryable: false, advice: 'Read the node’s log, and check that a supervisor restarts it.' },
  'disk-full': { definite: true, retryable: true, advice: 'Free some space on the node’s disk, for example by removing recovery points that are not needed any more (dtp checkpoint --remove).' },
  'disk-failed': { definite: true, retryable: true, advice: 'The message names the disk operation that failed; check the node’s disk.' },
  'bad-message': { definite: true, retryable: false, advice: 'The peer does not speak this protocol; check what connects to this address.' },
  'wrong-version': { definite: true, retryable: false, advice: 'Client and nodes must speak the same protocol version; upgrade the older one.' },
  'wrong-cluster': { definite: true, retryable: false, advice: 'This address belongs to another cluster; check the configuration.' },
  'wrong-node': { definite: true, retryable: false, advice: 'Another node answers at this address; check the addresses in the configuration.' },
  'tls-failed': { definite: true, retryable: false, advice: 'Fix the file or setting in the message; dtp certs list checks certificates.' },
  'stale-incarnation': { definite: true, retryable: false, advice: 'The node’s disk was lost or rolled back. The node starts a new incarnation automatically and resyncs from the others.' },
} as const satisfies Record<string, { definite: boolean; retryable: boolean; advice: string }>;

export type ErrorCode = keyof typeof errorCodes;

/** Every error that the client throws on purpose. `code` is stable; the message says what and where. */
export class DtpError extends Error {
  static {
    sameInAllCopies(this, 'DtpError');
  }

  readonly code: ErrorCode;
  /** What is needed to act on the error by program: the key, the limit, the value found. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, message: string, details: Record<string, unknown> = {}, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    this.code = code;
    this.details = details;
  }

  /** True if the operation certainly had no effect. False after some transactions of a longer call have committed. */
  get definite(): boolean {
    return errorCodes[this.code].definite && this.details['partial'] !== true;
  }

  /** True if the same call may succeed later, unchanged. */
  get retryable(): boolean {
    return errorCodes[this.code].retryable;
  }

  /** What to do about it, in a sentence. */
  get advice(): string {
    const { advice } = this.details;
    return typeof advice === 'string' ? advice : errorCodes[this.code].advice;
  }

  /** For `JSON.stringify`, which would leave out the message and throw on a bigint in the details. */
  toJSON(): Record<string, unknown> {
    return { name: this.name, code: this.code, message: this.message, details: jsonSafe(this.details) };
  }
}

/** No majority answered before the deadline: the transaction may have been committed or not. Never retried silently. */
export class TransactionOutcomeUnknown extends DtpError {
  static {
    sameInAllCopies(this, 'TransactionOutcomeUnknown');
  }

  constructor(message: string, details: Record<string, unknown> = {}, options?: ErrorOptions) {
    super('outcome-unknown', message, details, options);
  }
}

/** `tx.add` would have taken a value past its `min` or `max`. Nothing of the transaction was written. */
export class BoundCrossed extends DtpError {
  static {
    sameInAllCopies(this, 'BoundCrossed');
  }

  constructor(message: string, details: { key: unknown; value: number | bigint | undefined; bound: 'min' | 'max' }) {
    super('bound-crossed', message, details);
  }
}

export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(errorCodes, code);
}
