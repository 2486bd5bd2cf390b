import { expect, it } from 'vitest';
import { Horizon } from '../../../node/ranges/horizon.ts';

it('keeps history beyond the window on all nodes for as long as a reader renews its hold', () => {
  let nowMs = 0;
  const histories = [0, 1].map(() => ({ horizon: 0, horizonAtStart: 0, bytes: 0 }));
  const nodes = histories.map(
    (history) =>
      new Horizon({
        ...{ windowMs: 1_000, bytesMax: 1, store: { past: { history } }, topology: { active: ['0', '1'] } },
        clock: {
          get now() {
            return nowMs;
          },
        },
        closedTimestamps: { servableUpTo: Infinity },
        outbox: { send: (node, message) => nodes[node].onHold(message) },
        nowMs: () => nowMs,
      }),
  );
  const pass = (ms: number, isHeld: boolean): number[] => {
    for (const untilMs = nowMs + ms; nowMs < untilMs;) {
      nowMs += 100;
      if (isHeld) nodes[0].hold(50, false);
      for (const node of nodes) node.tick();
    }
    return histories.map(({ horizon }) => horizon);
  };
  expect(pass(30_000, true)).toEqual([50, 50]);
  // The nodes stand still for longer than a hold lasts.
  nowMs += 20_000;
  expect(pass(5_000, false)).toEqual([50, 50]);
  expect(pass(6_000, false)).toEqual([60_000, 60_000]);
});
