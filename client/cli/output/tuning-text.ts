/** Describes the values that nodes adapt by themselves, for `dtp status --tuning` and the dashboard. */
import type { NodeReport } from '../../diagnosis/node-report.ts';
import type { NodeStatus } from '../../index.ts';
import type { TunedValue } from '../../wire/messages/tuning.ts';
import { size, table, wrap, type Look } from './terminal.ts';

type Format = (value: number) => string;

interface Description {
  readonly title: string;
  readonly meaning: string;
  readonly learnedFrom: string;
  readonly value: Format;
  readonly observed: Format;
}

const ms: Format = (value) => `${value < 9.95 ? Number(value.toFixed(1)) : Math.round(value)} ms`;

export const tuningDescriptions: Record<TunedValue['name'], Description> = {
  'failure-detection': {
    title: 'Failure detection',
    meaning: 'The silence after which another node counts as down.',
    learnedFrom: 'the mean and deviation of the intervals between its heartbeats',
    value: ms,
    observed: (value) => `mean interval ${ms(value)}`,
  },
  'vote-wait': {
    title: 'Vote wait',
    meaning: 'How long a coordinator with a majority waits for the remaining votes, which save a round trip.',
    learnedFrom: 'the time that a majority takes to vote',
    value: ms,
    observed: (value) => `majority in ${ms(value)}`,
  },
  'batch-size': {
    title: 'Batch size',
    meaning: 'The maximum number of transactions that are committed as one.',
    learnedFrom: 'aborted batches, which reduce it',
    value: String,
    observed: (value) => `${value} aborted`,
  },
  'round-wait': {
    title: 'Round wait',
    meaning: 'How long new transactions wait for the current message round.',
    learnedFrom: 'the latency of recent rounds',
    value: ms,
    observed: (value) => `rounds take ${ms(value)}`,
  },
  'send-window': {
    title: 'Send window',
    meaning: 'The size of the commits that may be in flight. Further ones wait for admission.',
    learnedFrom: 'the latency of commits',
    value: (value) => size(Math.round(value)),
    observed: (value) => `commits take ${ms(value)}`,
  },
  'repair-rate': {
    title: 'Repair pacing',
    meaning:
      'The maximum rate of repairs and moves. A busy node also pauses them in proportion to the time that they take.',
    learnedFrom: 'whether the node has voted in the last 100 ms, and whether the work is urgent',
    value: (value) => `${size(Math.round(value))}/s`,
    observed: (value) => (value === 0 ? 'idle' : 'busy'),
  },
};

export interface TuningRow {
  readonly title: string;
  readonly meaning: string;
  readonly learnedFrom: string;
  readonly nodes: readonly { node: string; value: string; bounds: string; observed: string }[];
}

/** Omits values that no node reports. */
export function tuningRows(nodes: readonly NodeStatus[]): TuningRow[] {
  return Object.entries(tuningDescriptions).flatMap(([name, { title, meaning, learnedFrom, ...format }]) => {
    const values = nodes.flatMap(({ id, tuning = [] }) =>
      tuning
        .filter((each) => each.name === name)
        .map(({ value, min, max, observed }) => ({
          node: id,
          value: format.value(value),
          bounds: max === null ? `at least ${format.value(min)}` : `${format.value(min)} to ${format.value(max)}`,
          observed: observed === null ? '' : format.observed(observed),
        })),
    );
    return values.length === 0 ? [] : [{ title, meaning, learnedFrom, nodes: values }];
  });
}

function describeVerdicts(nodes: readonly NodeReport[], look: Look): string[] {
  const rows = nodes.flatMap(({ id: node, peers = [] }) =>
    peers.flatMap(({ id, verdict }) => (verdict?.reason ? [[node, id, verdict.state, verdict.reason]] : [])),
  );
  if (rows.length === 0) return [];
  return [look.paint('bold', 'Peers that are not prompt'), ...table(['node', 'peer', 'verdict', 'reason'], rows, look)];
}

export function describeTuning(nodes: readonly NodeStatus[], look: Look): string[] {
  const sections = tuningRows(nodes).map(({ title, meaning, learnedFrom, nodes: values }) => [
    look.paint('bold', title),
    wrap(`${meaning} Learned from ${learnedFrom}.`, look.columns),
    ...table(
      ['node', 'value', 'bounds', 'observed'],
      values.map(({ node, value, bounds, observed }) => [node, value, bounds, observed]),
      look,
    ),
  ]);
  const missing = nodes
    .filter(({ tuning }) => tuning === undefined)
    .map(({ id, reachable, reason }) =>
      reachable ? `${id} runs a release before 0.3.0, which reports no tuning` : `${id} does not answer: ${reason}`,
    )
    .map((line) => look.paint('yellow', wrap(line, look.columns)));
  return [...sections, describeVerdicts(nodes, look), missing]
    .flatMap((lines) => (lines.length === 0 ? [] : ['', ...lines]))
    .slice(1);
}
