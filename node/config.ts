/**
 * `cluster.config.json`: what may stand in it, what is assumed where it says nothing and why, and what must hold
 * between its values.
 *
 * Every node and the command line read the same file. A mistake in it stops the start, with the place inside the
 * file and what is allowed there: a cluster whose members disagree on its shape is worse than none. Nothing here
 * touches a disk; content goes in, a configuration or the list of all its faults comes out.
 */
import { historyLimits } from '../client/wire/embedded.ts';
import { closestMatch } from 'leven';
import { z } from 'zod';
import { cleanAddress } from '../client/config/address.ts';
import { isTlsRequired } from '../client/config/cluster-file.ts';
import type { Document, Path } from '../client/config/document.ts';
import { ClusterFileError, dotted, faultLine } from '../client/config/fault.ts';
import { encodePrefix } from '../client/keys/prefix.ts';
import { auditBytes, auditPrefixesMax, type AuditSettings } from '../client/formats/audit/settings.ts';
import { isKeySource, sourceExamples } from '../client/config/key-source.ts';
import { loginModes, type LoginMode } from '../client/wire/auth/access-record.ts';
import { machineField, regionField, splitMachine } from '../client/wire/placement/domains.ts';
import type { VersionedView } from '../client/wire/placement/full-view-codec.ts';
import { limits } from '../client/wire/limits.ts';
import { commitProtocols, type CommitProtocolName } from '../client/wire/messages/protocols.ts';
import { isTlsUrl } from '../client/wire/transport/scheme.ts';
import type { Member, View } from '../client/wire/placement/view.ts';
import { parseListenAddress } from './runtime/port/listen-address.ts';
import { withinMemory } from './runtime/memory-share.ts';

/** How the log is written; its place is the process's standard output. */
export const logLevels = ['debug', 'info', 'warn', 'error'] as const;
export type LogLevel = (typeof logLevels)[number];

const MiB = 1_024 * 1_024;

const found = (input: unknown): string => (input === undefined ? 'it is missing' : `it is ${(JSON.stringify(input) ?? String(input)).slice(0, 60)}`);
const must = (rule: string) => ({ error: (issue: { input?: unknown }) => `must be ${rule}; ${found(issue.input)}` });

/** An object of which every key is known. */
function section<S extends z.core.$ZodLooseShape>(shape: S) {
  const known = Object.keys(shape).filter((key) => !key.startsWith('$'));
  return z.strictObject(shape, {
    // Of unknown keys only what is known instead: `findingsOfIssue` makes a message for each.
    error: (issue) => (issue.code === 'unrecognized_keys' ? known.join(', ') : `must be an object; ${found(issue.input)}`),
  });
}

function whole(min: number, max: number) {
  const rule = must(`a whole number from ${min} to ${max}`);
  return z.int(rule).min(min, rule).max(max, rule);
}

function oneOf<const T extends readonly [string, ...string[]]>(names: T) {
  return z.enum(names, must(`one of ${names.map((name) => `"${name}"`).join(', ')}`));
}

function name(what: string) {
  const rule = must(`${what}: letters, digits and hyphens, a letter or digit first, at most ${limits.nameLengthMax} characters`);
  return z.string(rule).max(limits.nameLengthMax, rule).regex(/^[a-z0-9][a-z0-9-]*$/i, rule);
}

const addressRule = 'the address that the other nodes and the clients dial, as "ws://host:port"';

/** In its one form: it is compared and dialled as it stands. */
const address = z.string(must(addressRule)).transform((text, context) => {
  const clean = cleanAddress(text);
  if ('url' in clean) return clean.url;
  context.addIssue({ code: 'custom', message: `must be ${addressRule}; it is ${JSON.stringify(text).slice(0, 60)}: ${clean.message}` });
  return z.NEVER;
});

const weightRule = must(`a number from ${limits.memberWeightMin} to ${limits.memberWeightMax}`);

const timing = section({
  /** A tenth of the time in which a dead node shall be noticed ("about a second"), with room for a few lost or late ones. */
  heartbeatIntervalMs: whole(10, 10_000).default(150),
  /** Locks of a coordinator that is connected but silent are recovered after this: longer than a healthy commit under load, shorter than a user's patience. */
  recoveryDelayMs: whole(50, 60_000).default(1_000),
  /**
   * A ballot that gets no majority of answers within this time is followed by a higher one: a recovery's, an operator's, and that of a
   * coordinator which proposes. As long as `recoveryDelayMs` if nothing is said: both wait for nodes that are connected and silent.
   */
  ballotTimeoutMs: whole(50, 60_000).optional(),
  /** Locks of a coordinator known to be gone: only so long that the replicas' recoveries don't all start at once. */
  orphanRecoveryDelayMs: whole(1, 60_000).default(100),
  /** With a majority of votes there, waiting for the last one saves a round trip if it comes; twice what a majority lately took if it is more. */
  fastCommitWaitMs: whole(0, 10_000).default(5),
  /**
   * A read asks only a majority of the replicas at first, and the others after this time. As long as `fastCommitWaitMs` if nothing is said:
   * both are what a slow replica is given before it is done without.
   */
  readHedgeDelayMs: whole(0, 10_000).optional(),
  /**
   * How long a transaction that lost to others holds its place in the queue of its keys: some round trips of a client that runs its
   * function again. It holds it, too, while fresh values are read for it, for at most four times as long.
   */
  turnLeaseMs: whole(1, 10_000).default(250),
  /** Over so long the load is judged, to say whether one node coordinates for all: some ticks, and soon after a change. 0: never. */
  gatherWindowMs: whole(0, 60_000).default(500),
  /** The step of all coarse timers. Less costs processor time while idle, more blurs the delays above. */
  tickIntervalMs: whole(1, 1_000).default(50),
  /** A group without a majority of votes by then is taken as down and the transaction is aborted: long enough for a flush on a busy disk and a failover. */
  prepareTimeoutMs: whole(50, 60_000).default(2_000),
  /** How long an outcome can be asked for: no client that lost its coordinator asks later than two deadlines after its commit. */
  outcomeRetentionMs: whole(1_000, 86_400_000).default(limits.outcomeRetentionMs),
  /** Replicas compare their digests this often even if nothing went wrong: 16 bytes a partition, so it may be often. */
  healIntervalMs: whole(100, 86_400_000).default(30_000),
  /** What deleted keys leave behind is taken away this often. It costs a checkpoint at each replica and space meanwhile, and nothing else: a minute is seldom enough for the one and often enough for the other. */
  tombstoneCollectionIntervalMs: whole(100, 86_400_000).default(60_000),
}).transform(({ ballotTimeoutMs, readHedgeDelayMs, ...others }) => ({
  ...others, ballotTimeoutMs: ballotTimeoutMs ?? others.recoveryDelayMs, readHedgeDelayMs: readHedgeDelayMs ?? others.fastCommitWaitMs,
}));

const store = section({
  /** A trimmed journal frees whole segments: large enough that changing them is rare, small enough that disk use follows the load. A record, which came in one frame, lies in one segment. */
  journalSegmentBytes: whole(limits.frameBytesMax + MiB, 1_024 * MiB).default(16 * MiB),
  /** What one flush writes at most. Beyond a few megabytes a flush takes longer than it saves, and all votes in it wait. */
  journalBlockBytesMax: whole(64 * 1_024, 64 * MiB).default(4 * MiB),
  /** What a restart may have to read of the journal. Rows count, not bytes, some 10 µs each on an idle machine: 100 MiB take a second or two in values of kilobytes, 9 s in values of 100 bytes, and longer where others need the processor. At a quarter of it a checkpoint begins, at its end new work waits. Four overlays, for a key that is written again and again takes room in the journal alone. */
  journalBytesMax: whole(4 * (limits.frameBytesMax + MiB), 65_536 * MiB).default(256 * MiB),
  /** Committed versions not yet in the table, in memory. It bounds the replay after a restart too. The largest transaction fits twice. */
  overlayBytesMax: whole(2 * limits.transactionBytesMax, 16_384 * MiB).default(() => withinMemory(64 * MiB)),
  /** Of keys that are written often only the last version is, and neighbours are written together: the longer the cheaper. One is spread over up to half of it. What a restart replays is bounded by bytes. */
  checkpointIntervalMs: whole(10, 600_000).default(10_000),
  /** Keys per transaction of the table. Transactions of many thousands leave a free list that slows down all later ones. */
  checkpointSliceKeys: whole(1, 1_000).default(500),
  /**
   * Versions kept in memory to check reads against, about 200 bytes each; a look-up in the table costs a hundred times more.
   * It also bounds the key filter.
   */
  headCacheEntries: whole(0, 100_000_000).default(() => withinMemory(200_000)),
});

const { windowMs: historyMs, bytesMax: historyBytes } = historyLimits;
const history = section({
  /** How far back snapshots and watches reach: time to notice a mistake, or to restart a consumer. */
  windowMs: whole(historyMs.least, historyMs.most).default(historyMs.usual),
  /** What that may take of a node's disk. Beyond it the oldest goes before its time: five minutes of some 20,000 small writes a second. */
  bytesMax: whole(historyBytes.least, historyBytes.most).default(historyBytes.usual),
});

const healing = section({
  /** The partitions of a member that has been mostly unhealthy for this long are copied to the others. A reboot takes less. */
  replaceAfterMs: whole(0, 31_536_000_000)
    .refine((ms) => ms <= 0 || ms >= 1_000, must('at least 1000, or 0 to turn it off')).default(600_000),
  /** The same if all members of its zone or region are absent. Such an outage usually ends within hours. */
  replaceZoneAfterMs: whole(0, 31_536_000_000)
    .refine((ms) => ms <= 0 || ms >= 1_000, must('at least 1000, or 0 to turn it off')).default(86_400_000),
  /** Those copies fill no disk beyond this, which leaves room for growth and for recovery points. */
  diskPercentMax: whole(1, 100).default(80),
  /** Whether a node compacts its table file by itself when more than half of it is free. */
  compact: z.boolean(must('true or false')).default(true),
  /** A smaller file is not worth it: the journal takes as much. */
  compactAboveBytes: whole(MiB, 2 ** 40).default(64 * MiB),
  /** Of a node's repairs and copies, sent and received; under load, background work takes less. A quarter of a gigabit link. */
  bytesPerSecondMax: whole(64 * 1_024, 65_536 * MiB).default(32 * MiB),
  /** Everything on the disk is read again and checked once in this time. A day: damage doesn't wait for years until the other copies are bad too, and of 100 GB it reads a little more than a megabyte a second. */
  scrubIntervalMs: whole(100, 31_536_000_000).default(86_400_000),
  /** A node with a corrupt journal or table moves them aside and copies its data from the other replicas, if that is safe. */
  refillDamaged: z.boolean({ error: 'must be true or false' }).default(true),
});

const upgrade = section({
  /**
   * When all nodes have run a new version for so long, the cluster begins to use what it brings, and can't go back to the old one any
   * more. A day: what is wrong with a new version is noticed by then.
   */
  settleMs: whole(0, 31_536_000_000).default(86_400_000),
});

const prefix = z.unknown().transform((given, context) => {
  try {
    return encodePrefix(given as string);
  } catch {
    context.addIssue({ code: 'custom', message: `must be a key prefix, such as "account" or ["shop", "order"]; ${found(given)}` });
    return z.NEVER;
  }
});

/** `true` stands for the defaults, and `false` for no audit log. */
const audit = z.preprocess((given) => (given === true ? {} : given === false ? null : given), section({
  /** Of all files of a node's audit log. Each kind of entry has a fixed share, which it takes only when it needs it. */
  bytesMax: whole(auditBytes.least, auditBytes.most).default(auditBytes.usual),
  writes: z.array(prefix, must('a list of key prefixes'))
    .max(auditPrefixesMax, `must have at most ${auditPrefixesMax} prefixes`).default([]),
}).nullable());

/** The port is that of `url` if none is given. */
const listenAddress = z.string(must('an address to listen on')).superRefine((text, context) => {
  try {
    parseListenAddress(text, 1);
  } catch (error) {
    context.addIssue({ code: 'custom', message: (error as Error).message });
  }
});

const node = section({
  id: name('a node id'),
  url: address,
  /** Where it accepts connections, if others dial another address: in a container, or behind a forwarded port. */
  listen: listenAddress.optional(),
  /** Its share of the partitions, relative to the others. */
  weight: z.number(weightRule).min(limits.memberWeightMin, weightRule).max(limits.memberWeightMax, weightRule).default(1),
  /** Replicas of a partition are put in distinct zones while there are enough of them. */
  zone: name('a zone').nullable().default(null),
  /** Replicas are spread over regions first. */
  region: name('a region').nullable().default(null),
  /** Nodes on one machine share no partition. */
  machine: name('a machine').nullable().default(null),
});

const pemFile = z.string(must('the path of a PEM file')).min(1, must('the path of a PEM file'));

/** Relative to the file; `{id}` stands for the node's id. */
const tls = section({ certificate: pemFile, key: pemFile, authority: pemFile, minVersion: oneOf(['TLSv1.2', 'TLSv1.3']).optional() });

/** These messages never repeat what they found, because it may be a key. */
const sourceRule = { error: `must say where the key comes from: ${sourceExamples}` };
const encryption = z.custom<object>((input) => typeof input === 'object', { error: 'must be an object with "key"' }).pipe(section({
  key: z.custom((source) => isKeySource(source), sourceRule),
  /** Earlier master keys, for a node that was down while the key was replaced, and for old recovery points. */
  former: z.custom((sources) => [sources].flat().every((source) => isKeySource(source)), sourceRule).optional(),
}));

const file = section({
  /** Lets an editor find a schema of this file; without effect. */
  $schema: z.string().optional(),
  /** A node refuses to talk to nodes and clients of another cluster. */
  cluster: name('the name of the cluster'),
  /** Each node keeps its files in the directory of its id below this one; relative to the file. */
  dataDirectory: z.string(must('a path')).min(1, must('a path')).default('data'),
  /** Fixed when the cluster is made. With 1,024 the load of three to some tens of nodes is even within about a tenth. */
  partitions: whole(1, limits.partitionsMax)
    .refine((count) => Number.isInteger(Math.log2(count)), must(`a power of two from 1 to ${limits.partitionsMax}`))
    .default(1_024),
  /** Three survive the loss of one, which is what most people want of replication; five survive two. Three or all nodes by default. */
  replicationFactor: whole(1, limits.membersMax).optional(),
  protocol: oneOf(commitProtocols).default('dtp'),
  nodes: z.array(node, must('a list of nodes')).min(1, 'must name at least one node').max(limits.membersMax, `must name at most ${limits.membersMax} nodes`),
  tls: tls.optional(),
  encryption: encryption.optional(),
  /** Whether clients must say who they are; `optional` is for the time between the other two. The default holds only on loopback. */
  login: oneOf(loginModes).default('none'),
  /** Whether releasing the keys that a joined transaction holds needs the right to write them. By default it does. */
  recoveryNeedsKeyRights: z.boolean(must('true or false')).optional(),
  /** On by default where clients log in. Without logins, no entry could name a user. */
  audit: audit.optional(),
  timing: timing.prefault({}),
  store: store.prefault({}),
  history: history.prefault({}),
  healing: healing.prefault({}),
  upgrade: upgrade.prefault({}),
  log: section({
    /** One line per event that an operator would want. `debug` adds failed attempts to reach other nodes. */
    level: oneOf(logLevels).default('info'),
  }).prefault({}),
});

export type Timing = z.output<typeof timing>;
export type StoreSettings = z.output<typeof store>;
export type HistorySettings = z.output<typeof history>;
export type Healing = z.output<typeof healing>;
export type Upgrade = z.output<typeof upgrade>;

/** Right for any store that anybody has, and the same on all nodes, so nobody need configure them; but few keys never make a second page, nor few callers a full batch. */
export interface Sizes {
  /** Levels of the tree of digests. */
  readonly digestDepth: number;
  /** How large leaves are divided (`SegmentSizes` of the store). */
  readonly segments?: { readonly rowsPerFence: number; readonly largeLeafRows: number; readonly rowsPerStep: number };
  readonly leavesPerQuestion: number;
  /** Rows that are told of in one question; and gone through for one answer, and then taken in: either is a few milliseconds of work. */
  readonly rowsPerQuestion: number;
  readonly rowsPerAnswer: number;
  readonly keysPerQuestion: number;
  /** Of keys that came in blocks and wait for the index. */
  readonly unindexedBytesMax?: number;
  /** Transactions that travel together. */
  readonly partsPerBatch: number;
  /** The ring buffer of transaction traces. */
  readonly trace?: { readonly pagesMax: number; readonly eventsPerPage: number };
}

export interface ClusterConfig {
  /** The first view of a new cluster. */
  readonly view: View;
  /** For simulations: endorses every commit that can be, whatever the vote times. */
  readonly alwaysEndorses?: boolean | undefined;
  /** A later one, that a member has told: it is adopted before the node serves. */
  readonly toldView?: VersionedView;
  /** What the file says, where that is not `view`; null if there is no file. */
  readonly writtenView?: View | null;
  /** Where nodes listen that don't at the address that others dial, by their ids. */
  readonly listen?: ReadonlyMap<string, string>;
  /** As it stands in the file. */
  readonly dataDirectory: string;
  /** The commit protocol of transactions that name none. */
  readonly protocol: CommitProtocolName;
  readonly login: LoginMode;
  /** True if the file has `login`. */
  readonly isLoginStated?: boolean;
  readonly recoveryNeedsKeyRights?: boolean | undefined;
  /** Null or absent for no audit log. */
  readonly audit?: AuditSettings | null | undefined;
  /** Its files are the runtime's business. */
  readonly tls?: { readonly isRequired: boolean };
  readonly timing: Readonly<Timing>;
  readonly store: Readonly<StoreSettings>;
  readonly history: Readonly<HistorySettings>;
  readonly healing: Readonly<Healing>;
  readonly upgrade: Readonly<Upgrade>;
  readonly sizes?: Sizes;
  readonly log: { readonly level: LogLevel };
}

/** Something wrong in the file: where, as `nodes[2].id`, or empty for the file as a whole; and what is allowed there. */
export interface ConfigFault {
  readonly path: string;
  readonly message: string;
}

export type ConfigResult = { readonly config: ClusterConfig } | { readonly faults: readonly ConfigFault[] };

/** A fault before it is told. */
interface Finding {
  readonly at: Path;
  readonly message: string;
  readonly part?: 'name';
}

/** @throws ClusterFileError with a line for each fault. */
export function configOf({ file: name, document }: { readonly file: string; readonly document: Document }): ClusterConfig {
  const result = check(document.content, true);
  if ('config' in result) return result.config;
  const faults = result.findings.map(({ at, message, part }) => ({ at, message, place: document.placeOf(at, part) }));
  faults.sort(({ place: a }, { place: b }) => a.line - b.line || a.column - b.column);
  throw new ClusterFileError(faults.map(({ at, message, place }) => faultLine(name, place, dotted(at), message)).join('\n'));
}

/** Of a node without a file. */
export function defaultSettings(): Omit<ClusterConfig, 'view'> {
  return file.omit({ cluster: true, partitions: true, replicationFactor: true, nodes: true, tls: true, encryption: true }).parse({});
}

/** The same for what the text stands for. */
export function checkConfig(content: unknown): ConfigResult {
  const result = check(content);
  return 'config' in result ? result : { faults: result.findings.map(({ at, message }) => ({ path: dotted(at), message })) };
}

/** `isOfFile`: simulated networks have no TLS to set. */
function check(content: unknown, isOfFile = false): { readonly config: ClusterConfig } | { readonly findings: readonly Finding[] } {
  const parsed = file.safeParse(content);
  if (!parsed.success) return { findings: parsed.error.issues.flatMap(findingsOfIssue) };
  const values = { ...parsed.data, replicationFactor: parsed.data.replicationFactor ?? Math.min(3, parsed.data.nodes.length) };
  const byTls = (content as z.input<typeof file>).nodes.map(({ url }) => isTlsUrl(url));
  const findings = [...findingsBetween(values), ...isOfFile ? findingsOnTls(values, byTls) : []];
  if (findings.length > 0) return { findings };
  const members: Member[] = values.nodes.map(({ id, url, weight, zone, region, machine }) => ({ id, url, weight, zone, ...regionField(region), ...machineField(machine) })).sort((a, b) => (a.id < b.id ? -1 : 1));
  const split = splitMachine(members);
  if (split !== null) return { findings: [{ at: ['nodes'], message: `${split}; give each machine a name of its own` }] };
  const { cluster, partitions, replicationFactor, dataDirectory, protocol, login, timing, store, history, healing, upgrade, log } = values;
  const listen = new Map(values.nodes.flatMap((each) => (each.listen === undefined ? [] : [[each.id, each.listen]])));
  const secured = values.tls && { tls: { isRequired: isTlsRequired(login, byTls.includes(true)) } };
  const view = { epoch: 1, cluster, partitions, replicationFactor, members };
  const auditSettings = values.audit === undefined && login !== 'none' ? audit.parse(true) : values.audit;
  const optional = { ...secured, ...(auditSettings && { audit: auditSettings }) };
  const rights = values.recoveryNeedsKeyRights === false && { recoveryNeedsKeyRights: false };
  const stated = (content as z.input<typeof file>).login !== undefined && { isLoginStated: true };
  return { config: { ...optional, ...rights, ...stated, listen, view, dataDirectory, protocol, login, timing, store, history, healing, upgrade, log } };
}

/** What must hold between values that are each well formed: pairs of (is it wrong, where, what is allowed). */
function findingsBetween({ nodes, replicationFactor, timing, store }: z.output<typeof file> & { replicationFactor: number }): Finding[] {
  const rules: [wrong: boolean, path: string, message: string][] = [
    [replicationFactor > nodes.length, 'replicationFactor', `must be at most the number of nodes, ${nodes.length}; it is ${replicationFactor}`],
    // A peer is not silent because one or two of its heartbeats are late.
    [timing.recoveryDelayMs < 3 * timing.heartbeatIntervalMs, 'timing.recoveryDelayMs', `must be at least 3 heartbeatIntervalMs, ${3 * timing.heartbeatIntervalMs}; it is ${timing.recoveryDelayMs}`],
    [timing.orphanRecoveryDelayMs > timing.recoveryDelayMs, 'timing.orphanRecoveryDelayMs', `must be at most recoveryDelayMs, ${timing.recoveryDelayMs}; it is ${timing.orphanRecoveryDelayMs}`],
    [timing.tickIntervalMs > timing.heartbeatIntervalMs, 'timing.tickIntervalMs', `must be at most heartbeatIntervalMs, ${timing.heartbeatIntervalMs}, or heartbeats come late; it is ${timing.tickIntervalMs}`],
    // Else no transaction without the votes of all could ever take the slow path in time.
    [timing.fastCommitWaitMs >= timing.prepareTimeoutMs, 'timing.fastCommitWaitMs', `must be less than prepareTimeoutMs, ${timing.prepareTimeoutMs}; it is ${timing.fastCommitWaitMs}`],
    [timing.outcomeRetentionMs <= 2 * limits.deadlineMsMax, 'timing.outcomeRetentionMs', `must be more than ${2 * limits.deadlineMsMax}, twice the longest deadline of a client; it is ${timing.outcomeRetentionMs}`],
    // A checkpoint leaves the segment that is written, and a copy of what is undecided.
    [store.journalBytesMax < 4 * store.journalSegmentBytes, 'store.journalBytesMax', `must be at least 4 journalSegmentBytes, ${4 * store.journalSegmentBytes}; it is ${store.journalBytesMax}`],
    [store.journalBlockBytesMax > store.journalSegmentBytes, 'store.journalBlockBytesMax', `must be at most journalSegmentBytes, ${store.journalSegmentBytes}; it is ${store.journalBlockBytesMax}`],
  ];
  const findings = rules.filter(([wrong]) => wrong).map(([, path, message]) => ({ at: path.split('.'), message }));
  return [
    ...findings,
    ...duplicates(nodes, 'id', (node) => node.id.toLowerCase()),
    ...duplicates(nodes, 'url', (node) => listener(node.url)),
  ];
}

/** `byTls`: of each node, whether its address was written with wss://. */
function findingsOnTls({ nodes, login, tls: files }: z.output<typeof file>, byTls: readonly boolean[]): Finding[] {
  const odd = byTls.indexOf(files === undefined || byTls[0] === false);
  if (odd >= 0) {
    const message = files === undefined ? 'wss:// needs "tls", whose files dtp certs creates' : 'must begin as nodes[0].url does';
    return [{ at: ['nodes', odd, 'url'], message }];
  }
  if (files !== undefined || login !== 'required' || nodes.length === 1) return [];
  return [{ at: ['login'], message: '"required" needs "tls": nodes authenticate each other with certificates, which dtp certs creates' }];
}

export interface NodeAddress {
  readonly id: string;
  readonly url: string;
}

/** Ids that differ in case alone count as equal: some file systems can't hold both directories. */
function duplicates(nodes: readonly NodeAddress[], field: keyof NodeAddress, identity: (node: NodeAddress) => string): Finding[] {
  const first = new Map<string, number>();
  const findings: Finding[] = [];
  nodes.forEach((node, index) => {
    const earlier = first.get(identity(node));
    if (earlier === undefined) first.set(identity(node), index);
    else findings.push({ at: ['nodes', index, field], message: `"${node[field]}" is already used by nodes[${earlier}]` });
  });
  return findings;
}

/** Two addresses with the same listener can't be had by two nodes. */
function listener(url: string): string {
  return url.replace(/\/\/(localhost|\[::1\]):/, '//127.0.0.1:');
}

function findingsOfIssue(issue: z.core.$ZodIssue): Finding[] {
  const at = issue.path as Path;
  if (issue.code !== 'unrecognized_keys') return [{ at, message: issue.message }];
  return issue.keys.map((key) => ({ at: [...at, key], message: `unknown key; ${nearest(key, issue.message.split(', '))}`, part: 'name' }));
}

/** The name that was probably meant; without a likely one, all of them. */
function nearest(name: string, known: readonly string[]): string {
  const match = closestMatch(name.toLowerCase(), known.map((each) => each.toLowerCase()), { maxDistance: Math.ceil(name.length / 3) });
  const meant = known.find((each) => each.toLowerCase() === match);
  return meant === undefined ? `known keys are ${known.join(', ')}` : `is ${meant} meant?`;
}
