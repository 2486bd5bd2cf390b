/** The audit log for people. Every text in an entry may come from an attacker, so none is printed as it is. */
import type { AuditedNode, AuditEntry, AuditVerification, FormerAuditLog } from '../../index.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { machineReadable, type Terminal } from './terminal.ts';

const colors = { refused: 'red', failed: 'yellow', unknown: 'yellow', requested: 'dim', done: 'green' } as const;

/** Anything but a plain word is quoted, so that it cannot pass for further fields. */
function word(value: unknown): string {
  const isPlain = typeof value === 'string' && /^[\p{L}\p{N}][\p{L}\p{M}\p{N}.:_@+-]*$|^::[\da-f:]*$/u.test(value);
  return isPlain ? value : escapeControls(machineReadable(value));
}

export function entryInWords(entry: AuditEntry, { paint }: Pick<Terminal, 'paint'>): string {
  const { time, node, chain, number, user, address, action, outcome, details } = entry;
  return [
    paint('dim', time.toISOString()),
    paint('dim', `${node} ${chain} ${number}`.padEnd(16)),
    (user === undefined ? '-' : word(user)).padEnd(13),
    (address === undefined ? '-' : word(address)).padEnd(12),
    `${word(action)} ${Object.hasOwn(colors, outcome) ? paint(colors[outcome], outcome) : word(outcome)}`,
    Object.entries(details)
      .map(([name, value]) => `${word(name)}=${word(value)}`)
      .join(' '),
  ]
    .join('  ')
    .trimEnd();
}

const entriesInWords = (count: number): string => `${count.toLocaleString('en')} ${count === 1 ? 'entry' : 'entries'}`;

function nodeInWords({ id, reachable, reason, entries, unconfirmed, confirmedBy }: AuditedNode): string {
  if (!reachable) return `${id}: not checked. ${reason}`;
  const remark = reason === undefined ? '' : ` (${reason.replace(/\.$/, '')})`;
  if (entries === 0) return `${id}: no entries${remark}`;
  const extent = unconfirmed === 0 ? 'all' : `all but the last ${unconfirmed.toLocaleString('en')}`;
  const confirmation = confirmedBy.length === 0 ? 'not confirmed' : `${extent} confirmed by ${confirmedBy.join(', ')}`;
  return `${id}: ${entriesInWords(entries)}, ${confirmation}${remark}`;
}

function formerInWords({ node, cause, entries }: FormerAuditLog): string {
  const where = cause === 'node-removed' ? 'is no longer a member; its' : 'has another disk; its former';
  return `${node} ${where} log of at least ${entriesInWords(entries)} is not in the cluster.`;
}

export function verificationInWords({ intact, complete, problems, nodes, former }: AuditVerification): string[] {
  if (!intact) {
    const unread = nodes.filter(({ reachable }) => !reachable).map(nodeInWords);
    const lines = [...problems.map(({ message }) => message), ...unread, ...former.map(formerInWords)];
    return [...lines, 'The audit log is NOT intact.'].map(escapeControls);
  }
  const lines = [...nodes.map(nodeInWords), ...former.map(formerInWords)];
  if (nodes.some(({ entries, confirmedBy }) => entries > 0 && confirmedBy.length === 0))
    lines.push(
      'A log that is not confirmed could have been shortened or recomputed. Compare it with saved heads: --heads.',
    );
  lines.push(complete ? 'The audit log is intact.' : 'The logs that could be read are intact.');
  return lines.map(escapeControls);
}
