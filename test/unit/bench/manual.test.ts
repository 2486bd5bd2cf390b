import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { tables } from '../../../bench/manual/command.ts';
import { publish, publishSummary, render } from '../../../bench/manual/pages.ts';
import { Results } from '../../../bench/manual/results.ts';
import { spread } from '../../../bench/manual/section.ts';
import { WarmUps } from '../../../bench/runner/warm-up.ts';
import { root } from '../../tidy/sources.ts';

function newDirectory() {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-manual-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

describe('a warm-up of at least 3 s, extended by at most 20 s,', () => {
  it.each([
    { rate: 'is constant', rateAt: () => 100, seconds: 4, isSteady: true },
    { rate: 'doubles for 6 s', rateAt: (second) => 2 ** Math.min(second, 6), seconds: 11, isSteady: true },
    { rate: 'keeps rising', rateAt: (second) => second, seconds: 23, isSteady: false },
    { rate: 'keeps falling', rateAt: (second) => 1 / second, seconds: 23, isSteady: false },
    { rate: 'is zero', rateAt: () => 0, seconds: 23, isSteady: false },
  ])('takes $seconds s if the rate $rate', async ({ rateAt, seconds, isSteady }) => {
    let second = 0;
    vi.spyOn(performance, 'now').mockImplementation(() => 1_000 * second);
    vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    onTestFinished(() => vi.restoreAllMocks());
    const warmUps = new WarmUps(20);
    await warmUps.run(
      'a',
      async () => ({ perSecond: rateAt(++second) }),
      (slices) => slices < 3,
    );
    expect(warmUps.records).toMatchObject([{ seconds, isSteady }]);
  });
});

it('a spread shows the median and the range, and refuses a missing figure', () => {
  expect(spread([12_345, 0.456, 20])).toBe('20 (0.46 to 12,300)');
  expect(() => spread([1, null, 3])).toThrow('lacks a figure');
  expect(() => spread([])).toThrow('lacks a figure');
});

it('a missed goal is saved, and neither a crash nor a failed verification replaces it', async () => {
  const directory = newDirectory();
  const program = path.join(directory, 'benchmark.cjs');
  writeFileSync(
    program,
    `const [kind, ending, , out] = process.argv.slice(2), fs = require('fs');
    fs.mkdirSync(out, { recursive: true });
    const faults = ending === 'fault' ? ['a key is lost'] : [];
    if (ending !== 'crash') fs.writeFileSync(out + '/' + kind + '.json', JSON.stringify({ faults }));
    process.exit(1);`,
  );
  const results = new Results(directory, program);
  await results.measure('a', { command: 'kind miss', commit: 'first' });
  await expect(results.measure('a', { command: 'kind crash', commit: 'second' })).rejects.toThrow('without a report');
  await expect(results.measure('a', { command: 'kind fault', commit: 'third' })).rejects.toThrow('a key is lost');
  expect(results.of([{ name: 'a' }, { name: 'b' }])).toMatchObject([{ commit: 'first' }]);
});

it('a table replaces only its own part of the page, and names its commit and any unsteady rate', () => {
  const directory = newDirectory();
  const page = path.join(directory, 'docs', 'benchmarks.md');
  const pageWith = (text) => `Before.\n<!-- figures: a -->\n\n${text}\n\n<!-- end of a -->\nAfter.\n`;
  mkdirSync(path.dirname(page));
  writeFileSync(page, pageWith('Old.'));
  const warmUps = [
    { name: 'quick', isSteady: true },
    { name: 'slow', isSteady: false },
  ];
  const rendered = render({ isSimulated: true, text: () => 'New.' }, [
    { command: 'kind', version: '1.0.0', commit: 'abc', report: { warmUps } },
  ]);
  publish(directory, 'a', rendered);
  expect(readFileSync(page, 'utf8')).toBe(pageWith(rendered.text));
  expect(rendered.text).toMatch(/^New\.\n\n.*not yet steady.*: slow\.\n\n.*1\.0\.0, commit abc/);
  expect(() => publish(directory, 'b', rendered)).toThrow('needs the lines <!-- figures: b -->');
});

const [manual, readme] = ['docs/benchmarks.md', 'README.md'].map((page) => readFileSync(path.join(root, page), 'utf8'));

it('the manual marks the place of each of its tables', () => {
  const marked = manual.matchAll(/<!-- figures: (\S+) -->[^]*?<!-- end of \1 -->/g);
  expect([...marked].map(([, name]) => name).sort()).toEqual(tables.map(({ name }) => name).sort());
});

describe('the README', () => {
  function readmeFor(page) {
    const directory = newDirectory();
    mkdirSync(path.join(directory, 'docs'));
    writeFileSync(path.join(directory, 'docs', 'benchmarks.md'), page);
    writeFileSync(path.join(directory, 'README.md'), readme);
    publishSummary(directory);
    return readFileSync(path.join(directory, 'README.md'), 'utf8');
  }

  it('has the figures of the manual; `npm run bench -- manual --render` updates it', () => {
    expect(readmeFor(manual)).toBe(readme);
  });

  it('follows a new measurement, with its failed calls and unsteady rates', () => {
    const notes = ['Failed calls: 3 (plain).', 'These rates were not yet steady when their warm-up ended: tuned.'];
    const page = manual
      .replace(/(?<=Three nodes, plain \|).*/, ' 7 | 8 | 9 (1 to 10) | 11 |')
      .replace('<!-- end of order-entry', `${notes.join('\n\n')}\n\n$&`);
    for (const text of ['| 7 | PostgreSQL | 9 (1 to 10) |', ...notes]) expect(readmeFor(page)).toContain(text);
  });

  it.each(['Three nodes, tuned', 'relative to etcd'])('is not written if the manual lacks "%s"', (text) => {
    expect(() => readmeFor(manual.replace(text, 'other'))).toThrow(text);
  });
});
