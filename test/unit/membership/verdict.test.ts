import { expect, it } from 'vitest';
import { faultIn, verdictOf } from '../../../node/membership/verdict.ts';

const well = {
  isConnected: true,
  asksToBeAvoided: false,
  distanceMs: 0,
  delayMs: 1,
  usualFlushMs: 0,
  lagMs: 0,
  silenceMs: 0,
  backlogBytes: 0,
  keptUpMs: Infinity,
};
const backlog = { lagMs: 500, backlogBytes: 50_000 };

const judge = ({ ownFault = null, isOverloaded = false, typicalMs = 1, ...facts }) =>
  verdictOf({ ...well, ...facts, condition: { ownFault, isOverloaded } }, typicalMs, 400);

it.each([
  ['a garbage collection', { delayMs: 150 }],
  ['a delay that all peers have', { delayMs: 900, typicalMs: 300 }],
  ['the queue of an overloaded peer', { delayMs: 350, isOverloaded: true }],
  ['the backlog of a pause', { ...backlog, lagMs: 900, silenceMs: 700 }],
  ['a lag that the distance explains', { ...backlog, distanceMs: 300 }],
  ['a long flush among uneven disks', { ...backlog, lagMs: 2_400, silenceMs: 2_400, usualFlushMs: 200 }],
  ['one small outcome', { lagMs: 9_000, backlogBytes: 300 }],
  ['a passed probation', { keptUpMs: 2_000 }],
])('%s leaves a peer prompt', (_what, facts) => {
  expect(judge(facts)).toEqual({ state: 'prompt', reason: null });
});

it.each([
  [{ ...backlog, isConnected: false }, 'down', 'unreachable'],
  [{ ownFault: 'failed-disk', delayMs: 900 }, 'down', 'failed-disk'],
  [{ delayMs: 250 }, 'avoided', 'late'],
  [{ ownFault: 'slow-disk', asksToBeAvoided: true }, 'avoided', 'slow-disk'],
  [backlog, 'behind', 'lagging'],
  [{ ...backlog, lagMs: 2_100, silenceMs: 2_100 }, 'behind', 'lagging'],
  [{ ...backlog, lagMs: 1_300, usualFlushMs: 200 }, 'behind', 'lagging'],
  [{ lagMs: 500, silenceMs: 500, backlogBytes: 20e6 }, 'behind', 'lagging'],
  [{ keptUpMs: 100 }, 'behind', 'lagging'],
  [{ ...backlog, ownFault: 'failed-disk' }, 'behind', 'failed-disk'],
  [{ keptUpMs: 1_000, delayMs: 250 }, 'behind', 'late'],
])('%o is %s, with the fault %s', (facts, state, fault) => {
  expect([judge(facts).state, faultIn(judge(facts))]).toEqual([state, fault]);
});

it.each([
  [{ keptUpMs: 1_000 }, 'behind', 'probation'],
  [{ asksToBeAvoided: true }, 'avoided', 'own-request'],
])('%o is %s for %s, which does not count against its health', (facts, state, reason) => {
  expect([judge(facts), faultIn(judge(facts))]).toEqual([{ state, reason }, null]);
});
