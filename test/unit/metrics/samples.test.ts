import { expect, it } from 'vitest';
import { quantileMs, sumOfCounts } from '../../../client/wire/messages/samples.ts';
import { exposition, histogram } from '../../../node/metrics/exposition.ts';
import { Histogram } from '../../../node/counters/histogram.ts';
import { RequestCounters } from '../../../node/counters/requests.ts';
import { Series } from '../../../node/counters/series.ts';
import { seriesOf } from './series.ts';

it('a histogram has inclusive, cumulative buckets in seconds, and label values are escaped', () => {
  const latency = new Histogram();
  for (const ms of [0.1, 1, 1.4, 20_000]) latency.observe(ms);
  const family = histogram('t', 'Time.', latency);
  expect(seriesOf(exposition([family], { cluster: 'c', node: 'n' }))).toMatchObject({
    't_bucket{le="0.0001"}': 1,
    't_bucket{le="0.001"}': 2,
    't_bucket{le="10"}': 3,
    't_bucket{le="+Inf"}': 4,
    t_sum: 20.0025,
    t_count: 4,
  });
  expect(exposition([family], { zone: 'a"b\\c\n' })).toContain(String.raw`t_count{zone="a\"b\\c\n"} 4`);
});

it('quantiles interpolate within the bucket', () => {
  const counts = sumOfCounts([[0, 0, 0, 2], [], [0, 0, 0, 2, 0, 0, 4]]);
  expect([0.25, 0.5, 0.75, 1].map((quantile) => quantileMs(counts, quantile))).toEqual([0.75, 1, 7.5, 10]);
  expect(quantileMs([], 0.5)).toBeNull();
  expect(quantileMs([...Array<number>(16).fill(0), 1], 0.5)).toBe(10_000);
});

it('the series keeps 300 samples of a second, and one long sample after a pause', () => {
  let nowMs = 0;
  const requests = new RequestCounters(() => nowMs);
  const clock = { monotonicMs: () => nowMs, wallMs: () => 1e12 + nowMs };
  const processUsage = () => ({ cpuMs: nowMs / 4, memoryBytes: 7, startedAtMs: 0 });
  const series = new Series({ runtime: { clock, processUsage }, requests, flushLatency: new Histogram() });
  while (nowMs < 400_000) {
    nowMs += 50;
    requests.committed++;
    requests.commitLatency.observe(0.2);
    series.tick();
  }
  expect(series.since()).toHaveLength(300);
  expect(series.since(1e12 + 399_000)).toMatchObject([
    { durationMs: 1_000, commits: 20, commitLatency: [0, 20], readLatency: [], cpuMs: 250, memoryBytes: 7 },
  ]);
  for (const step of [10_000, 50, 50]) {
    nowMs += step;
    series.tick();
  }
  expect(series.since(1e12 + 400_000)).toMatchObject([{ durationMs: 10_000, commits: 0 }]);
});
