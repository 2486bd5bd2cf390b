/** `npm run bench` as a person runs it, for as short as it can be. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { Report } from '../../bench/figures/report.ts';
import type { Compared } from '../../bench/release/table.ts';
import { targets } from '../../bench/targets/registry.ts';
import { targetNames } from '../../bench/targets/target.ts';
import { commitProtocols } from '../../client/wire/messages/protocols.ts';
import { runProgram, type Ended } from './program.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-bench-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const bench = (...args: string[]): Promise<Ended> => runProgram('bench/main.js', args);

/** Tests of a database that is not installed are left out by name. */
const installed = targetNames.filter((name) => targets[name].missing() === null);
const absent = targetNames.filter((name) => !installed.includes(name));
for (const name of absent) console.warn(`${name} is not measured: ${targets[name].missing()}`);
const briefly = ['--callers', '4', '--seconds', '1', '--rounds', '1', '--warm-seconds', '0', '--keys', '500', '--out', directory];

describe('the benchmarks', () => {
  it('compare the commit protocols: as designed, in a table, JSON and a plot', async () => {
    const out = path.join(directory, 'protocols');
    const { code, output, errors } = await bench('protocols', '--turns', '1', '--seconds', '1', '--callers', '8', '--seeds', '1', '--out', out);
    expect({ code, errors, output }).toMatchObject({ code: 0, errors: '' });
    // On a busy machine a node may take another for dead; such a turn is not counted.
    expect(output).toMatch(/ as designed|not counted/);
    expect(output).not.toContain('NOT AS DESIGNED');
    const { summaries, losses, faults } = JSON.parse(readFileSync(path.join(out, 'protocols.json'), 'utf8')) as { summaries: { protocol: string; differences: string[] }[]; losses: { rows: unknown[] }; faults: string[] };
    expect(summaries.map(({ protocol, differences }) => [protocol, differences])).toEqual(['dtp', '2pc', 'o2pc', '3pc'].map((protocol) => [protocol, []]));
    expect(losses.rows).toHaveLength(5 * commitProtocols.length);
    expect(faults).toEqual([]);
    expect(readFileSync(path.join(out, 'protocols.svg'), 'utf8')).toMatch(/^<svg/);
  });

  it('read-mostly: pass the audits of every target', async () => {
    const brief = ['--subscribers', '200', '--rounds', '1', '--seconds', '1', '--warm-up', '0'];
    const { code, output } = await bench('read-mostly', ...brief, '--out', directory);
    expect(output).toContain('All that was acknowledged is there.');
    expect(code).toBe(0);
  });

  it('tables: gets the same answers as PostgreSQL', async () => {
    const { code, output } = await bench('tables', '--rows', '2000', '--target', 'present,postgres', '--out', directory);
    expect(output).toContain('delete-indexed');
    expect(code).toBe(0);
  });

  it('order-entry: pass the audits of every target', async () => {
    const { code, output } = await bench('order-entry', '--items', '100', '--warehouses', '1', '--rounds', '1', '--seconds', '1', '--warm-up', '0', '--out', directory);
    expect(output).toContain('All that was acknowledged is there.');
    expect(code).toBe(0);
  });

  it('repair: meets its goals', async () => {
    const { code, output } = await bench('repair', '--rows', '10000', '--out', directory);
    expect(output).toContain('5,000 overwrites, pause, busy, 60 ms');
    expect({ code, output }).toMatchObject({ code: 0 });
  });

  it('instructions: count the same twice', async () => {
    const count = async (): Promise<number> => {
      const { code, errors } = await bench('instructions', '--workload', 'put', '--out', directory);
      expect(code, `${errors}`).toBe(0);
      return (JSON.parse(readFileSync(path.join(directory, 'instructions.json'), 'utf8')) as { results: [{ instructions: number }] }).results[0].instructions;
    };
    const [first, second] = [await count(), await count()];
    expect(first).toBeGreaterThan(100_000);
    expect(Math.abs(second / first - 1)).toBeLessThan(0.01);
  });

  it('measure an open loop of several processes without a command', async () => {
    const { code, output } = await bench('--workload', 'ycsb-d,hot-call', '--rate', '50', '--seconds', '1', '--rounds', '1', '--warm-seconds', '0', '--clients', '2', '--keys', '50', '--out', path.join(directory, 'figures'));
    expect(code).toBe(0);
    expect(output).toContain('All that was acknowledged is there.');
    const { figures, measurements } = JSON.parse(readFileSync(path.join(directory, 'figures', 'figures.json'), 'utf8')) as { figures: { workload: string; rate: number }[]; measurements: unknown[] };
    expect(figures.map(({ workload, rate }) => [workload, rate])).toEqual([['ycsb-d', 50], ['hot-call', 50]]);
    expect(measurements).toHaveLength(2);
  });

  it('cold: evict the tables of running nodes, and keep the limit on faults per turn', async () => {
    const { code, output } = await bench('cold', '--keys', '15000', '--reader', 'list,collection', '--out', directory);
    expect(code, `${output}`).toBe(0);
  });

  it('release: compare two builds, with the delay on every hop', async () => {
    const root = path.join(import.meta.dirname, '..', '..');
    const { code, output } = await bench('release', '--against', root, '--row', 'delay', ...briefly.slice(2));
    expect({ code, output }).toMatchObject({ code: 0 });
    expect(output).toMatch(/^\| `delay` \| 1 \| [\d.]+ \/ [\d.]+ \| \d+\.\d\d /m);
    const { results } = JSON.parse(readFileSync(path.join(directory, 'release.json'), 'utf8')) as { results: Compared[] };
    // A commit takes at least four hops, and a timer of 2 ms fires after more than 1 ms.
    const medians = results.flatMap(({ present, released }) => [...present.turns, ...released.turns]).map(({ result }) => result.p50Ms);
    expect(medians.map((ms) => ms > 4)).toEqual([true, true]);
  });

  it.each(installed)('measure %s beside this cluster, with conflicts, large values and keys that are filled again', async (name) => {
    const { code, output, errors } = await bench('--target', `dtp,${name}`, '--workload', 'hot,put-10k,get', ...briefly);
    expect({ code, output, errors }).toMatchObject({ code: 0, errors: '', output: expect.stringContaining('is there.') });
    const { figures } = JSON.parse(readFileSync(path.join(directory, 'figures.json'), 'utf8')) as Report;
    expect(figures.filter(({ target }) => target === name).map((figure) => figure.errors)).toEqual([{}, {}, {}]);
    expect(output.includes('| `put-10k` | 4 |')).toBe(name !== 'dtp');
  });

  it.each(absent)('say what to install for %s', async (name) => {
    expect(await bench('--target', name)).toMatchObject({ code: 1, output: expect.stringContaining(`\n${targets[name].missing()}\n`) });
  });

  it('healing: count what is exchanged, and find all replicas equal', async () => {
    const { code, output } = await bench('healing', '--keys', '500', '--missed-seconds', '1', '--rounds', '1', '--rate', '30', '--restarts', '0', '--out', directory);
    expect({ code, output }).toMatchObject({ code: 0 });
    const { divergences, foreground } = JSON.parse(readFileSync(path.join(directory, 'healing.json'), 'utf8')) as { divergences: { keys: number; keysPulled: number; bytes: number; bytesExchanged: number }[]; foreground: { windows: { name: string; perSecond: number }[] } };
    expect(divergences.slice(0, 2).map(({ keys, keysPulled }) => [keys, keysPulled])).toEqual([[1, 1], [5, 5]]);
    expect(divergences.at(-1)?.keysPulled).toBeGreaterThanOrEqual(500);
    for (const { bytes, bytesExchanged } of divergences) expect(bytesExchanged).toBeGreaterThan(bytes);
    expect(foreground.windows.map(({ name }) => name)).toEqual(['healing', 'restarted', 'calm']);
  });

  it('members: move data under transfers, and lose nothing', async () => {
    const { code, errors } = await bench('members', '--short', '--rate', '50', '--out', directory);
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    const report = JSON.parse(readFileSync(path.join(directory, 'members.json'), 'utf8')) as { largeJoin: { keysCopied: number } };
    expect(report).toMatchObject({ pairs: [{ moving: { errors: 0, p99Ms: expect.any(Number) } }], largeJoin: { felt: { errors: 0 } } });
    expect(report.largeJoin.keysCopied).toBeGreaterThan(14_000);
  });

  it('lost-node: restores three replicas of every key, by self-healing and by the command', async () => {
    const { code, errors } = await bench('lost-node', '--keys', '2000', '--rate', '10', '--rounds', '1', '--calm-seconds', '1', '--out', directory);
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    const { results } = JSON.parse(readFileSync(path.join(directory, 'lost-node.json'), 'utf8')) as { results: unknown };
    expect(results).toMatchObject(['healing', 'drain'].map((way) => ({ way, turns: [{ seconds: expect.any(Number) }] })));
  });

  it('timeline: kill and freeze each member, and lose nothing', async () => {
    const { code, output } = await bench('timeline', '--rate', '30', '--keys', '50', '--calm-seconds', '1', '--away-seconds', '1', '--out', directory);
    expect({ code, output }).toMatchObject({ code: 0 });
    const { timelines } = JSON.parse(readFileSync(path.join(directory, 'timeline.json'), 'utf8')) as { timelines: { faults: { member: string; fault: string }[] }[] };
    expect(timelines[0]?.faults.map(({ member, fault }) => `${member} ${fault}`)).toEqual(['killed', 'frozen'].flatMap((fault) => ['n1', 'n2', 'n3'].map((member) => `${member} ${fault}`)));
  });

  it.each([
    ['floor', ['--seconds', '1'], 5],
    ['micro', ['--keys', '200'], 21],
  ] as const)('%s: measure what there is to measure', async (name, options, count) => {
    const { code, output } = await bench(name, ...options, '--out', directory);
    expect({ code, output }).toMatchObject({ code: 0 });
    const { results } = JSON.parse(readFileSync(path.join(directory, `${name}.json`), 'utf8')) as { results: Record<string, number>[] };
    expect(results).toHaveLength(count);
    for (const { perSecond, median } of results) expect(perSecond ?? median).toSatisfy(Number.isFinite);
  });

  it('security: compares, and leaves the data right', async () => {
    const { code, output } = await bench('security', '--rounds', '1', '--turn-ms', '500', '--out', directory);
    expect({ code, output }).toMatchObject({ code: 0 });
    expect(output).toMatch(/^put, secured +[\d,.]+ +\d+\.\d\d /m);
  });

  it.each([
    [['protocols', '--workload', 'nonsense'], 'One of put, transfer, hot expected.'],
    [['--callers', '0'], 'A whole number from 1 to 10000 expected.'],
    [['--suite', '--callers', '8'], 'cannot be used with'],
    [['nonsense'], 'too many arguments'],
  ])('refuse %j', async (args, why) => {
    const { code, errors } = await bench(...args);
    expect(code).toBe(64);
    expect(errors).toContain(why);
  });
});
