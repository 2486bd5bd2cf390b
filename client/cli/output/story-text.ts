/** A transaction's story as people read it: who did what, when, with whom, in sections as a commit has them. */
import type { Trace, TraceEvent, TransactionSummary } from '../../index.ts';
import { clockNoiseMs } from '../../admin/trace-order.ts';
import { formatDate } from '../../text/dates.ts';
import { describeKey } from './key-meaning.ts';
import { table } from './terminal.ts';
import type { Look } from './terminal.ts';

export interface Step {
  /** Since the first event. */
  readonly atMs: number;
  readonly section: string;
  readonly node: string;
  peers: string;
  readonly what: string;
}

/** One step for each event. A message that a node sends to several others at once is one step. */
export function stepsOf({ events, atMs = 0 }: Trace): Step[] {
  const steps: Step[] = [];
  for (const [index, event] of events.entries()) {
    const [last, before] = [steps.at(-1), events[index - 1]];
    if (last !== undefined && before !== undefined && isMore(before, event)) last.peers += `, ${event.peer}`;
    else steps.push({ atMs: event.atMs - atMs, section: sectionOf(event), node: event.node, peers: peerOf(event), what: wordsFor(event) });
  }
  return steps;
}

export function describeStory(story: Trace, { paint }: Look): string[] {
  const lines = stepsOf(story).map((step) => ({ ...step, time: step.atMs.toFixed(2) }));
  const width = (column: 'time' | 'node' | 'peers'): number => Math.max(0, ...lines.map((line) => line[column].length));
  const [timeWidth, nodeWidth, peersWidth] = [width('time'), width('node'), width('peers')];
  const begun = new Set<string>();
  const text = lines.flatMap(({ section, time, node, peers, what }) => {
    const line = `  ${time.padStart(timeWidth)}  ${node.padEnd(nodeWidth)}  ${peers.padEnd(peersWidth)}  ${what}`;
    if (begun.has(section)) return [line];
    begun.add(section);
    return ['', paint('bold', section), line];
  });
  return [...headOf(story), ...text, ...notesOn(story).map((note) => paint('yellow', note))];
}

export function describeSummaries(summaries: readonly TransactionSummary[], { paint }: Look): string[] {
  const rows = summaries.map(({ transaction, atMs, protocol, outcome, tookMs, reason, key }) => [
    transaction, atMs === undefined ? '' : formatDate(new Date(atMs)), protocol ?? '', outcome, tookMs === undefined ? '' : `${tookMs.toFixed(1)} ms`,
    `${reason ?? ''}${key === undefined ? '' : ` at ${describeKey(key)}`}`,
  ]);
  return table(['transaction', 'when', 'protocol', 'outcome', 'took', 'why'], rows, { paint });
}

export function headOf({ transaction, protocol, outcome, version, reason, key, atMs, tookMs }: Trace): string[] {
  const how = outcome === 'committed' ? (version === 0 ? ', read-only' : version === undefined ? '' : ` at ${version}`) : reason === undefined ? '' : `, ${reason}${key === undefined ? '' : ` at ${describeKey(key)}`}`;
  return [
    `${transaction}${protocol === undefined ? '' : ` (${protocol})`} is ${outcome}${how}`,
    `It began at ${formatDate(new Date(atMs ?? 0))}${tookMs === undefined ? '' : ` and kept its client waiting for ${tookMs.toFixed(2)} ms`}. Times below are in ms from then.`,
  ];
}

export function notesOn({ nodes }: Trace): string[] {
  const silent = nodes.filter((node) => node.silent !== undefined).map(({ node, silent }) => `${node} does not answer (${silent}): its events are missing.`);
  const apart = nodes.filter(({ clockAheadMs }) => Math.abs(clockAheadMs) >= clockNoiseMs).map(({ node, clockAheadMs }) => (
    `The clock of ${node} is ${Math.abs(clockAheadMs).toFixed(2)} ms ${clockAheadMs > 0 ? 'ahead' : 'behind'}, judging by the messages; its times have been corrected.`));
  return silent.length + apart.length === 0 ? [] : ['', ...silent, ...apart];
}

/** The same message to one more node. */
function isMore(before: TraceEvent, event: TraceEvent): boolean {
  return event.what === before.what && (event.what === 'sent' || event.what === 'unsent') && event.node === before.node && sectionOf(event) === sectionOf(before) && wordsFor(event) === wordsFor(before);
}

function sectionOf({ what, message, round, node, batch }: TraceEvent): string {
  if (batch !== undefined) return what === 'batched' && batch.startsWith(`${node}:`) ? 'Request' : 'Recovery';
  if (what === 'requested' || what === 'queued' || what === 'confirming' || what === 'led') return 'Request';
  if (what === 'recovering' || what === 'blocked' || what === 'settled') return 'Recovery';
  if (what === 'lost' || message === 'prepare' || message === 'vote') return 'Votes';
  if (round !== undefined) return round === 0 ? 'Proposal' : `Recovery, round ${round}`;
  return 'Outcome';
}

const arrows: { readonly [what in TraceEvent['what']]?: string } = { sent: '→', unsent: '↛', received: '←' };

function peerOf({ what, peer }: TraceEvent): string {
  const arrow = arrows[what];
  return arrow === undefined || peer === undefined ? '' : `${arrow} ${peer}`;
}

function wordsFor(event: TraceEvent): string {
  return others[event.what]?.(event) ?? (event.what === 'forced' ? `forced write: ${aboutMessage(event)}` : event.what === 'unsent' ? `${aboutMessage(event)}: not sent, no connection` : aboutMessage(event));
}

const others: { readonly [what in TraceEvent['what']]?: (event: TraceEvent) => string } = {
  requested: ({ protocol }) => `a client asks to commit${protocol === undefined ? '' : `, under ${protocol}`}`,
  queued: ({ key, holder }) => `waits for key ${keyOf(key)}, ${holder === undefined ? 'behind other transactions' : `which ${holder} holds`}`,
  led: ({ peer }) => `redirects the client to ${peer}, which coordinates the other transactions on these keys`,
  batched: ({ batch }) => `is committed in batch ${batch}; see the trace of that transaction`,
  confirming: () => 'asks a majority whether what was read is current',
  lost: ({ peer }) => `loses its connection to ${peer}, which can’t vote any more`,
  decided: ({ decision, version, fast }) => `decides to ${decision}${at(version)}, ${fast === true ? 'on the votes alone' : 'as proposed'}`,
  handedOver: () => 'can’t decide it any more, and leaves it to recovery',
  answered: ({ answer, reason, key, version }) => `answers the client: ${answer}${version === 0 ? '' : at(version)}${reason === undefined ? '' : `, ${reason}`}${key === undefined ? '' : `, key ${keyOf(key)}`}`,
  applied: ({ decision }) => (decision === 'commit' ? 'applies the writes, releases the locks' : 'drops the writes, releases the locks'),
  recovering: ({ reason }) => `begins to recover it: ${reason}`,
  blocked: ({ peer }) => `is blocked: waits for ${peer}`,
  settled: ({ decision, version, wished }) => `an operator decides: ${decision}${at(version)}${wished === decision ? '' : `, which was already accepted, instead of ${wished}`}`,
  recovered: ({ decision, version, rounds }) => `has recovered it: ${decision}${at(version)}, after ${rounds} ${rounds === 1 ? 'round' : 'rounds'}`,
};

function aboutMessage({ what, message, vote, timestamp, version, key, holder, round, decision, voted, promised, batch }: TraceEvent): string {
  switch (message) {
    case 'prepare':
      return `prepare${at(timestamp)}`;
    case 'vote':
      if (vote === 'ok') return `vote OK${at(timestamp)}`;
      if (vote === 'stale') return `vote NO: stale, key ${keyOf(key)} has version ${version}`;
      if (vote === 'conflict') return `vote NO: conflict, key ${keyOf(key)} is held by ${holder}`;
      if (vote === 'unsure') return 'vote NO: it is out of sync';
      if (vote === 'unable') return 'vote NO: its disk can’t be written';
      return vote === 'wrongView' ? 'vote NO: it has a different view' : 'vote NO: superseded by a recovery';
    case 'accept':
      return `accept ${decision}${at(version)}, round ${round}`;
    case 'accepted':
      return `${what === 'forced' ? 'acceptance' : 'accepted'}, round ${round}`;
    case 'recover':
      return `recover, round ${round}`;
    case 'promise':
      return `promise for round ${round}: ${voted === true ? 'had voted OK' : 'had not voted OK'}, had accepted ${decision === undefined ? 'nothing' : `${decision}${at(version)}`}`;
    case 'rejected':
      return `round ${round} rejected: round ${promised?.round} was promised to ${promised?.to}`;
    case 'decide':
      return `decide: ${decision}${at(version)}`;
    case 'decided':
      return what === 'forced' ? 'outcome' : 'outcome on disk';
    case 'finished':
      return `finished long ago: ${decision}`;
    case 'batched':
      return `it is part of ${batch}`;
    default:
      return String(message);
  }
}

const at = (version: number | undefined): string => (version === undefined ? '' : ` at ${version}`);
const keyOf = (key: TraceEvent['key']): string => (key === undefined ? '?' : describeKey(key));
