import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { makeLog } from '../../../node/runtime/log.ts';
import { Output } from '../../../node/runtime/output.ts';
import { temporaryDirectory } from './bench.ts';
import { children } from './child.ts';

describe('lines that nobody takes', () => {
  let taken = '';
  /** Bytes that are taken before the error comes. */
  let room = 0;
  let code = 'EAGAIN';
  const told: number[] = [];
  const write = (bytes: Uint8Array): number => {
    if (room === 0) throw Object.assign(new Error(code), { code });
    const count = Math.min(room, bytes.length);
    room -= count;
    taken += Buffer.from(bytes.subarray(0, count)).toString();
    return count;
  };

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    [taken, room, code] = ['', 0, 'EAGAIN'];
    told.length = 0;
  });
  afterEach(() => void vi.useRealTimers());

  it.each(['EAGAIN', 'ENOSPC', 'EPIPE', 'EIO'])('are kept and written whole, in order, when they are taken again (%s)', (why) => {
    code = why;
    const output = new Output({ write, onLost: (lines) => told.push(lines) });
    room = 9;
    for (const line of ['first\n', 'second\n', 'third\n']) output.write(line);
    expect(taken).toBe('first\nsec');
    room = 5;
    vi.advanceTimersByTime(200);
    expect(taken).toBe('first\nsecond\nt');
    room = 100;
    output.write('fourth\n');
    expect(taken).toBe('first\nsecond\nthird\nfourth\n');
    expect(told).toEqual([]);
  });

  it('are lost beyond a bound, all but the newest, and it is told how many', () => {
    const log = makeLog({ level: 'error', node: 'n1', readable: false, output: { write: (line) => output.write(line) } });
    const output = new Output({ write, onLost: (lines) => log.error({ lines }, 'lost') });
    const count = 5_000;
    for (let i = 0; i < count; i++) output.write(`${String(i).padEnd(999)}\n`);
    room = Number.POSITIVE_INFINITY;
    vi.advanceTimersByTime(200);
    output.write('afterwards\n');
    const lines = taken.trimEnd().split('\n');
    const kept = lines.length - 3;
    expect(kept).toBeGreaterThan(1_000);
    expect(lines.slice(0, kept).map(Number)).toEqual(Array.from({ length: kept }, (_, i) => i));
    expect(JSON.parse(lines[kept]!)).toMatchObject({ level: 50, node: 'n1', lines: count - kept - 1, msg: 'lost' });
    expect(lines.slice(kept + 1).map((line) => line.trim())).toEqual([String(count - 1), 'afterwards']);
  });

  it('hold up a process that ends for half a second, once, and not at all where there is no hope', () => {
    for (const [why, leastMs] of [['EAGAIN', 450], ['ENOSPC', 0]] as const) {
      code = why;
      const output = new Output({ write, onLost: () => {} });
      output.write('the last word\n');
      const times = [1, 2].map(() => {
        const beganMs = performance.now();
        expect(output.finish()).toBe('the last word\n');
        return performance.now() - beganMs;
      });
      expect(times[0]).toBeGreaterThanOrEqual(leastMs);
      expect(times[0]).toBeLessThan(why === 'ENOSPC' ? 400 : Infinity);
      expect(times[1]).toBeLessThan(400);
    }
  });
});

describe('a process', () => {
  const directory = temporaryDirectory();
  afterAll(() => directory.remove());

  it('goes on while nobody reads its log, and loses none of a few lines', async () => {
    const child = children.run('talker.ts', '3000');
    child.pause();
    // It tells on standard error that it got through.
    await child.complained('talked');
    child.resume();
    expect(await child.ended).toBe(0);
    expect(child.lines.map((line) => (JSON.parse(line) as { i: number }).i)).toEqual(Array.from({ length: 3_000 }, (_, i) => i));
  });

  it('says why it ended on standard error if nobody takes its log, with the same exit code', async () => {
    const child = children.run('fatal.ts', directory.path, 'json');
    child.hangUp();
    expect(await child.ended).toBe(70);
    expect(child.complaints).toContain('the journal cannot be trusted');
    expect(child.complaints.trimEnd().split('\n')).toHaveLength(1);
  });
});
