/** Writes tables between their markers in docs/benchmarks.md and the README. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { distinct, type Result, type Table } from './section.ts';

export type Rendered = Readonly<{ text: string; headline: string | undefined; plot: string | undefined }>;

function captionOf({ isSimulated }: Table, results: readonly Result[]): string {
  const originOf = ({ version, commit, report: { machine } }: Result): string =>
    `Version ${version}, commit ${commit}, ` +
    (isSimulated
      ? 'in virtual time'
      : `on ${machine.processors} cores (${machine.model}) with Node.js ${machine.node}`);
  const origins = distinct(results.map(originOf)).map((origin) => {
    const commands = results.filter((result) => originOf(result) === origin).map(({ command }) => `\`${command}\``);
    return `${origin}: ${commands.join('; ')}.`;
  });
  return `<sub>${origins.join(' ')}</sub>`;
}

export function render(table: Table, results: readonly Result[]): Rendered {
  const reports = results.map(({ report }) => report) as [never];
  const unsteady = results.flatMap(({ report }) => report.warmUps).filter(({ isSteady }) => !isSteady);
  const names = unsteady.map(({ name }) => name).join('; ');
  const warning = names === '' ? '' : `\n\nThese rates were not yet steady when their warm-up ended: ${names}.`;
  return {
    text: `${table.text(reports)}${warning}\n\n${captionOf(table, results)}`,
    headline: table.headline && `${table.headline(reports)}${warning}`,
    plot: table.plot?.(reports),
  };
}

function replaceMarked(file: string, name: string, text: string): void {
  const page = readFileSync(file, 'utf8');
  const [opening, closing] = [`<!-- figures: ${name} -->`, `<!-- end of ${name} -->`];
  const [from, to] = [page.indexOf(opening), page.indexOf(closing)];
  if (from < 0 || to < from) throw new Error(`${file} needs the lines ${opening} and ${closing}`);
  writeFileSync(file, `${page.slice(0, from)}${opening}\n\n${text}\n\n${page.slice(to)}`);
}

export function publish(checkout: string, name: string, { text, headline, plot }: Rendered): void {
  replaceMarked(path.join(checkout, 'docs', 'benchmarks.md'), name, text);
  if (headline !== undefined) replaceMarked(path.join(checkout, 'README.md'), name, headline);
  if (plot !== undefined) writeFileSync(path.join(checkout, 'docs', `${name}.svg`), plot);
}
