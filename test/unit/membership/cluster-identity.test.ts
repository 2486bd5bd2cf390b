import { describe, expect, it } from 'vitest';
import { ClusterChoice } from '../../../client/connection/cluster-choice.ts';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { decodeHandshake, encodeHandshake } from '../../../client/wire/transport/handshake-codec.ts';
import { Handshakes } from '../../../node/membership/handshakes.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { decodeTimeline, newTimeline } from '../../../node/store/identity/stored-timeline.ts';
import { viewOf } from '../commit/topologies.ts';
import { identityOf } from './identities.ts';

const [ours, theirs] = ['a', 'b'].map((digit) => digit.repeat(32));
const otherDisk = { storeId: 'other disk', incarnation: 9, rebornAt: 0, nonce: 1, position: 0 };
const overWire = (greeting) => decodeHandshake(encodeHandshake(greeting), 2, true);

function nodeOf(self, stored, known = otherDisk) {
  const clusterIdentity = identityOf(self, stored);
  const introductions = new Handshakes(
    {
      topology: new Topology(viewOf(3), self),
      identity: { storeId: `disk of ${self}`, incarnation: 1, rebornAt: 0, nonce: 1 },
      openedAt: 2 ** 32 + 512,
      levels: { current: 2, known: 2, met: () => {}, objectionTo: () => null },
      placement: { viewIn: () => viewOf(3), meet: () => null, clusterIdentity },
      histories: { latestOf: () => known },
    },
    () => false,
    () => false,
  );
  const answerTo = (dialer) => overWire(introductions.judgeHello(overWire(dialer.introductions.hello(self, 2, false))));
  return { clusterIdentity, introductions, answerTo };
}

describe('nodes', () => {
  it('refuse a node of another cluster, and never report a disk loss to it', () => {
    expect(nodeOf('n2', ours).answerTo(nodeOf('n1', theirs)).slice(1, 2)).toEqual(['wrong-cluster']);
    const welcome = nodeOf('n2', theirs, null).answerTo(nodeOf('n1', null));
    expect(nodeOf('n1', ours).introductions.judgeWelcome('n2', welcome)?.[1]).toBe('wrong-cluster');
  });

  it('still report a disk loss to a node of their own cluster, which accepts the report', () => {
    const dialer = nodeOf('n1', ours);
    const [, code, message] = nodeOf('n2', ours).answerTo(dialer);
    expect(code).toBe('stale-incarnation');
    expect(dialer.clusterIdentity.credibleReason({ code, message }, false)).toMatch(/has lost its later state$/);
  });

  it('accept a disk that they know, whatever identity it sends', () => {
    const known = { ...otherDisk, storeId: 'disk of n1', incarnation: 1 };
    expect(nodeOf('n2', ours, known).answerTo(nodeOf('n1', theirs))[3]).toBe('n2');
  });

  it('that are empty join one cluster only', () => {
    const empty = nodeOf('n2', null, null);
    expect(empty.answerTo(nodeOf('n1', ours))[3]).toBe('n2');
    expect(empty.answerTo(nodeOf('n3', theirs))[1]).toBe('wrong-cluster');
  });
});

describe('a node of 0.2.0 with an unknown disk', () => {
  const old = { node: 'n1', storeId: 'new', incarnation: 20, rebornAt: 0, nonce: 1, position: 2 ** 32, view: null };

  it.each([
    ['that is empty', { view: { epoch: 1, isProposed: true } }, undefined],
    ['that was just restored', { rebornAt: 20 }, undefined],
    ['that was bootstrapped elsewhere and never restarted', {}, 'wrong-cluster'],
    ['that lost a disk in another cluster', { rebornAt: 15, position: 2 ** 32 + 512 }, 'wrong-cluster'],
    ['that is no member', { node: 'n4', view: { epoch: 7 } }, 'not-ready'],
  ])('%s', (_what, facts, code) => {
    expect(identityOf('n2', ours).objectionTo({ ...old, ...facts }, otherDisk)?.[1]).toBe(code);
  });

  it('is believed only if it knows this disk, or nothing is at stake', () => {
    const about = (disk) => ({
      code: 'stale-incarnation',
      message: `known with disk ${disk}; now it comes with disk disk of n2`,
    });
    expect(identityOf('n2', ours).credibleReason(about('another'), true)).toBeNull();
    expect(identityOf('n2', ours).credibleReason(about('disk of n2'), true)).not.toBeNull();
    expect(identityOf('n2', ours, Infinity).credibleReason(about('another'), true)).not.toBeNull();
    expect(identityOf('n2', ours).credibleReason({ code: 'removed', message: 'gone' }, false)).toBeNull();
  });
});

it('the identity outlasts timelines, and is the first timeline of a 0.2.0 directory', () => {
  let count = 0;
  const first = decodeTimeline(newTimeline(() => ++count, false, null));
  const second = decodeTimeline(newTimeline(() => ++count, true, first.clusterIdentity));
  expect(first).toEqual({ id: first.id, clusterIdentity: first.id, isRestored: false });
  expect(second).toMatchObject({ clusterIdentity: first.id, isRestored: true });
  expect(second.id).not.toBe(first.id);
});

it('a client follows the identity that most addresses report', () => {
  const welcome = nodeOf('n2', null, null).answerTo(nodeOf('n1', null));
  const choice = new ClusterChoice();
  const validate = (url, clusterIdentity) => choice.validate(url, addNames(welcome, { clusterIdentity }));
  expect([
    validate('stray', theirs),
    validate('a', ours),
    validate('b', ours),
    validate('stray', theirs),
    validate('new', ''),
  ]).toEqual(['accept', 'refuse', 'switch', 'refuse', 'accept']);
  for (const url of ['a', 'b', 'stray']) choice.forget(url);
  expect(validate('a', 'restored')).toBe('switch');
});
