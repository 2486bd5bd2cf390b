import { PeerRecords } from '../../../node/membership/peer-records.ts';
import { expect, it, vi } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { MemberHealth } from '../../../node/membership/health.ts';

const serving = ['n1', 'n2', 'n3', 'n4'];

/** The order that n4 chooses while n5 and n6 are out. `missed` lists whom each node reports as unreachable. */
function orderWith(missed, { unhealthy = [], evacuated = [], heard = serving } = {}) {
  const health = new MemberHealth({
    topology: { self: 'n4', serving, out: ['n5', 'n6'], evacuated },
    peers: { records: new PeerRecords(), contacts: { watched: new Set(['n5', 'n6']) }, sessions: new Set(heard) },
    levels: { current: 5 },
    nowMs: () => 0,
  });
  vi.spyOn(health, 'isHealthy').mockImplementation((id) => !unhealthy.includes(id));
  for (const [by, ids] of Object.entries(missed))
    health.onCondition(by, [Tag.condition, null, false, ids.flatMap((id) => [id, 0, 'unreachable'])]);
  return health.bestConnectedFirst(serving);
}

it('prefers a member that reaches those that are out, but links between serving members matter more', () => {
  expect(orderWith({ n1: ['n2'], n3: ['n5', 'n6'] })).toEqual(['n4', 'n3', 'n1', 'n2']);
});

it('chooses the same order whether or not it finds a source healthy', () => {
  for (const unhealthy of [[], ['n5']])
    expect(orderWith({ n1: ['n2', 'n5'], n3: ['n5'] }, { unhealthy })).toEqual(['n4', 'n3', 'n2', 'n1']);
});

it('ignores links to members that hold no partition', () => {
  expect(orderWith({ n1: ['n5'] }, { evacuated: ['n5'] })).toEqual(serving);
});

it('does not assume that an unheard member reaches a dead source', () => {
  const missed = { n1: ['n2', 'n5'], n2: ['n1', 'n5'], n4: ['n3', 'n5'] };
  expect(orderWith(missed, { unhealthy: ['n5'], evacuated: ['n6'], heard: ['n1', 'n2'] })).toEqual(serving);
});
