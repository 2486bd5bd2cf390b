/** How a command ends, for scripts to trust: the numbers never change their meaning. */
import { nodeExitCodes, type NodeEnding } from '../../node/runtime/exit-codes.ts';
import type { ErrorCode } from '../index.ts';
import { outputLostExitCode } from './output/output.ts';

export const exitCodes = {
  done: 0,
  /** `get`: a key is absent. `status` and its like: a node does not answer. `explain`: nothing is known of it. */
  absent: 1,
  /** Certainly without effect, and it may succeed when tried again: a conflict, a deadline, an overload. */
  aborted: 2,
  /** Certainly without effect: no node, or too few of them, could be reached. */
  unreachable: 3,
  /** It may have taken effect or not: read before you repeat it. `restart`: a node has not come back. */
  unknown: 4,
  /** The nodes there are not those meant, or speak another version; `resolve`: the transaction is not as the operator thinks; `checkpoint`: the name is taken, or not known. `upgrade --finish`: a node is in the way. */
  refused: 5,
  /** `verify`: replicas have diverged. */
  diverged: 6,
  /** The login failed, or the user lacks the right. */
  denied: 7,
  /** The command line is wrong. */
  usage: 64,
  /** A key, a value or the configuration is wrong. */
  input: 65,
  /** A fault of this program. */
  internal: 70,
  /** An encryption key is missing, wrong or unusable. Nothing was changed. */
  key: nodeExitCodes.directory,
  /** Standard output, or a file, did not take the whole result. What the command does to the cluster is done. */
  output: outputLostExitCode,
} as const;
export type Ending = keyof typeof exitCodes;

const endings: Record<ErrorCode, Ending> = {
  'conflict': 'aborted',
  'bound-crossed': 'aborted',
  'deadline-exceeded': 'aborted',
  'cancelled': 'aborted',
  'overloaded': 'aborted',
  'wrong-view': 'aborted',
  'number-void': 'aborted',
  'outcome-unknown': 'unknown',
  'unreachable': 'unreachable',
  'unavailable': 'unreachable',
  'not-ready': 'unreachable',
  'closed': 'internal',
  'row-absent': 'refused',
  'run-finished': 'refused',
  'history-gone': 'refused',
  'lease-lost': 'refused',
  'not-supported': 'refused',
  'not-blocked': 'refused',
  'view-changed': 'refused',
  'change-refused': 'refused',
  'removed': 'refused',
  'login-failed': 'denied',
  'not-allowed': 'denied',
  'point-exists': 'refused',
  'point-unknown': 'refused',
  'not-returned': 'unknown',
  'backup-absent': 'usage',
  'backup-damaged': 'output',
  'backup-refused': 'refused',
  'backup-unavailable': 'output',
  'disk-full': 'aborted',
  'disk-failed': 'aborted',
  'bad-message': 'refused',
  'wrong-version': 'refused',
  'wrong-cluster': 'refused',
  'wrong-node': 'refused',
  'tls-failed': 'refused',
  'stale-incarnation': 'refused',
  'key-unsupported': 'input',
  'key-too-large': 'input',
  'value-unsupported': 'input',
  'value-too-large': 'input',
  'value-invalid': 'input',
  'unique-violation': 'input',
  'index-not-built': 'refused',
  'space-outdated': 'refused',
  'tenant-erased': 'refused',
  'result-unknown': 'unknown',
  'operand-unsupported': 'input',
  'transaction-too-large': 'input',
  'invalid-argument': 'input',
  'unknown-protocol': 'input',
};

export function endingOf(code: ErrorCode): Ending {
  return endings[code];
}

/** What the person or script at the command line gave is wrong, before anything was sent. */
export class InputError extends Error {
  readonly ending: Ending;

  constructor(message: string, ending: Ending = 'input') {
    super(message);
    this.ending = ending;
  }
}

const everywhere: Partial<Record<Ending, string>> = {
  done: 'done',
  usage: 'invalid command line',
  input: 'invalid key, value or configuration',
  internal: 'internal error',
  output: 'done, but the result could not be written completely, for example to a full disk',
};

const withCluster: Partial<Record<Ending, string>> = {
  aborted: 'no effect, safe to retry (conflict, deadline, overload, full disk)',
  unreachable: 'no effect, too few nodes could be reached',
  unknown: 'outcome unknown: read before you retry',
  refused: 'refused: wrong cluster or incompatible version',
  denied: 'the login failed, or the user lacks the right',
  key: 'the encryption key of a directory or a backup is missing or wrong',
};

const ofChanges: Partial<Record<Ending, string>> = {
  aborted: 'nothing was done: not confirmed, or timed out',
  unknown: 'unknown whether the change has started: run the command again',
  refused: 'refused for the reason shown, or the change was aborted',
};

const ofThePast: Partial<Record<Ending, string>> = { refused: `${withCluster.refused}; or the time is outside the history window` };

const brokenOff = 'interrupted; the message explains how to resume';
const ofBackups: Partial<Record<Ending, string>> = {
  unknown: brokenOff,
  refused: 'refused: cluster not empty, backup of another cluster or a later release, or time outside the history window',
  usage: 'invalid command line, or no such backup',
  output: 'the backup is damaged or unfinished, a disk is full, or the S3 store is unavailable',
};

/** What else a command tells by its exit code, or more exactly. */
const ofCommands: Readonly<Record<string, Partial<Record<Ending, string>>>> = {
  init: { refused: 'a configuration already exists, or generated files differ' },
  certs: { absent: 'list: a certificate is not valid, or expires within 30 days', refused: 'a file holds no certificate, or no key' },
  get: { absent: 'a key is absent', ...ofThePast },
  list: ofThePast, count: ofThePast, watch: ofThePast,
  delete: { unknown: `${withCluster.unknown}; a range may be partly deleted` },
  resolve: { refused: `${withCluster.refused}; or the recorded votes rule out that decision` },
  participants: {
    absent: 'a branch needs recovery or an operator, or a participant could not be checked',
    refused: `${withCluster.refused}; or the record of that branch is still needed`,
    diverged: 'a branch ended against its decision',
  },
  maintenance: { refused: `${withCluster.refused}; or the feature level is below 4` },
  status: { absent: 'a node does not answer' },
  verify: { absent: 'a node does not answer', diverged: 'replicas differ' },
  compact: { absent: 'a node was skipped, because it does not answer or runs an older release' },
  checkpoint: { absent: 'with --list: a node does not answer', refused: `${withCluster.refused}; or the name is already used or unknown` },
  restart: {
    aborted: 'nothing was done, because calls would have had to wait',
    unreachable: 'no further node was restarted, because another node does not answer or lags behind',
    unknown: 'a node was asked to restart and has not come back',
    refused: `${withCluster.refused}; or a node could not start again, and keeps running`,
  },
  upgrade: { absent: 'a node does not answer', refused: `${withCluster.refused}; or with --finish: a node prevents the upgrade` },
  backup: ofBackups, 'restore-cluster': ofBackups, erase: { unknown: brokenOff },
  'restore-keys': { ...ofBackups, absent: 'there was no such key', refused: `${ofBackups.refused}; or a unique value is taken` },
  'restore-access': { ...ofBackups, unknown: 'outcome unknown: check dtp user list' },
  export: { refused: `${withCluster.refused}; or the file exists, or the history has expired`, output: 'the output can’t be written' },
  import: {
    unknown: brokenOff, refused: `${withCluster.refused}; or keys have other values`,
    input: 'nothing was written: the file is invalid or ambiguous',
    output: 'nothing was written because TMPDIR has no room for the sorted file; or done, but the result could not be printed',
  },
  drain: ofChanges, replace: ofChanges, change: ofChanges, 'abort-change': ofChanges,
  audit: {
    absent: 'entries may be absent, for example because a node does not answer',
    refused: `${withCluster.refused}; or no node keeps an audit log`,
    diverged: 'with --verify: a log was changed or damaged',
  },
  keygen: { refused: 'the file exists' },
  rekey: { absent: 'a node or a file still needs another key, or is in plain text', refused: `${withCluster.refused}; or nothing is encrypted` },
  saga: { absent: 'a saga is stuck' },
  workflow: { absent: 'a listed run is stuck; or the named run is unknown or finished' },
  explain: { absent: 'no trace of the transaction was found' },
};

/** The end of a command's help. */
export function exitCodesHelp(command: string, { isLocal = false } = {}): string {
  const meanings = { ...everywhere, ...(isLocal ? {} : withCluster), ...ofCommands[command] };
  const lines = Object.entries(exitCodes).flatMap(([ending, code]) => {
    const meaning = meanings[ending as Ending];
    return meaning === undefined ? [] : [`  ${String(code).padEnd(3)} ${meaning}`];
  });
  return ['', 'Exit codes:', ...lines].join('\n');
}

const endingsOfNodes: Readonly<Record<NodeEnding, string>> = {
  stopped: 'stopped on request, or drained',
  usage: 'invalid command line',
  configuration: 'invalid configuration, or resource limits (ulimit) too low',
  address: 'an address is in use, or does not belong to this machine; or the source of the encryption key does not answer',
  fatal: 'a node stopped itself, because an invariant was broken',
  directory: 'a data directory is in use, belongs to another node, can\'t be created, or has files that this user can\'t access;\n'
    + '      the encryption key is missing or wrong; or the node was removed or replaced',
  disk: 'a disk failed, or its data is damaged',
  restart: 'restart needed: on request, or because only a new process can continue; the data is intact',
};

/** Of commands that run nodes. */
export const processExitCodesHelp = ['', 'Exit codes:', ...Object.entries(nodeExitCodes)
  .map(([ending, code]) => `  ${String(code).padEnd(3)} ${endingsOfNodes[ending as NodeEnding]}`)].join('\n');
