import { expect, it } from 'vitest';
import { describeVerdict } from '../../../client/cli/output/verdict.ts';

const node = (id, fields = {}) => ({ id, url: `ws://${id}:1`, reachable: true, epoch: 1, doubtful: null, ...fields });
const verdictOf = (...nodes) => describeVerdict({ nodes }, { paint: (color, text) => `${color} ${text}` });
const filling = { disk: { state: 'sound', freeBytes: 1_024 } };

it('is OK without problems', () => {
  expect(verdictOf(node('n1'), node('n2'))).toBe('green OK: 2 of 2 nodes are up, and nothing needs attention.');
});

it('gives a warning with its meaning', () => {
  expect(verdictOf(node('n1', filling))).toMatch(/^yellow WARNING: n1 has only .* left\. The node stops .* full\.$/);
});

it('prefers a critical problem to an earlier warning, and counts the others', () => {
  const failing = { disk: { state: 'failing', part: 'journal', problem: 'no space left on device', forMs: 1 } };
  expect(verdictOf(node('n1', filling), node('n2', failing))).toMatch(
    /^red CRITICAL: The disk of n2 rejects writes\. .* See below for 1 more problem\.$/,
  );
});

it('tells a stalled disk from one that rejects writes', () => {
  const stalled = { disk: { state: 'stalled', part: 'journal', problem: 'a write has not ended', forMs: 1 } };
  expect(verdictOf(node('n1', stalled))).toMatch(/The disk of n1 has stalled\..* overloaded or hangs/);
});
