/** What `dtp status` shows of what the nodes tell: tables for all of them, and a line for whatever an operator should know of. */
import { upgradeIn } from '../../index.ts';
import type { NodeRelease, NodeStatus } from '../../index.ts';
import { describeLogins } from './access-text.ts';
import { remarkOnAuditLog } from './audit-text.ts';
import { describeChange, describeDifferences } from './change-text.ts';
import { formatDate } from '../data/dates.ts';
import { duration } from './duration.ts';
import { describeEncryption, remarkOnEncryption } from './encryption-text.ts';
import { describePorts } from './port-text.ts';
import { describeHistory, remarkOnHistory } from './history-text.ts';
import { table, widthOf, wrap, type Look } from './terminal.ts';
import { describeUpgrade } from './upgrade-text.ts';

export const columnsHelp = `
Columns:
  state                up; healing: it is resyncing partitions, and neither votes nor serves reads for them until then;
                       disk: its table can't be written, and it continues while its memory and journal have room;
                       no votes: its disk can't be written; leaving: it is being drained; down
  life                 its incarnation number, which increases with each start and jumps after a disk loss or restore
  primary, replica     partitions for which it is the first replica, or another replica
  behind               partitions that differed from another replica at the last comparison
  doubtful             partitions that are out of sync; it does not serve them until it has resynced
  agreed               time since all its partitions last matched all other replicas; it grows while a replica is down
  in flight, in doubt  transactions that it coordinates; those that it can't decide yet, for lack of a majority
  blocked              transactions that wait for unavailable nodes; the first few are listed below the tables
  version, level       its software version, and the highest feature level that it supports (see dtp upgrade)
  locks, records       locked keys; records in its transaction table
  tombstones           markers of deleted keys, kept until all replicas are known to have the deletion`;

interface Column {
  readonly title: string;
  readonly cell: (node: NodeStatus, look: Look) => string | number;
}

const at = (title: string, ...path: string[]): Column => ({ title, cell: (node) => cell(dig(node, path)) });

const idColumn = at('node', 'id');

const nodeColumns: readonly Column[] = [
  idColumn, at('address', 'url'),
  { title: 'state', cell: (node, { paint }) => paint(...stateOf(node)) },
  at('life', 'incarnation'),
  { title: 'uptime', cell: (node) => duration(dig(node, ['uptimeMs'])) },
];

const releaseOf = (node: NodeStatus): NodeRelease => upgradeIn([node]).nodes[0] as NodeRelease;

/** Behind all others where there is one table: scripts may count columns. */
const releaseColumns: readonly Column[] = [
  { title: 'version', cell: (node) => cell(releaseOf(node).version) }, { title: 'level', cell: (node) => cell(releaseOf(node).level) },
];

const partitionColumns: readonly Column[] = [
  at('primary', 'partitions', 'primary'), at('replica', 'partitions', 'replica'), at('behind', 'lag', 'partitionsBehind'),
  { title: 'doubtful', cell: (node) => (dig(node, ['doubtful']) === null ? 0 : cell(dig(node, ['doubtful', 'partitions']))) },
  { title: 'agreed', cell: (node) => ago(dig(node, ['lag', 'lastAgreementMs'])) },
];

const transactionColumns: readonly Column[] = [
  idColumn, at('in flight', 'transactions', 'inFlight'), at('in doubt', 'transactions', 'inDoubt'), at('blocked', 'transactions', 'blocked', 'count'),
  at('locks', 'transactions', 'locks'), at('records', 'transactions', 'records'), at('tombstones', 'tombstones', 'kept'),
];

export function stateOf(node: NodeStatus): ['red' | 'yellow' | 'green', string] {
  if (!node.reachable) return ['red', 'down'];
  if (diskFaultOf(node) !== null) return isRefusing(node) ? ['red', 'no votes'] : ['yellow', 'disk'];
  if (node.membership?.members[node.id] === 'leaving') return ['yellow', 'leaving'];
  return typeof dig(node, ['doubtful', 'partitions']) === 'number' ? ['yellow', 'healing'] : ['green', 'up'];
}

/** Each in its own words, in order of how much they matter. */
const remarks: readonly ((nodes: readonly NodeStatus[]) => string[])[] = [
  (nodes) => nodes.filter(({ reachable }) => !reachable).map(({ id, reason }) => `${id} does not answer: ${reason ?? 'no reason is known'}`),
  (nodes) => nodes.flatMap((node) => (diskFaultOf(node) === null ? [] : [`${node.id} ${isRefusing(node) ? 'does not vote' : 'continues as long as its memory and its journal have room'}: ${diskFaultOf(node)}`])),
  describeLoading,
  describeGaps,
  describeChange,
  describeEpochs,
  (nodes) => nodes.flatMap(describeOutOfSync),
  describeBlocked,
  describePorts,
  remarkOnEncryption,
  describeLogins,
  remarkOnAuditLog,
  (nodes) => describeUpgrade(upgradeIn(nodes)).map((line) => `${line}; see dtp upgrade`),
  describeDifferences,
  remarkOnHistory,
];

export function describeStatus(nodes: readonly NodeStatus[], look: Look): string[] {
  const answering = nodes.filter(({ reachable }) => reachable);
  const rows = (columns: readonly Column[], of: readonly NodeStatus[], width = look.columns): string[] =>
    table(columns.map(({ title }) => title), of.map((node) => columns.map(({ cell }) => cell(node, look))), { ...look, columns: width });
  const whole = rows([...nodeColumns, ...partitionColumns, ...releaseColumns], nodes, undefined);
  const fits = look.columns === undefined || widthOf(whole) <= look.columns;
  const lines = fits ? whole : rows([...nodeColumns, ...releaseColumns], nodes);
  if (answering.length > 0 && !fits) lines.push('', ...rows([idColumn, ...partitionColumns], answering));
  if (answering.length > 0) lines.push('', ...rows(transactionColumns, answering));
  const facts = [describePlacement, describeHistory, describeEncryption].flatMap((describe) => describe(answering));
  lines.push(...facts.flatMap((line) => ['', wrap(line, look.columns)]));
  const said = remarks.flatMap((remark) => remark(nodes));
  return said.length === 0 ? lines : [...lines, '', ...said.map((line) => look.paint('yellow', wrap(line, look.columns)))];
}

const placements = { ring: 'on the ring', chain: 'chained, as many replica groups as nodes', proposed: 'not settled yet' } as const;

/** Nothing where every node keeps everything. Nodes of the first release tell none, and follow the ring. */
function describePlacement(nodes: readonly NodeStatus[]): string[] {
  const count = (node: NodeStatus, what: string): number => Number(dig(node, ['partitions', what]));
  if (!nodes.some((node) => count(node, 'primary') + count(node, 'replica') < count(node, 'total'))) return [];
  const kindOf = (node: NodeStatus): unknown =>
    (dig(node, ['placement', 'proposed']) === true ? 'proposed' : dig(node, ['placement', 'kind']) ?? 'ring');
  return Object.entries(placements).flatMap(([kind, words]) => {
    const ids = nodes.filter((node) => kindOf(node) === kind).map(({ id }) => id);
    return ids.length === 0 ? [] : [`Placement${ids.length === nodes.length ? '' : ` at ${ids.join(', ')}`}: ${words}`];
  });
}

/** Why a node's disk takes no writes; null if it does, or nothing is known. */
export function diskFaultOf(node: NodeStatus): string | null {
  const state = dig(node, ['disk', 'state']);
  if (state === undefined || state === 'sound') return null;
  const forMs = duration(dig(node, ['disk', 'forMs']));
  return `its ${cell(dig(node, ['disk', 'part']))} can’t be written${forMs === '' ? '' : ` for ${forMs}`}: ${cell(dig(node, ['disk', 'problem']))}`;
}

/** Does it turn new work away? With a table alone that fails it has room for some more. */
export function isRefusing(node: NodeStatus): boolean {
  return dig(node, ['disk', 'refusal']) !== null;
}

export function describeLoading(nodes: readonly NodeStatus[]): string[] {
  const node = nodes.find((each) => dig(each, ['loading', 'phase']) !== undefined);
  if (node === undefined) return [];
  const backup = dig(node, ['loading', 'backup']);
  const what = typeof backup === 'string' ? `the restore of the backup of ${backup}` : 'a restore or a bulk import';
  return [`The cluster is closed to clients until ${what} has finished. If that command was interrupted, run it again`];
}

/** All members of a cluster have one view, but for a moment. */
function describeEpochs(nodes: readonly NodeStatus[]): string[] {
  const epochs = new Map<unknown, string[]>();
  for (const node of nodes) {
    const epoch = dig(node, ['epoch']);
    if (epoch !== undefined) epochs.set(epoch, [...(epochs.get(epoch) ?? []), node.id]);
  }
  return epochs.size < 2 ? [] : [`The nodes have different views: ${[...epochs].map(([epoch, ids]) => `${ids.join(', ')} at epoch ${String(epoch)}`).join('; ')}`];
}

/** A node that may have forgotten something, and what it does not speak for until others have told it again. */
export function describeOutOfSync(node: NodeStatus): string[] {
  const partitions = dig(node, ['doubtful', 'partitions']);
  if (typeof partitions !== 'number') return [];
  const since = dig(node, ['doubtful', 'since']);
  const sinceText = typeof since === 'number' ? ` since ${formatDate(new Date(since), { milliseconds: false })}` : '';
  return [`${node.id} is out of sync (doubtful) in ${partitions} ${partitions === 1 ? 'partition' : 'partitions'}${sinceText}: ${String(dig(node, ['doubtful', 'why']))}. It neither votes nor serves reads there until it has resynced from the other replicas`];
}

const blockedShownMax = 5;

/** Each blocked transaction once, however many nodes wait for it: those that wait longest, and how many more there are at least, as no node tells of all. */
export function describeBlocked(nodes: readonly NodeStatus[]): string[] {
  const lines = new Map<string, string>();
  for (const node of nodes) {
    const first = dig(node, ['transactions', 'blocked', 'first']);
    for (const blocked of Array.isArray(first) ? first : []) {
      const { transaction, protocol, waitsFor, sinceMs, keys } = blocked as Record<string, unknown>;
      const away = Array.isArray(waitsFor) ? waitsFor.join(', ') : '';
      const coordinator = String(transaction).slice(0, String(transaction).indexOf(':'));
      const wayOut = away === coordinator ? `; if ${away} never comes back: dtp resolve ${String(transaction)} --commit or --abort` : '';
      if (!lines.has(String(transaction))) lines.set(String(transaction), `${String(transaction)} (${String(protocol)}) is blocked and locks ${String(keys)} keys of ${node.id}: it has been waiting for ${away} for ${duration(sinceMs)}${wayOut}`);
    }
  }
  const shown = [...lines.values()].slice(0, blockedShownMax);
  const counts = nodes.map((node) => Number(dig(node, ['transactions', 'blocked', 'count']) ?? 0));
  const unseen = Math.max(lines.size, ...counts) - shown.length;
  return unseen > 0 ? [...shown, `${unseen} or more others are blocked too`] : shown;
}

const namedMax = 5;

/** Who is not connected to whom: a line for each node that others miss. */
export function describeGaps(nodes: readonly NodeStatus[]): string[] {
  const missing = new Map<string, string[]>();
  for (const node of nodes) for (const peer of downPeers(node)) missing.set(peer, [...(missing.get(peer) ?? []), node.id]);
  return [...missing].map(([peer, ids]) => {
    const more = ids.length > namedMax ? ` and ${ids.length - namedMax} more` : '';
    return `${ids.slice(0, namedMax).join(', ')}${more} ${ids.length === 1 ? 'has' : 'have'} no connection to ${peer}`;
  });
}

/** Peers that a node is not connected to. */
function downPeers(node: NodeStatus): string[] {
  const peers = dig(node, ['peers']);
  if (!Array.isArray(peers)) return [];
  return peers.filter((peer) => dig(peer, ['up']) === false).map((peer) => String(dig(peer, ['id'])));
}

/** Nodes of another version may tell other things: what is not there is left empty. */
function dig(value: unknown, path: readonly string[]): unknown {
  return path.reduce((inner, name) => (typeof inner === 'object' && inner !== null ? (inner as Record<string, unknown>)[name] : undefined), value);
}

function cell(value: unknown): string | number {
  return typeof value === 'number' ? value : value === undefined || value === null ? '' : String(value);
}

function ago(ms: unknown): string {
  const text = duration(ms);
  return text === '' ? '' : `${text} ago`;
}
