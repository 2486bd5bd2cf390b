import { expect, it } from 'vitest';
import { decodeHandshake, encodeHandshake } from '../../../client/wire/transport/handshake-codec.ts';
import type { Welcome } from '../../../client/wire/messages/messages.ts';
import { Handshakes } from '../../../node/membership/handshakes.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { viewOf } from '../commit/topologies.ts';
import { identityOf } from './identities.ts';

const nodeOf = (self: string, known: number, { url, isConnected = false } = {}): Handshakes =>
  new Handshakes(
    {
      topology: new Topology(viewOf(3), self),
      identity: { storeId: self, incarnation: 1, rebornAt: 0, nonce: 1 },
      url,
      openedAt: 0,
      levels: { current: 1, known, met: () => {}, objectionTo: () => null },
      placement: { viewIn: () => viewOf(3), meet: () => null, clusterIdentity: identityOf(self) },
      histories: { latestOf: () => null },
    },
    () => isConnected,
    () => false,
  );

it.each([
  [1, 2, undefined],
  [2, 1, undefined],
  [2, 2, 'not-ready'],
])(
  'a node at level %i that connects to one at level %i with protocol version 1 rejects it with: %s',
  (ours, theirs, rejection) => {
    const dialer = nodeOf('n1', ours);
    const welcome = decodeHandshake(
      encodeHandshake(nodeOf('n2', theirs).judgeHello(dialer.hello('n2', 1, false))),
      2,
    ) as Welcome;
    expect(dialer.judgeWelcome('n2', welcome)?.[1]).toBe(rejection);
  },
);

it('a knock displaces no session, and must come from the configured address', () => {
  const answer = (url: string, isConnected: boolean) =>
    nodeOf('n1', 2, { isConnected }).judgeHello(nodeOf('n2', 2, { url }).hello('n1', 2, true));
  const { url } = viewOf(3).members[1];
  expect(answer(url, false)[3]).toBe('n1');
  expect(answer(url, true)[2]).toContain('connected already');
  expect(answer('ws://copy:1', false)[2]).toContain('the configuration has');
});
