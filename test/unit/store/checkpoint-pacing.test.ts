import { describe, expect, it } from 'vitest';
import type { StoreOptions } from '../../../node/store/store.ts';
import { openStore, type Opened } from './helpers.ts';

const keys = Array.from({ length: 100 }, (_, i) => `key${i}`);
const writeMs = 4;
/** Slices of five. */
const slices = 20;
const checkpointIntervalMs = 2_000;

/** Lets a disk go on whose every write takes some milliseconds. Gives when each batch of the table was begun. */
function pass({ runtime }: Opened, ms: number, hangs = false): number[] {
  const begun: number[] = [];
  const turns = (): void => {
    runtime.hangs = true;
    runtime.settle();
    runtime.hangs = false;
  };
  for (let atMs = 0; atMs < ms; atMs += writeMs) {
    const before = runtime.batches.length;
    const ends = runtime.writing && !hangs;
    runtime.leap(writeMs);
    turns();
    if (ends) runtime.step();
    turns();
    for (let i = before; i < runtime.batches.length; i++) begun.push(atMs);
  }
  return begun;
}

/** With all keys in the overlay and a checkpoint about to begin. */
function filled(options: Partial<StoreOptions> = {}): Opened {
  const opened = openStore(undefined, { checkpointIntervalMs, ...options });
  for (const key of keys) opened.owner.commit(key, 1, `value of ${key}`);
  opened.store.flush();
  opened.runtime.settle();
  opened.runtime.leap((options.checkpointIntervalMs ?? checkpointIntervalMs) - 1);
  return opened;
}

describe('a checkpoint that nobody waits for', () => {
  it('leaves the disk to others for most of the time', () => {
    const opened = filled();
    const begun = pass(opened, 1_900);
    expect(begun).toHaveLength(slices);
    const gaps = begun.slice(2).map((atMs, i) => atMs - (begun[i + 1] as number));
    expect(Math.min(...gaps)).toBeGreaterThanOrEqual(8 * writeMs);
    expect(Math.max(...gaps)).toBeLessThanOrEqual(16 * writeMs);
    expect(opened.store.stats).toMatchObject({ checkpoints: 1, checkpointKeys: 100, overlayBytes: 0 });
  });

  it('does not wait for long after a slice that took seconds', () => {
    const opened = filled();
    expect(pass(opened, 400).length).toBeGreaterThan(2);
    const before = opened.runtime.batches.length;
    while (!opened.runtime.writing) pass(opened, writeMs);
    pass(opened, 5_000, true);
    expect(opened.runtime.batches.length - before).toBeLessThanOrEqual(1);
    expect(pass(opened, 1_200).length).toBeGreaterThanOrEqual(2);
  });

  it('is no later than what fills meanwhile', () => {
    const opened = filled({ overlayBytesMax: 120_000 });
    const { owner, store } = opened;
    let version = 1;
    for (let round = 0; store.stats.checkpoints === 0; round++) {
      pass(opened, 40);
      for (let i = 0; i < 4; i++) owner.commit(`other${round * 4 + i}`, ++version, 'v'.repeat(20));
      expect(store.full).toBe(false);
    }
    // Half of half of the room, and what came while the last slices were written.
    expect(store.stats.overlayBytes).toBeLessThan(120_000 * 0.35);
  });

  it('has ended when half of the interval is over, however slow the disk, and is spread evenly over that', () => {
    const opened = filled({ checkpointIntervalMs: 500 });
    const begun = pass(opened, 250 + 3 * writeMs);
    expect(begun).toHaveLength(slices);
    expect(Math.max(...begun.slice(2).map((atMs, i) => atMs - (begun[i + 1] as number)))).toBeLessThanOrEqual(5 * writeMs);
    expect(opened.store.stats.checkpoints).toBe(1);
  });

  it('begins again an interval after it began', () => {
    const opened = filled();
    expect(pass(opened, 1_900)).toHaveLength(slices);
    opened.owner.commit('late', 1, 'x');
    expect(pass(opened, 200)).toHaveLength(1);
    expect(opened.store.stats.checkpoints).toBe(2);
  });
});

describe('a postponed checkpoint', () => {
  /** The keys arrive during eight intervals. Returns just before the checkpoint begins. */
  function postponed(): Opened {
    const opened = openStore(undefined, { checkpointIntervalMs: 500 });
    for (const [i, key] of keys.entries()) {
      opened.owner.commit(key, 1, 'value');
      opened.store.flush();
      opened.runtime.advance(i < keys.length - 1 ? 40 : 249);
    }
    expect(opened.store.stats.checkpoints).toBe(0);
    return opened;
  }

  it('keeps its full pauses for longer than the interval', () => {
    const opened = postponed();
    const begun = pass(opened, 2_000);
    expect(begun).toHaveLength(slices);
    expect(Math.min(...begun.slice(2).map((atMs, i) => atMs - (begun[i + 1] as number)))).toBeGreaterThanOrEqual(8 * writeMs);
    expect(opened.store.stats.checkpoints).toBe(1);
  });

  it('speeds up when writes arrive faster, so that the replay stays short', () => {
    const opened = postponed();
    pass(opened, 20);
    for (let version = 2; version < 100; version++) opened.owner.commit('hot', version, 'x');
    pass(opened, 300);
    expect(opened.store.stats.checkpoints).toBe(1);
  });

  it('takes only half of the interval while a caller asks for that', () => {
    const opened = postponed();
    pass(opened, 20);
    let isAtRest = false;
    opened.store.atRest((_, resume) => {
      isAtRest = true;
      resume();
    }, 'interval');
    expect(pass(opened, 120).length).toBeLessThan(slices - 4);
    pass(opened, 200);
    expect(isAtRest).toBe(true);
  });

  it('does not pause while the journal lacks space, because its end frees some', () => {
    const opened = postponed();
    pass(opened, 20);
    opened.store.diskHealth.began('journal');
    opened.store.diskHealth.failed('journal', new Error('no space'));
    pass(opened, (slices + 15) * writeMs);
    expect(opened.store.stats.checkpoints).toBe(1);
  });

  function rollJournal(opened: Opened): void {
    const { segment } = opened.store;
    for (let version = 1; opened.store.segment === segment; version++) {
      opened.owner.commit('large', opened.store.segment * 100 + version, 'x'.repeat(800));
      pass(opened, 4 * writeMs);
    }
    pass(opened, 4 * writeMs);
  }

  it('does not keep a start from noticing the loss of a journal file that began meanwhile', () => {
    const opened = postponed();
    pass(opened, 20);
    rollJournal(opened);
    expect(opened.store.stats.checkpoints).toBe(0);
    const disk = opened.runtime.crash(0);
    disk.logs.delete([...disk.logs.keys()].sort().at(-1) as string);
    expect(() => openStore(disk)).toThrow(/journal/);
  });

  it('loses nothing in a crash, whenever a journal file begins', () => {
    for (let afterMs = 0; afterMs < 1_000; afterMs += 2 * writeMs) {
      const opened = postponed();
      pass(opened, afterMs);
      rollJournal(opened);
      const { store } = openStore(opened.runtime.crash(0));
      expect([...keys, 'large'].filter((key) => store.head(key) === undefined)).toEqual([]);
    }
  });
});

describe('a checkpoint that somebody waits for', () => {
  it('makes no pauses any more, whenever that was asked for', () => {
    for (const afterMs of [0, 100]) {
      const opened = filled();
      pass(opened, afterMs);
      let isAtRest = false;
      opened.store.atRest((_, resume) => {
        isAtRest = true;
        resume();
      });
      pass(opened, (slices + 10) * writeMs);
      expect(isAtRest).toBe(true);
    }
  });

  it.each([
    ['before it begins', -1],
    ['while an earlier one runs', 100],
  ])('keeps its pauses only for as long as a caller allows who asks %s', (_when, afterMs) => {
    const opened = filled();
    pass(opened, afterMs);
    for (const key of keys) opened.owner.commit(key, 2, 'second');
    let isAtRest = false;
    opened.store.atRest((_, resume) => {
      isAtRest = true;
      resume();
    }, 300);
    const paced = pass(opened, 300).length;
    expect(paced).toBeGreaterThan(3);
    expect(paced).toBeLessThan(slices / 2);
    pass(opened, (2 * slices + 10) * writeMs);
    expect(isAtRest).toBe(true);
  });

  it('obeys the most urgent of several callers, and the next one pauses again', () => {
    const opened = filled();
    let waiting = 0;
    for (const pacedMs of [Infinity, 0, 1_000]) {
      waiting++;
      opened.store.atRest((_, resume) => {
        waiting--;
        resume();
      }, pacedMs);
    }
    pass(opened, (slices + 10) * writeMs);
    expect(waiting).toBe(0);
    for (const key of keys) opened.owner.commit(key, 2, 'second');
    opened.store.atRest((_, resume) => resume(), Infinity);
    expect(pass(opened, 300).length).toBeLessThan(slices / 2);
  });

  it('is over soon when the store closes', () => {
    const opened = filled();
    pass(opened, 100);
    let closed = false;
    opened.store.close(() => (closed = true));
    pass(opened, (slices + 10) * writeMs);
    expect([closed, opened.store.stats.checkpoints, opened.store.stats.overlayBytes]).toEqual([true, 1, 0]);
    expect(opened.runtime.writing).toBe(false);
  });

  it('is given up in the middle of a pause when the disk fails while the store closes', () => {
    const opened = filled();
    const { runtime, store } = opened;
    expect(pass(opened, 100).length).toBeGreaterThan(1);
    while (runtime.writing) pass(opened, writeMs);
    const before = runtime.batches.length;
    store.diskHealth.began('journal');
    store.diskHealth.failed('journal', new Error('no space'));
    let closed = false;
    store.close(() => (closed = true));
    runtime.advance(5_000);
    expect([closed, runtime.batches.length]).toEqual([true, before]);
  });
});
