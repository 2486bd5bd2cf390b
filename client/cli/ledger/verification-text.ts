/** The report of `dtp ledger verify`. */
import type { LedgerVerification } from '../../index.ts';
import { formatKey } from '../data/keys.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { machineReadable } from '../output/terminal.ts';

const counted = (count: number, one: string, many: string): string => `${count} ${count === 1 ? one : many}`;

export function verificationInWords(verification: LedgerVerification, since: string | undefined): string[] {
  const { intact, problems, problemCount, root, entries, keys, prefixes, redactions, unchecked } = verification;
  const lines = redactions.map(
    ({ key, version, at, by, reason }) =>
      `Redacted at ${at.toISOString()}${by === null ? '' : ` by ${by}`}: version ${version} of ${formatKey(key)}: ${reason}`,
  );
  if (unchecked.length > 0)
    lines.push(`Not compared, because they do not answer: the copies on ${unchecked.join(', ')}.`);
  if (intact) {
    const checked = `${counted(entries, 'entry', 'entries')}, and ${counted(keys, 'present value', 'present values')}`;
    lines.push(
      `The ledger is intact: ${checked} under ${prefixes.map((prefix) => machineReadable(prefix)).join(' ')}.`,
      since === undefined
        ? 'Without --since, a ledger that was rewritten as a whole cannot be detected.'
        : `It continues the root ${since.trim()}`,
      `Its root is now ${root}`,
    );
  } else {
    lines.push(`The ledger is NOT intact: ${counted(problemCount, 'problem', 'problems')}.`);
    lines.push(...problems.map(({ message }) => `- ${message}`));
    if (problemCount > problems.length) lines.push(`- and ${problemCount - problems.length} more`);
  }
  return lines.map(escapeControls);
}
