/** What no known linter looks for: paths of one machine, and dependencies without a reason. */
import type { Source } from './sources.ts';

/** A place in one machine's file system: nothing of it exists elsewhere. Written in pieces, so that this file does not find itself. */
const places = ['home', 'work', 'tmp', 'root', 'Users', 'usr', 'opt', 'mnt', 'srv'].join('|');
const absolutePath = new RegExp(`(^|[\\s'"\`(=])(/(${places})/|[A-Z]:\\\\{1,2}\\w)`);

/** The deployment files name standard places on the machines that they are written for. */
const targetPath = new RegExp(`/(${['opt/dtp', 'usr/(local/)?s?bin/'].join('|')})`, 'g');

export function pathFaults(source: Source): string[] {
  const text = source.path.startsWith('client/cli/deploy/') ? source.text.replace(targetPath, '') : source.text;
  return text.split('\n')
    .flatMap((line, index) => (absolutePath.test(line) ? [`${source.path}:${index + 1}: an absolute path: ${line.trim().slice(0, 80)}`] : []));
}

interface Packages {
  readonly dependencies?: Record<string, string>;
  readonly devDependencies?: Record<string, string>;
}

/** Dependencies without a line and a reason in the table of test/contributing.md. */
export function dependencyFaults(readme: string, { dependencies, devDependencies }: Packages): string[] {
  const rows = readme.split('\n')
    .filter((line) => line.trimStart().startsWith('|'))
    .map((line) => line.split('|').slice(1, -1).map((cell) => cell.trim()));
  const reasons = new Map<string, string>();
  for (const [names = '', ...reason] of rows) {
    // One row may speak for several, as "ws, bufferutil", each as it is, in backquotes or as a link.
    const plain = names.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1').replaceAll('`', '');
    for (const name of plain.split(/,\s*/)) reasons.set(name, reason.join(''));
  }
  return Object.keys({ ...dependencies, ...devDependencies })
    .filter((name) => (reasons.get(name) ?? '') === '')
    .map((name) => `test/contributing.md: no line of reason for the dependency ${name} in a table`);
}
