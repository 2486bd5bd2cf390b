/** Writes metrics in the Prometheus text format, version 0.0.4. */
import { latencyBoundsMs } from '../../client/wire/messages/samples.ts';
import type { Histogram } from '../counters/histogram.ts';

export const expositionType = 'text/plain; version=0.0.4; charset=utf-8';

type Labels = Readonly<Record<string, string | number>>;
/** One number, or a number for each set of labels. A family with an undefined value is omitted. */
type Values = number | undefined | readonly (readonly [Labels, number])[];

export interface Family {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly series: readonly (readonly [suffix: string, Labels, number])[];
}

const family =
  (type: Family['type']) =>
  (name: string, help: string, values: Values): Family => {
    const all = typeof values === 'number' ? [[{}, values] as const] : (values ?? []);
    return { name, type, help, series: all.map(([labels, value]) => ['', labels, value]) };
  };

export const counter = family('counter');
export const gauge = family('gauge');

/** One series per entry, with its name as the value of `label`. */
export function by(label: string, values: Readonly<Record<string, number>>): Values {
  return Object.entries(values).map(([name, value]) => [{ [label]: name }, value]);
}

export function histogram(name: string, help: string, { counts, sumMs, count }: Histogram): Family {
  let cumulative = 0;
  const buckets = Array.from(counts, (each, bucket) => {
    const boundMs = latencyBoundsMs[bucket];
    return ['_bucket', { le: boundMs === undefined ? '+Inf' : boundMs / 1_000 }, (cumulative += each)] as const;
  });
  return { name, type: 'histogram', help, series: [...buckets, ['_sum', {}, sumMs / 1_000], ['_count', {}, count]] };
}

/** `common` labels every series. The text has no final line break. */
export function exposition(families: readonly Family[], common: Labels): string {
  return families
    .filter(({ series }) => series.length > 0)
    .flatMap(({ name, type, help, series }) => [
      `# HELP ${name} ${help}`,
      `# TYPE ${name} ${type}`,
      ...series.map(([suffix, labels, value]) => `${name}${suffix}{${labelText({ ...common, ...labels })}} ${value}`),
    ])
    .join('\n');
}

function labelText(labels: Labels): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${String(value).replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`)
    .join(',');
}
