/** Formats the comparison with a release as a table for the manual. */
import type { LoopResult } from '../load/recorder.ts';
import { spreadOf } from '../report/spread.ts';
import { number } from '../report/table.ts';
import type { Side } from './measure.ts';
import { rows, type RowName } from './rows.ts';

export interface Compared {
  readonly row: RowName;
  readonly present: Side;
  readonly released: Side;
}

const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
const head = ['row', 'callers', 'calls/s', 'ratio', 'p99 ms', 'ratio', 'nodes µs', 'ratio', 'client µs', 'ratio'];

export const tableHead = `${line(head)}\n|---${'|--:'.repeat(head.length - 1)}|`;

export function tableLine({ row, present, released }: Compared): string {
  const byRound = (of: (result: LoopResult) => number): string[] => {
    const [now = [], then = []] = [present, released].map(({ turns }) => turns.map(({ result }) => of(result)));
    const { median, lower, upper } = spreadOf(now.map((value, round) => value / (then[round] as number)));
    return [
      `${number(spreadOf(now).median)} / ${number(spreadOf(then).median)}`,
      `${median.toFixed(2)} [${lower.toFixed(2)}–${upper.toFixed(2)}]`,
    ];
  };
  const inAll = (field: 'nodesUsPerCall' | 'clientUsPerCall'): string[] => [
    `${number(present[field])} / ${number(released[field])}`,
    (present[field] / released[field]).toFixed(2),
  ];
  return line([
    `\`${row}\``,
    String(rows[row].callers),
    ...byRound(({ perSecond }) => perSecond),
    ...byRound(({ p99Ms }) => p99Ms),
    ...inAll('nodesUsPerCall'),
    ...inAll('clientUsPerCall'),
  ]);
}

/** Null unless both rows were measured. */
export function growthLine(all: readonly Compared[]): string | null {
  const [three, seven] = (['transfer', 'seven-nodes'] as const).map((name) => all.find(({ row }) => row === name));
  if (three === undefined || seven === undefined) return null;
  const costOf = ({ nodesUsPerCall, clientUsPerCall }: Side): number => nodesUsPerCall + clientUsPerCall;
  const ratio = (side: 'present' | 'released'): string => (costOf(seven[side]) / costOf(three[side])).toFixed(2);
  return `Processor time of a transfer on seven nodes relative to three, client included: ${ratio('present')} / ${ratio('released')}`;
}
