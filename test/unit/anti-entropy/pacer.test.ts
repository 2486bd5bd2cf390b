import { describe, expect, it } from 'vitest';
import type { Timer } from '../../../client/wire/environment.ts';
import { Pacer } from '../../../node/anti-entropy/pacer.ts';

const KiB = 1_024;
const maxBytesPerSecond = 8_192 * KiB;
const besideOthers = maxBytesPerSecond / 8;

class Bench {
  nowMs = 0;
  readonly pacer = new Pacer({ nowMs: () => this.nowMs, after: (delayMs, action) => this.#after(delayMs, action), bytesPerSecondMax: maxBytesPerSecond });
  spent = 0;
  #alarm: { readonly atMs: number; readonly action: () => void } | null = null;

  /** Lets time pass in ticks, with or without a vote in each. */
  pass(ms: number, isBusy = false): void {
    for (const endsAtMs = this.nowMs + ms; this.nowMs < endsAtMs;) {
      const tickAtMs = this.nowMs + 50;
      for (let alarm = this.#alarm; alarm !== null && alarm.atMs < tickAtMs; alarm = this.#alarm) {
        this.#alarm = null;
        this.nowMs = Math.max(this.nowMs, alarm.atMs);
        alarm.action();
      }
      this.nowMs = Math.max(this.nowMs, tickAtMs);
      if (isBusy) this.pacer.felt();
      this.pacer.tick();
    }
  }

  #after(delayMs: number, action: () => void): Timer {
    this.#alarm = { atMs: this.nowMs + delayMs, action };
    return { cancel: () => (this.#alarm = null) };
  }

  /** Work without end, in pieces that take so long. */
  work(pieceBytes = 64 * KiB, pieceMs = 0): void {
    this.pacer.whenFree(() => {
      this.pacer.spent(pieceBytes);
      this.spent += pieceBytes;
      this.nowMs += pieceMs;
      this.work(pieceBytes, pieceMs);
    });
  }
}

describe('the pacer', () => {
  it('has callers during a brief pause of the load, and none after a long one', () => {
    const bench = new Bench();
    bench.pass(3_000, true);
    bench.pass(1_000);
    expect([bench.pacer.hasForegroundWork, bench.pacer.hasCallers]).toEqual([false, true]);
    bench.pass(1_000);
    expect(bench.pacer.hasCallers).toBe(false);
  });

  it('keeps to its maximum, whatever the pieces', () => {
    for (const pieceBytes of [1_000, 64 * KiB, 600 * KiB]) {
      const bench = new Bench();
      bench.pass(2_000);
      bench.work(pieceBytes);
      bench.pass(10_000);
      expect(bench.spent / 10 / maxBytesPerSecond).toBeGreaterThan(0.95);
      expect(bench.spent / 10 / maxBytesPerSecond).toBeLessThan(1.1);
    }
  });

  it('does not save up in quiet times', () => {
    const bench = new Bench();
    bench.pass(60_000);
    bench.work();
    expect(bench.spent).toBeLessThan(0.2 * maxBytesPerSecond);
  });

  it('is at its maximum as soon as nobody is there, and at an eighth of it beside foreground work', () => {
    const bench = new Bench();
    const rates = [false, true, false].map((isBusy) => {
      bench.pass(200, isBusy);
      return bench.pacer.bytesPerSecond;
    });
    expect(rates).toEqual([maxBytesPerSecond, besideOthers, maxBytesPerSecond]);
  });

  it.each([[false, 20, 0], [true, 40, 120], [true, 60_000, 250]])('with foreground work %s, rests after a write of %i ms for %i', (isBusy, tookMs, restMs) => {
    const bench = new Bench();
    bench.pass(1_000, isBusy);
    let ranAtMs = 0;
    bench.pacer.waited(tookMs);
    bench.pacer.whenFree(() => (ranAtMs = bench.nowMs));
    bench.pass(1_000, isBusy);
    expect(ranAtMs).toBe(1_000 + restMs);
  });

  it('runs nothing once it is stopped', () => {
    const bench = new Bench();
    bench.work();
    const before = bench.spent;
    bench.pacer.stop();
    bench.pass(1_000);
    expect(bench.spent).toBe(before);
  });

  it.each([[false, 1], [true, 1 / 8]])('takes of the event loop, with foreground work %s, a share of %d', (isBusy, share) => {
    const bench = new Bench();
    bench.pass(5_000, isBusy);
    const beganAtMs = bench.nowMs;
    const [bytes, pieceMs] = [100, 2];
    bench.work(bytes, pieceMs);
    for (let passed = 0; passed < 100; passed++) bench.pass(50, isBusy);
    const busyMs = (bench.spent / bytes) * pieceMs;
    expect(busyMs / (bench.nowMs - beganAtMs)).toBeGreaterThan(0.8 * share);
    expect(busyMs / (bench.nowMs - beganAtMs)).toBeLessThan(1.1 * share);
  });

  it('gives urgent work half of the event loop and the whole rate, in small pieces, until it ends', () => {
    const bench = new Bench();
    bench.pass(5_000, true);
    const beganAtMs = bench.nowMs;
    bench.work(1, 2);
    for (let passed = 0; passed < 100; passed++) {
      bench.pacer.hurry();
      bench.pass(50, true);
    }
    expect((2 * bench.spent) / (bench.nowMs - beganAtMs)).toBeCloseTo(1 / 2, 1);
    expect([bench.pacer.bytesPerSecond, bench.pacer.blockBytes]).toEqual([maxBytesPerSecond, 32 * KiB]);
    bench.pass(1_000, true);
    expect(bench.pacer.bytesPerSecond).toBe(besideOthers);
  });

  it('counts work that could not wait, and has the rest wait for it', () => {
    const bench = new Bench();
    bench.pass(5_000, true);
    let ran = false;
    bench.pacer.work(() => {
      bench.nowMs += 100;
      bench.pacer.whenFree(() => (ran = true));
    });
    bench.pass(600, true);
    expect(ran).toBe(false);
    bench.pass(200, true);
    expect(ran).toBe(true);
  });

  it('runs what waits in order, and no more of it than is bounded', () => {
    const bench = new Bench();
    const ran: number[] = [];
    bench.pacer.spent(maxBytesPerSecond);
    const taken = Array.from({ length: 300 }, (_, i) => bench.pacer.whenFree(() => void ran.push(i))).filter((isTaken) => isTaken).length;
    expect([taken, ran, bench.pacer.isFree]).toEqual([256, [], false]);
    bench.pass(2_000);
    expect([ran, bench.pacer.isFree]).toEqual([Array.from({ length: 256 }, (_, i) => i), true]);
  });

  it('makes pieces smaller when there is less to spend', () => {
    const pacer = new Pacer({ nowMs: () => 0, after: () => ({ cancel: () => {} }), bytesPerSecondMax: 1_024 * maxBytesPerSecond });
    expect([pacer.pieceBytes, pacer.blockBytes]).toEqual([128 * KiB, 256 * KiB]);
    const bench = new Bench();
    bench.pass(5_000);
    expect(bench.pacer.pieceBytes).toBe(33_554);
    bench.pass(5_000, true);
    expect([bench.pacer.pieceBytes, bench.pacer.blockBytes]).toEqual([8 * KiB, 32 * KiB]);
  });
});
