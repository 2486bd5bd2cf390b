import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { MemberHealth } from '../../../node/membership/health.ts';

it('prefers a member that reaches those that are out, but links between serving members matter more', () => {
  const serving = ['n1', 'n2', 'n3', 'n4'];
  const health = new MemberHealth({
    topology: { serving, out: ['n5', 'n6'] },
    peers: { contacts: { watched: new Set(['n5', 'n6']) } },
    levels: { current: 5 },
    nowMs: () => 0,
  });
  health.onCondition('n1', [Tag.condition, null, false, ['n2', 0, 'unreachable']]);
  health.onCondition('n3', [Tag.condition, null, false, ['n5', 0, 'unreachable', 'n6', 0, 'unreachable']]);
  expect(health.bestConnectedFirst(serving)).toEqual(['n4', 'n3', 'n1', 'n2']);
});
