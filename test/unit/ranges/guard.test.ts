import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { Levels, type LevelsOptions } from '../../../node/membership/levels.ts';
import { RangeGuard, type RangeGuardOptions } from '../../../node/ranges/guard.ts';

it.each([
  ['reaches nobody', {}, 'not-ready'],
  ['has not seen a member that may have raised the level', { n2: 3 }, 'not-ready'],
  ['reaches a member with the first release', { n2: 1 }, 'not-supported'],
  ['waits with all members for the level to rise', { n2: 3, n3: 3 }, 'not-supported'],
])('at level 1, a node that %s', (_, programs, code) => {
  const topology = { view: { partitions: 1 }, active: ['n1', 'n2', 'n3'], self: 'n1' };
  const levels = new Levels({
    topology,
    known: 3,
    format: { level: 1 },
    settleMs: 1_000,
    nowMs: () => 0,
  } as unknown as LevelsOptions);
  for (const [node, level] of Object.entries(programs)) levels.met(node, level as number);
  const guard = new RangeGuard({
    topology,
    outbox: { isUp: (id: string) => id in programs },
    levels,
    store: { ownIdentity: { isBootstrapping: false }, syncState: { count: 0 } },
  } as unknown as RangeGuardOptions);
  expect(guard.refusalOf([Tag.range, 1, 1_000, 1, 'a', 'b', 0, 1, 0, 1, 0, null])?.[2]).toBe(code);
});
