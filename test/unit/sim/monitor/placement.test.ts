/** Which nodes may communicate, given the placements in their handshakes. */
import { expect, it } from 'vitest';
import { Tag } from '../../../../client/wire/messages/messages.ts';
import { protocolVersion } from '../../../../client/wire/release.ts';
import { withNames } from '../../../../client/wire/transport/handshake-codec.ts';
import { PlacementIsOne } from '../../../../node/testing/monitor/rules/placement.ts';
import { failuresIn, viewOf } from './stage.ts';

const ring = viewOf(3, 1);
const listed = { ...ring, replicas: { groups: [[0, 1, 2]], groupOf: [0] } };
const mismatch = ['broken-word: n2 communicates with n1, which has another placement'];

it.each([
  ['may talk to a peer with the same list', listed, []],
  ['may talk to a peer with a later view, whose hello omits the list', { ...ring, epoch: 2 }, []],
  ['must not talk to a peer whose first view has no list', ring, mismatch],
  ['must not talk to a peer that sends no view', undefined, mismatch],
])('a node with a replica list %s', (_what, view, expected) => {
  const failures = failuresIn(
    (findings, history) => [new PlacementIsOne(findings, history)],
    [
      ['n1', 'n2', withNames([Tag.hello, protocolVersion, 'test', 'n1', 'a', 1, 0, 7, 0, 'n2', 2], { view })],
      ['n2', 'n1', [Tag.welcome, protocolVersion, 'test', 'n2', 'b', 1, 0, 8, 0, listed, 2], [Tag.claims, 1, []]],
    ],
  );
  expect(failures).toEqual(expected);
});
