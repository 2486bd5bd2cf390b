/** What callers may ask for, its defaults with their reasons, and its limits. */
import type { TlsOptions } from './config/tls-options.ts';
import { loginOf, wrongSecret, type LoginOptions } from './connection/credentials.ts';
import { inspect } from './inspect.ts';
import type { Attachment, AttachOptions } from './wire/embedded.ts';
import type { Environment } from './wire/environment.ts';
import { DtpError } from './wire/errors.ts';
import { limits } from './wire/limits.ts';
import type { Login } from './wire/auth/login.ts';
import { protocolNumber, type CommitProtocolName } from './wire/messages/protocols.ts';
import { withScheme } from './wire/transport/scheme.ts';

export type { TlsOptions };

/** How long, and until when, one operation is tried. */
export interface OperationOptions {
  /**
   * Milliseconds from the call until it is given up, retries included; 1 to 60,000. By default that of `connect`.
   * Overrun by up to 25 ms: deadlines are looked at that often.
   */
  timeoutMs?: number | undefined;
  /** Gives the operation up: it then rejects with `cancelled`, its `cause` the signal's reason. A commit that was already sent rejects with TransactionOutcomeUnknown instead. */
  signal?: AbortSignal | undefined;
}

export interface ReadOptions extends OperationOptions {
  /**
   * Lets the nearest replicas answer without a majority. The result is of one timestamp, and may lack the writes that were
   * acknowledged within this many milliseconds before the call, including the caller's own. By default 0.
   */
  staleMs?: number | undefined;
}

export interface WriteOptions extends OperationOptions {
  /** The commit protocol of this write. By default that of `connect`. */
  protocol?: CommitProtocolName | undefined;
}

export interface TransactionOptions extends WriteOptions {
  /** How often the function may be run, the first time included; at least 1. By default that of `connect`. */
  maxAttempts?: number | undefined;
  /**
   * Every attempt reads one consistent state, as `db.snapshot` does. A function that only reads then runs once, without limits on keys
   * and lists. A tenant, such as `org('acme')`, limits the reads to it and to its replica group.
   * For `db.transaction`, `db.getMany` and `job.done`; by default false.
   */
  snapshot?: boolean | readonly [tenant: readonly unknown[]] | undefined;
}

export interface ConnectOptions extends LoginOptions {
  /**
   * Addresses of one or more nodes, as `ws://host:port`. One is enough: the others are learned from the cluster. Name several, so that
   * one may be down. By default those in the environment variable DTP_NODES; or else those of the cluster of this folder, whose
   * configuration is here or above, or which `dtp up` has made.
   */
  nodes?: readonly string[] | undefined;
  /** The cluster's id, where another one answering at these addresses must not be taken for it. By default whichever answers. */
  cluster?: string | undefined;
  /** With it all nodes are dialled by TLS, however their addresses are written. By default from DTP_TLS_* and the configuration. */
  tls?: TlsOptions | undefined;
  /** Milliseconds until `connect` rejects if no node answers; by default 5,000. */
  connectTimeoutMs?: number | undefined;
  /** The default for each operation; by default 10,000: long enough to outlast the loss of a node (about a second) several times. */
  timeoutMs?: number | undefined;
  /** The default for each transaction; by default 100: contention is bounded by the deadline, this stops a function that can never commit. */
  maxAttempts?: number | undefined;
  /** The default commit protocol; by default the cluster's, as its configuration says. */
  protocol?: CommitProtocolName | undefined;
  /**
   * Bytes of keys and values, about, that are remembered from reads and writes, so that a transaction need not ask for what this client knows; by default 16 MiB, and 0
   * remembers nothing. Whatever a transaction reads is checked when it commits, so what its first try sees may be older, and what it commits on never is.
   */
  cacheBytes?: number | undefined;
}

/** `connect`'s options with a world of one's own: for simulation. */
export interface ConnectOptionsInEnvironment extends ConnectOptions {
  environment: Environment;
}

/** The options of `connect`, checked and complete. */
export interface Settings {
  readonly nodes: readonly string[];
  /** Looks the addresses up anew, where they were found and not given. */
  readonly find?: () => Promise<readonly string[]>;
  /** Set by `open` for a directory or memory. */
  readonly embedded?: Attachment;
  /** The key that was passed to `open`. Backups use it too. */
  readonly encryption?: AttachOptions['encryption'];
  /** Set by `open` for memory. Resolves to a Database. */
  readonly clone?: (() => Promise<unknown>) | undefined;
  /** Of an embedded database, if this handle may write there. */
  readonly dataDirectory?: string | undefined;
  /** Set by `open`. */
  readonly readOnly?: boolean;
  /** Set by the dashboard, whose sessions need few heartbeats. */
  readonly isQuiet?: boolean;
  readonly cluster: string | null;
  readonly login?: Login | undefined;
  readonly connectTimeoutMs: number;
  readonly timeoutMs: number;
  readonly maxAttempts: number;
  /** Its number; null: the cluster's default. */
  readonly protocol: number | null;
  readonly cacheBytes: number;
}

export const connectOptionNames: Record<keyof ConnectOptionsInEnvironment, true> = {
  nodes: true, cluster: true, tls: true, token: true, user: true, password: true, connectTimeoutMs: true, timeoutMs: true,
  maxAttempts: true, protocol: true, cacheBytes: true, environment: true,
};
export const operationOptionNames: Record<Exclude<keyof TransactionOptions, 'snapshot'>, true> = {
  timeoutMs: true, signal: true, protocol: true, maxAttempts: true,
};
export const transactionOptionNames: Record<keyof TransactionOptions, true> = { ...operationOptionNames, snapshot: true };

/** An option that is mistyped would be one that is silently not heeded. Its value is not told: it may be a secret. */
export function refuseUnknown(options: unknown, known: object, what: string): void {
  if (!isRecord(options)) throw invalid(what, 'an object', options);
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(known, name));
  if (unknown !== undefined) throw new DtpError('invalid-argument', `${what}: there is no option ${unknown}; there are ${Object.keys(known).filter((name) => name !== 'environment').join(', ')}.`, { argument: unknown });
}

/** False for an AbortSignal, a Date, a Map or a promise: they have no keys, and would pass for empty options. */
function isRecord(value: unknown): value is object {
  const tag = Object.prototype.toString.call(value);
  return tag === '[object Object]' || tag === '[object Module]';
}

/** Checks the names of optional options, and the values of `signal` and `timeoutMs`. @throws DtpError `invalid-argument`. */
export function checkOptions(options: object | undefined, known: object, what: string): void {
  if (options === undefined) return;
  refuseUnknown(options, known, what);
  const { signal, timeoutMs } = options as OperationOptions;
  if (signal !== undefined && signal !== null && typeof signal.addEventListener !== 'function') throw invalid('signal', 'an AbortSignal', signal);
  if (timeoutMs !== undefined) boundedInteger('timeoutMs', timeoutMs, Number.MAX_SAFE_INTEGER);
}

/**
 * For a method without options, declared with `...extra: []`. Other arguments pass, such as the index that `forEach` adds. So do
 * `signal`, `timeoutMs` and the like, which a helper that serves both `db` and `tx` hands on. Those of the transaction apply.
 */
export function refuseOptions([options]: readonly unknown[], method: string): void {
  if (options === undefined || !isRecord(options)) return;
  const name = Object.keys(options).find((each) => !Object.hasOwn(operationOptionNames, each));
  if (name === undefined) return;
  throw new DtpError('invalid-argument', `${method} takes no options, so ${name} would have no effect.`, { argument: name });
}

/** @throws DtpError `invalid-argument` for an option that no operation has. */
export function checkOperationOptions(options: OperationOptions | undefined, known = operationOptionNames): void {
  if (options !== undefined) refuseUnknown(options, known, 'the options of the operation');
}

/** @throws DtpError `invalid-argument` for an option that `connect` has not. */
export function checkConnectOptions(options: ConnectOptions): void {
  // Not shown: other databases take a text that has the password in it.
  const given: unknown = options;
  if (typeof given === 'string' || Array.isArray(given)) {
    throw wrongSecret('the options of connect', 'an object expected, as { nodes: ["ws://host:port"] }');
  }
  refuseUnknown(options, connectOptionNames, 'the options of connect');
}

/** @throws DtpError `invalid-argument` or `unknown-protocol`. */
export function settingsOf(options: ConnectOptions): Settings {
  checkConnectOptions(options);
  const { nodes, cluster } = options;
  if ([nodes].flat().some((url) => (typeof url === 'string' ? url : inspect(url)).includes('@'))) {
    throw wrongSecret('nodes', 'addresses appear in errors and logs, so they take no login; pass user and password as options');
  }
  if (!Array.isArray(nodes) || nodes.length === 0) throw invalid('nodes', 'an array of at least one address, as ws://host:port', nodes);
  if (nodes.length > limits.membersMax) throw invalid('nodes', `at most ${limits.membersMax} addresses`, `${nodes.length} of them`);
  for (const url of nodes as unknown[]) {
    const meant = `ws://${String(url)}`;
    const hint = typeof url === 'string' && /^[^/]+:\d+$/.test(url) && isNodeUrl(meant) ? ` (as "${meant}")` : '';
    if (!isNodeUrl(url)) throw invalid('nodes', `addresses as ws://host:port${hint}`, url);
  }
  if (cluster !== undefined && (typeof cluster !== 'string' || cluster.length === 0 || cluster.length > limits.nameLengthMax)) {
    throw invalid('cluster', `a cluster's id of 1 to ${limits.nameLengthMax} characters`, cluster);
  }
  return {
    nodes: [...new Set((nodes as string[]).map((url) => (options.tls === undefined ? url : withScheme(url, true))))],
    cluster: cluster ?? null,
    login: loginOf(options),
    connectTimeoutMs: boundedInteger('connectTimeoutMs', options.connectTimeoutMs ?? 5_000, limits.deadlineMsMax),
    timeoutMs: timeoutMsOf(options.timeoutMs, 10_000),
    maxAttempts: maxAttemptsOf(options.maxAttempts, 100),
    protocol: protocolOf(options.protocol, null),
    cacheBytes: options.cacheBytes === 0 ? 0 : boundedInteger('cacheBytes', options.cacheBytes ?? 16 * 1_024 * 1_024, Number.MAX_SAFE_INTEGER),
  };
}

export function timeoutMsOf(given: number | undefined, otherwise: number): number {
  return given === undefined ? otherwise : boundedInteger('timeoutMs', given, limits.deadlineMsMax);
}

export function maxAttemptsOf(given: number | undefined, otherwise: number): number {
  return given === undefined ? otherwise : boundedInteger('maxAttempts', given, Number.MAX_SAFE_INTEGER);
}

export function protocolOf(given: CommitProtocolName | undefined, otherwise: number | null): number | null {
  return given === undefined ? otherwise : protocolNumber(given);
}

export function checkRange(name: string, value: unknown, min: number, max: number): number {
  if (Number.isInteger(value) && (value as number) >= min && (value as number) <= max) return value as number;
  throw invalid(name, `a whole number from ${min} to ${max}`, value);
}

export function boundedInteger(name: string, value: unknown, max: number): number {
  return checkRange(name, value, 1, Math.min(max, Number.MAX_SAFE_INTEGER));
}

export function flagOf(name: string, value: unknown): boolean {
  if (value === undefined || typeof value === 'boolean') return value === true;
  throw invalid(name, 'true or false', value);
}

function isNodeUrl(url: unknown): url is string {
  if (typeof url !== 'string' || !URL.canParse(url)) return false;
  const { protocol, hostname } = new URL(url);
  return (protocol === 'ws:' || protocol === 'wss:') && hostname !== '';
}

export function invalid(name: string, allowed: string, value: unknown): DtpError {
  return new DtpError('invalid-argument', `${name}: ${allowed} expected, not ${inspect(value)}.`, { argument: name, value });
}
