import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  describeWork,
  PaceMeter,
  Reporter,
  type Pace,
  type ProgressOptions,
} from '../../../client/cli/output/progress.ts';
import type { Work } from '../../../client/index.ts';
import { seeding } from '../../effort.ts';
import { importing, onTerminal } from './on-terminal.ts';

/** Samples the work done every quarter of a second. */
function meterOf(seconds: number, doneAt: (second: number) => number): PaceMeter {
  const meter = new PaceMeter();
  for (let second = 0; second <= seconds; second += 0.25) meter.look(second * 1_000, doneAt(second));
  return meter;
}

describe('the rate of long-running work', () => {
  it('is measured over the last ten seconds', () => {
    const faster = meterOf(30, (second) => (second < 20 ? second : 20 + (second - 20) * 50));
    expect(faster.paceTo(1_020)).toEqual({ perSecond: 50, leftMs: 10_000, stillMs: 0 });
  });

  it('is not reported until it can be measured', () => {
    expect(meterOf(0.75, (second) => second * 100).paceTo(1_000)).toMatchObject({ perSecond: null, leftMs: null });
    expect(meterOf(1, (second) => second * 100).paceTo(1_000)).toMatchObject({ perSecond: 100, leftMs: 9_000 });
  });

  it('gives no estimate for work that stalls, goes backwards or has no known total', () => {
    expect(meterOf(40, (second) => Math.min(second, 20)).paceTo(100)).toEqual({
      perSecond: 0,
      leftMs: null,
      stillMs: 20_000,
    });
    expect(meterOf(40, (second) => 100 - second).paceTo(100)).toMatchObject({ perSecond: 0, leftMs: null });
    expect(meterOf(40, (second) => second).paceTo(null)).toMatchObject({ perSecond: 1, leftMs: null });
  });

  it('follows a total that changes', () => {
    const meter = meterOf(20, (second) => second * 10);
    expect([meter.paceTo(400).leftMs, meter.paceTo(4_200).leftMs, meter.paceTo(100).leftMs]).toEqual([
      20_000, 400_000, 0,
    ]);
  });
});

const work: Work = { what: 'reading', done: 512, total: 2_048, unit: 'partitions' };
const pace: Pace = { perSecond: 100, leftMs: 15_360, stillMs: 0 };

describe('a progress line', () => {
  it('shows everything if there is room, and the most important parts otherwise', () => {
    const widths = [100, 75, 60, 40, 25, 15, 8];
    expect(widths.map((columns) => describeWork(work, pace, columns))).toEqual([
      'reading ████████░░░░░░░░░░░░░░░░░░░░░░ 25 %, 512 of 2048 partitions, 100/s, 15 s left',
      'reading ███░░░░░░░ 25 %, 512 of 2048 partitions, 15 s left',
      'reading ███░░░░░░░ 25 %, 512 of 2048 partitions, 15 s left',
      'reading ███░░░░░░░ 25 %, 15 s left',
      'reading 25 %, 15 s left',
      'reading 25 %',
      'reading',
    ]);
  });

  it('ends with what it is waiting for, if some of that fits', () => {
    const waiting = { ...work, now: 'n2 is away' };
    const line = 'reading ███░░░░░░░ 25 %, 512 of 2048 partitions, 100/s, 15 s left';
    expect(describeWork(waiting, pace, 100)).toBe(`${line}; n2 is away`);
    expect(describeWork(waiting, pace, line.length + 5)).toBe(line);
  });

  it('has no bar without a known total', () => {
    expect(describeWork({ ...work, total: null }, { ...pace, leftMs: null }, 100)).toBe(
      'reading, 512 partitions, 100/s',
    );
  });

  it('shows sizes with units, and the duration of a stall', () => {
    const copying: Work = { what: 'copying', done: 5 * 2 ** 20, total: 2 ** 30, unit: 'bytes' };
    const still = describeWork(copying, { perSecond: 0, leftMs: null, stillMs: 14_000 }, 100);
    expect(still).toMatch(/ 0 %, 5\.0 MiB of 1\.0 GiB, no progress for 14 s$/);
    expect(describeWork(copying, { ...pace, perSecond: 2 ** 21 }, 100)).toContain(', 2.0 MiB/s, ');
  });

  it('never fills the terminal’s width, whatever the figures are', async () => {
    const count = fc.oneof(fc.nat(), fc.double({ min: 0, max: 1e15, noNaN: true }));
    const none = fc.constant(null);
    const works = fc.record({
      what: fc.string(),
      done: count,
      total: fc.oneof(count, none),
      unit: fc.constantFrom('bytes', 'keys'),
    });
    const paces = fc.record({ perSecond: fc.oneof(count, none), leftMs: fc.oneof(count, none), stillMs: count });
    await fc.assert(
      fc.property(works, paces, fc.integer({ min: 1, max: 200 }), (each, itsPace, columns) => {
        const line = describeWork(each, itsPace, columns);
        expect(line.length).toBeLessThan(columns);
        expect(line).not.toMatch(/NaN|Infinity|undefined|null/);
      }),
      { examples: [[{ what: 'x', done: 0, total: 0, unit: 'keys' }, pace, 100]], ...seeding },
    );
  });
});

/** Returns the output during the given seconds of work. `workAt` supplies the progress. */
function reported(
  options: ProgressOptions,
  columns: number | undefined,
  seconds: number,
  workAt: (second: number) => Work | null,
): { notes: string[]; drawn: (string | null)[] } {
  const notes: string[] = [];
  const drawn: (string | null)[] = [];
  const note = (line: string): void => void notes.push(line);
  const reporter = new Reporter({ note, passing: (line) => drawn.push(line), passingColumns: columns }, options);
  for (let quarter = 0; quarter <= seconds * 4; quarter++) {
    const now = workAt(quarter / 4);
    if (now !== null) reporter.show(now);
    reporter.look(quarter * 250);
  }
  return { notes, drawn };
}

describe('a long command', () => {
  const steady = (second: number): Work => ({ ...work, done: second * 10 });

  it('draws on a terminal', () => {
    const { notes, drawn } = reported({}, 80, 2, steady);
    expect([notes.length, drawn.length]).toEqual([0, 9]);
  });

  it('writes one line per second with --json, even on a terminal', () => {
    for (const columns of [undefined, 80]) {
      const { notes, drawn } = reported({ json: true }, columns, 3, steady);
      expect(drawn).toEqual([]);
      expect(notes.map((line): unknown => JSON.parse(line))).toEqual(
        [10, 20, 30].map((done) => ({
          progress: { ...work, done, perSecond: 10, leftMs: Number(((2_048 - done) * 100).toPrecision(3)) },
        })),
      );
    }
  });

  it('writes nothing to a file, or one line per minute', () => {
    expect(reported({}, undefined, 200, steady).notes).toEqual([]);
    expect(reported({ inLogs: true }, undefined, 150, steady).notes).toEqual([
      'reading 29 %, 600 of 2048 partitions, 10/s, 2 min left',
      'reading 58 %, 1200 of 2048 partitions, 10/s, 85 s left',
    ]);
  });

  it('prints nothing before its progress is known, or for work shorter than a second', () => {
    expect(reported({ json: true }, undefined, 60, () => null).notes).toEqual([]);
    expect(reported({ json: true }, undefined, 60, (second) => (second > 59 ? steady(second) : null)).notes).toEqual(
      [],
    );
  });

  it('starts over when the kind of work changes', () => {
    const workAt = (second: number): Work =>
      second < 2 ? steady(second) : { ...work, what: 'healing', done: (second - 2) * 500 };
    const { notes } = reported({ json: true }, undefined, 4, workAt);
    const paces = notes.map((line) => (JSON.parse(line) as { progress: Pace }).progress.perSecond);
    expect(paces).toEqual([10, null, 500, 500]);
  });
});

const program = `${importing('processTerminal', 'terminal.js')} ${importing('withProgress', 'progress.js')}
  const terminal = processTerminal(); const pause = (ms) => new Promise((resume) => setTimeout(resume, ms));
  const work = { what: 'reading', done: 1, total: 2, unit: 'keys' };`;

describe('on a terminal, a progress bar is erased', () => {
  const endless = `await withProgress(terminal, {}, async (show) => { show(work); await pause(60_000); });`;

  it('when the work is done, when other output is printed, and when it fails', async () => {
    const drawn = 'show(work); await pause(400);';
    const working = (code: string): string => `await withProgress(terminal, {}, async (show) => { ${drawn} ${code} })`;
    const saying = `terminal.out('half'); terminal.note('note'); ${drawn}`;
    expect(await onTerminal(`${program} ${working(saying)}; terminal.out('done');`)).toBe('half\nnote\ndone\n');
    const failing = working(`throw new Error('no');`);
    expect(await onTerminal(`${program} ${failing}.catch((error) => terminal.note(error.message));`)).toBe('no\n');
  });

  it.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)('when %s ends it', async (signal) => {
    expect(await onTerminal(`${program} ${endless}`, { to: '50 %', signal })).toBe('');
  });

  it('when the command ends by itself after a signal', async () => {
    const own = `process.on('SIGINT', () => { terminal.note('interrupted'); process.exit(3); }); ${endless}`;
    expect(await onTerminal(`${program} ${own}`, { to: '50 %', signal: 'SIGINT' })).toBe('interrupted\n');
  });
});
