import { describe, expect, it } from 'vitest';
import { Piggyback } from '../../../../node/commit/coordinator/flow/piggyback.ts';

function setUp({ isEnabled = true } = {}) {
  const state = { nowMs: 0, isHolding: false, timersSet: 0 };
  let timers: { atMs: number; action: () => void }[] = [];
  const piggyback = new Piggyback({
    nowMs: () => state.nowMs,
    after: (delayMs, action) => {
      state.timersSet++;
      timers.push({ atMs: state.nowMs + delayMs, action });
    },
    peers: { holdOutcomes: () => (state.isHolding = true), releaseOutcomes: () => (state.isHolding = false) },
    isEnabled: () => isEnabled,
    promptPreparesMin: 4,
  });
  const pass = (ms: number) => {
    state.nowMs += ms;
    const due = timers.filter(({ atMs }) => atMs <= state.nowMs);
    timers = timers.filter((timer) => !due.includes(timer));
    for (const { action } of due) action();
  };
  /** Commits one transaction after each pause, and returns whether each outcome was held. */
  const commit = (...pausesMs: number[]) =>
    pausesMs.map((pauseMs) => {
      pass(pauseMs);
      piggyback.preparing();
      expect(state.isHolding).toBe(false);
      piggyback.deciding(false);
      return state.isHolding;
    });
  return { state, piggyback, pass, commit };
}

const prompt = (count: number) => new Array<number>(count).fill(0.5);

describe('piggybacked outcomes', () => {
  it('are held only after enough prompt prepares', () => {
    expect(setUp().commit(...prompt(6))).toEqual([false, false, false, false, true, true]);
    expect(setUp().commit(3, 3, 3, 3, 3, 3, 3)).not.toContain(true);
    expect(setUp({ isEnabled: false }).commit(...prompt(10))).not.toContain(true);
  });

  it('leave after a bounded time if no prepare follows, also while more are decided', () => {
    const { state, piggyback, pass, commit } = setUp();
    commit(...prompt(7));
    pass(2.5);
    piggyback.deciding(false);
    expect(state.isHolding).toBe(true);
    pass(0.5);
    expect(state.isHolding).toBe(false);
  });

  it('leave with an urgent outcome', () => {
    const { state, piggyback, commit } = setUp();
    commit(...prompt(7));
    piggyback.deciding(true);
    expect(state.isHolding).toBe(false);
  });

  it('survive one late prepare, but not two', () => {
    const { commit } = setUp();
    commit(...prompt(100));
    expect(commit(5, 5, 0.5)).toEqual([true, false, false]);
  });

  it('share one timer', () => {
    const { state, commit } = setUp();
    commit(...prompt(100));
    expect(state.timersSet).toBeLessThan(25);
  });
});
