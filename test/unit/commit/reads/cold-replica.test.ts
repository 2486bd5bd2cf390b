/** What a replica checks again after it has waited for its table. */
import { expect, it } from 'vitest';
import { Tag } from '../../../../client/wire/messages/messages.ts';
import { Reads } from '../../../../node/commit/reads/quorum-reads.ts';
import { waiting } from '../../../../node/store/reading/cold-reads.ts';

function waitingPeek({ isFull = false } = {}) {
  const state = { answers: [], holder: null, isInSync: true, loaded: undefined };
  const topology = { self: 'n1', epoch: 1, partitionOf: () => 0, hasMoved: () => true };
  const cold = {
    isFull,
    each: (keys, read) => keys.forEach(read),
    read: (read, retry) => (state.loaded === undefined ? ((state.loaded = retry), waiting) : read()),
  };
  const reads = new Reads({
    topology,
    store: { cold, head: () => ({ version: 5 }), syncState: { isInSync: () => state.isInSync } },
    ledger: {
      heldKeys: { isLoaded: true, writersOf: () => [] },
      locks: { holderOf: () => state.holder, whenFree: () => {} },
    },
    outbox: { send: (_to, answer) => state.answers.push(answer) },
    nowMs: () => 0,
  });
  reads.onPeek('n2', [Tag.peek, 7, 1, ['key'], false]);
  return Object.assign(state, { topology, reads });
}

it.each([
  ['nothing has changed', () => {}, [[Tag.peeked, 7, 0, false, [5, null], []]]],
  ['the key has moved', ({ topology }) => topology.epoch++, [[Tag.peeked, 7, 2, false, [], []]]],
  ['the key was locked', (replica) => (replica.holder = {}), []],
  ['damage was found', (replica) => (replica.isInSync = false), [[Tag.declined, 7]]],
  ['the session has ended', ({ reads }) => reads.peerDown('n2'), []],
])('answers by the state after the wait if %s', (_what, change, expected) => {
  const replica = waitingPeek();
  change(replica);
  replica.loaded();
  expect(replica.answers).toEqual(expected);
});

it('declines at once if too many reads wait', () => {
  expect(waitingPeek({ isFull: true }).answers).toEqual([[Tag.declined, 7]]);
});
