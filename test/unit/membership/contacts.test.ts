import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { Watermarks } from '../../../node/commit/coordinator/watermarks.ts';
import { Contacts } from '../../../node/membership/contacts.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { ScriptedOutbox } from '../commit/scripted-outbox.ts';
import { viewOf } from '../commit/topologies.ts';

/** With one replica, no two nodes share a group. */
function open(nodes: number, level: number) {
  const clock = { nowMs: 0 };
  const topology = new Topology(viewOf(nodes, 1), 'n1');
  return {
    clock,
    topology,
    contacts: new Contacts({ topology, levels: { current: level }, nowMs: () => clock.nowMs }),
  };
}

it.each([
  [6, 2, true],
  [6, 1, false],
  [5, 2, false],
])('among %i nodes at level %i some are distant: %s', (nodes, level, expected) => {
  expect(open(nodes, level).contacts.isDistant('n2')).toBe(expected);
});

it('a node counts as close for three seconds after it connects or is sent a non-routine message', () => {
  const { clock, contacts } = open(6, 2);
  const distant = (): string[] => ['n1', 'n2', 'n3', 'n4'].filter((node) => contacts.isDistant(node));
  contacts.met('n2');
  contacts.sent('n3', [Tag.vote]);
  for (const tag of [Tag.marks, Tag.claims]) contacts.sent('n4', [tag]);
  expect(distant()).toEqual(['n4']);
  clock.nowMs = 2_999;
  expect(distant()).toEqual(['n4']);
  clock.nowMs = 3_000;
  expect(distant()).toEqual(['n2', 'n3', 'n4']);
});

it('marks go to close nodes at once, and to distant ones later, once', () => {
  const { topology, contacts } = open(6, 2);
  const outbox = new ScriptedOutbox();
  const commits = { lowestPending: 9 };
  const watermarks = new Watermarks({
    topology,
    contacts,
    outbox,
    commits,
    coordinator: { marks: (lowest) => [Tag.marks, lowest, []] },
  });
  const toldIn = (ticks: number): string => {
    for (let i = 0; i < ticks; i++) watermarks.tick();
    return outbox
      .take()
      .map(([to]) => to)
      .join();
  };
  contacts.sent('n3', [Tag.prepare]);
  expect([toldIn(1), toldIn(28), toldIn(1), toldIn(60)]).toEqual(['n1,n3', '', 'n2,n4,n5,n6', '']);
});
