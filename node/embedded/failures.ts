/** The errors of embedded mode: what happened, to which database, and what to do. */
import { embeddedNodeId } from '../../client/wire/embedded.ts';
import { KeyError } from '../../client/formats/encryption/keyring.ts';
import { DtpError, type ErrorCode } from '../../client/wire/errors.ts';
import type { Member } from '../../client/wire/placement/view.ts';

const codes = {
  'not-a-directory': 'invalid-argument',
  'not-supported': 'not-supported',
  'not-found': 'invalid-argument',
  permission: 'invalid-argument',
  'network-file-system': 'invalid-argument',
  'cluster-member': 'invalid-argument',
  'unusable-key': 'invalid-argument',
  'missing-key': 'invalid-argument',
  'wrong-key': 'invalid-argument',
  'not-encrypted': 'invalid-argument',
  'other-format': 'wrong-version',
  'read-only': 'disk-failed',
  damaged: 'disk-failed',
  'io-error': 'disk-failed',
  'table-halted': 'disk-failed',
  replaced: 'disk-failed',
  full: 'disk-full',
  'in-use': 'unreachable',
  limit: 'unavailable',
  internal: 'unavailable',
} as const satisfies Record<string, ErrorCode>;

/** `details.reason` of the error. */
export type Reason = keyof typeof codes;

export function failure(location: string, reason: Reason, what: string, advice: string, cause?: unknown): DtpError {
  const options = cause === undefined ? undefined : { cause };
  return new DtpError(codes[reason], `${location}: ${what}. ${advice}`, { location, reason, advice }, options);
}

export function clusterMemberFailure(location: string, members: readonly Member[]): DtpError {
  const addresses = members.map(({ url }) => url).join(',');
  const what = `this directory is node ${embeddedNodeId} of a cluster of ${members.length} nodes, and that node is not running`;
  const advice = `Start it with dtp node --data ${location}, or open the cluster: open('${addresses}').`;
  return failure(location, 'cluster-member', what, advice);
}

export const restoreAdvice = 'Keep a copy of the directory, and restore a backup or a recovery point.';

type Explanation = readonly [reason: Reason, what: string, advice: string];

const notDirectory: Explanation = ['not-a-directory', 'a part of this path is a file', 'Choose another path.'];
const denied: Explanation = ['permission', 'permission denied', 'Change the permissions, or choose another directory.'];
const restricted: Explanation = [
  'permission',
  'the permission model of Node.js denies an access that the database needs',
  'Start Node.js without --permission, or connect to a cluster.',
];
const damaged: Explanation = ['damaged', 'the database is damaged', restoreAdvice];
const halted: Explanation = [
  'table-halted',
  'a write to the table failed',
  'Check the disk, and restart this process.',
];
const mismatch: Explanation = ['damaged', 'the data does not belong to its embedded.json', restoreAdvice];
const replaced: Explanation = [
  'replaced',
  'the directory was deleted, moved or replaced while the database was open',
  'Close this handle, and open the database again.',
];
const tooManyFiles: Explanation = ['limit', 'too many files are open', 'Raise the limit (ulimit -n).'];

export const replacedFailure = (location: string): DtpError => failure(location, ...replaced);

/** By the `code` of an error, or else its name. */
const explanations: Readonly<Record<string, Explanation>> = {
  ENOTDIR: notDirectory,
  EEXIST: notDirectory,
  ELOOP: ['not-a-directory', 'the symbolic links in this path form a loop', 'Choose another path.'],
  ENAMETOOLONG: ['not-a-directory', 'the path is too long', 'Choose another path.'],
  ENOENT: ['not-found', 'a file or directory is missing', 'Check the path and its symbolic links.'],
  EACCES: denied,
  EPERM: denied,
  ERR_ACCESS_DENIED: restricted,
  EROFS: ['read-only', 'the file system is read-only', 'Mount it for writing, or pass readOnly (--read-only for dtp).'],
  ENOSPC: ['full', 'the disk is full', 'Free some space.'],
  EDQUOT: ['full', 'the disk quota is used up', 'Free some space, or raise the quota.'],
  EFBIG: ['full', 'the file size limit of this process is too low', 'Raise it (ulimit -f).'],
  EIO: ['io-error', 'the disk reports an I/O error', 'Check the disk.'],
  EMFILE: tooManyFiles,
  ENFILE: tooManyFiles,
  LimitTooLow: [
    'limit',
    'the address space of this process is too small',
    'Raise the limit (ulimit -v), or lower addressSpaceBytes.',
  ],
  ENOMEM: ['limit', 'this process lacks memory or address space', 'Raise its limits.'],
  TableDamaged: damaged,
  'corrupt-journal': damaged,
  'corrupt-table': damaged,
  'corrupt-value': damaged,
  'corrupt-keyring': damaged,
  displaced: replaced,
  TableHalted: halted,
  restart: halted,
  'write-failed': ['io-error', 'the disk refuses writes', 'Check the disk and its free space.'],
  'other-cluster': mismatch,
  'other-node': mismatch,
  'other-partitions': mismatch,
  'other-placement': mismatch,
  'other-format': ['other-format', 'another version of dtp-cluster wrote this database', 'Upgrade dtp-cluster.'],
};

const keyAdvice = {
  'unusable-key': 'Nothing was changed.',
  'missing-key': 'Nothing was changed. Pass the option encryption to open, or set DTP_ENCRYPTION_KEY_FILE for dtp.',
  'wrong-key': 'Nothing was changed. Use that key; if it was replaced since, pass it as encryption.former.',
};

/** A process without `backup` has no series to check its key against. Without that key, nobody can tell whether it has written. */
export function withNewDirectoryAdvice(error: DtpError): DtpError {
  if (error.details['reason'] !== 'wrong-key') return error;
  const advice =
    'If a process without the option backup has created this directory with a wrong key, move it away and start again.';
  return new DtpError(error.code, `${error.message} ${advice}`, error.details, { cause: error.cause });
}

/** The innermost cause that is known decides. No `instanceof Error`: under Jest, errors of Node.js come from another realm. */
export function explain(location: string, error: unknown): DtpError {
  if (error instanceof DtpError && 'reason' in error.details) return error;
  if (error instanceof KeyError && error.code !== 'corrupt-keyring')
    return failure(location, error.code, error.message.slice(0, -1), keyAdvice[error.code], error);
  let found: Explanation = ['internal', 'the embedded node stopped after an internal error', 'Please report this bug.'];
  let detail = String(error);
  for (let cause = error; typeof cause === 'object' && cause !== null; cause = (cause as Error).cause) {
    const { code, name, message } = cause as NodeJS.ErrnoException;
    const known = explanations[code ?? name];
    // The store's further sentences are advice for a node that has other replicas.
    if (known !== undefined) [found, detail] = [known, message.replace(/\.( [A-Z].*)?$/s, '')];
  }
  const [reason, what, advice] = found;
  return failure(location, reason, `${what} (${detail})`, advice, error);
}
