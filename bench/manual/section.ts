/** A section is one run of a benchmark command. A table of the manual shows the results of one or more sections. */
import { median } from '../report/spread.ts';
import { markdownRow } from '../report/table.ts';
import type { WarmUpRecord } from '../runner/warm-up.ts';
import type { Machine } from '../usage.ts';

export interface Section {
  readonly name: string;
  readonly command: string;
  /** Options that override those of the command in a trial. */
  readonly trial: string;
  /** The expected duration on two idle cores. */
  readonly seconds: number;
}

export interface Result {
  readonly command: string;
  readonly version: string;
  readonly commit: string;
  readonly report: {
    readonly machine: Machine;
    readonly warmUps: readonly WarmUpRecord[];
    readonly faults: readonly string[];
  };
}

/** The functions get the reports of those sections that have a result. */
export interface Table<Report = never> {
  /** The name of its markers in the pages, and of its plot. */
  readonly name: string;
  readonly isSimulated?: true;
  readonly sections: readonly Section[];
  readonly text: (reports: readonly [Report, ...Report[]]) => string;
  readonly plot?: (reports: readonly [Report, ...Report[]]) => string;
}

export const distinct = <T>(values: readonly T[]): T[] => [...new Set(values)];

export function figure(value: number): string {
  // JSON stores NaN and Infinity as null.
  if (!Number.isFinite(value)) throw new Error('the report lacks a figure');
  if (value < 10) return Number.isInteger(value) ? String(value) : value.toFixed(2);
  return value.toLocaleString('en-US', { maximumSignificantDigits: 3 });
}

/** Formats the median, minimum and maximum. */
export function spread(values: readonly number[]): string {
  const sorted = values.toSorted((a, b) => a - b).map(figure);
  const middle = figure(median(values));
  return sorted[0] === sorted.at(-1) ? middle : `${middle} (${sorted[0]} to ${sorted.at(-1)})`;
}

export const spreadIn = <F extends string>(turns: readonly Readonly<Record<NoInfer<F>, number>>[], field: F): string =>
  spread(turns.map((turn) => turn[field]));

export function markdownTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) throw new Error('the report has no rows');
  const rules = head.map((_, column) =>
    rows.every((row) => column > 0 && /^[\d–]/.test(row[column]!)) ? '--:' : '---',
  );
  return [markdownRow(head), `|${rules.join('|')}|`, ...rows.map(markdownRow)].join('\n');
}
