import { describe, expect, it } from 'vitest';
import { FlowWindow, RecentPeak } from '../../../client/wire/transport/flow-window.ts';

describe('a flow-control window', () => {
  function windowWith(max, names) {
    const state = { started: [], polls: [], isCongested: false };
    const lane = new FlowWindow(
      max,
      () => state.isCongested,
      (_ms, poll) => state.polls.push(poll),
    );
    for (const name of names) lane.enter(() => state.started.push(name));
    return { lane, state };
  }

  it('admits what fits and queues the rest in order', () => {
    const { lane, state } = windowWith(2, ['a1', 'a2', 'a3', 'a4']);
    expect([state.started, lane.waiting.length]).toEqual([['a1', 'a2'], 2]);
    lane.leave();
    expect([state.started, lane.waiting.length]).toEqual([['a1', 'a2', 'a3'], 1]);
  });

  it('serves one request at a time, even if no whole request fits', () => {
    const { lane, state } = windowWith(0.5, ['a1', 'a2', 'a3', 'a4', 'b1']);
    for (let i = 0; i < 2; i++) lane.leave();
    expect(state.started).toEqual(['a1', 'a2', 'a3']);
  });

  it('starts many requests that end at once without recursion', () => {
    const { lane } = windowWith(1, ['a']);
    for (let i = 0; i < 10_000; i++) lane.enter(() => lane.leave());
    lane.leave();
    expect(lane.waiting.length).toBe(0);
  });

  it('counts answered requests while the connection is congested', () => {
    const { lane, state } = windowWith(1, ['a', 'b']);
    state.isCongested = true;
    lane.leave();
    state.polls.pop()();
    expect(state.started).toEqual(['a']);
    state.isCongested = false;
    state.polls.pop()();
    expect(state.started).toEqual(['a', 'b']);
  });
});

it('the expected reply size rises at once after a large reply, and falls gradually', () => {
  const expected = new RecentPeak(100);
  expected.learn(1_000);
  expect(expected.value).toBe(1_000);
  expected.learn(0);
  expect(expected.value).toBeGreaterThan(900);
  for (let i = 0; i < 100; i++) expected.learn(0);
  expect(expected.value).toBeLessThan(10);
});
