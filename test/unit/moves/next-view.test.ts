import { describe, expect, it } from 'vitest';
import { decodeView, encodeView } from '../../../client/wire/placement/full-view-codec.ts';
import { groupsIn, listOf } from '../../../client/wire/placement/full-view.ts';
import { successorBy } from '../../../client/wire/placement/proposal.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { isAtRest } from '../../../node/moves/next-view.ts';
import { end, founded, goalOf, groupIn, steps, towards, type Exceptions } from './stage.ts';

const first = new Set([0]);
const replacing = towards(founded('abc'), 'abd');

describe('the rebalance coordinator', () => {
  it.each([
    'a b',
    'a ab abc',
    'ab abc ac',
    'abc abd',
    'abc bcd cde def',
    'abc abcd abcde',
    'abcde abce abc',
    'abc ac a',
  ])('changes one replica at a time: %s', (way) => {
    const groups = way.split(' ');
    const views = steps(towards(founded(groups[0]!), groups.at(-1)!));
    expect([...new Set(views.map(groupIn))]).toEqual(groups);
    expect(
      views
        .at(-1)
        ?.members.map(({ id }) => id)
        .join(''),
    ).toBe(groups.at(-1));
    expect(isAtRest(views.at(-1)!)).toBe(true);
    for (const view of views) expect(decodeView(encodeView(view))).toEqual(view);
  });

  it.each<[string, Exceptions]>([
    ['the learner has no copy', { d: { copied: new Set() } }],
    ['a remaining replica is down', { b: null }],
    ['a remaining replica is out of sync', { b: { outOfSync: first } }],
    ['a transaction is blocked', { c: { blocked: first } }],
  ])('does not switch while %s', (_why, exceptions) => expect(groupIn(end(replacing, exceptions))).toBe('abc'));

  it('records a joining node’s disk in a view before the one that gives it a partition', () => {
    const named = steps(replacing).find(({ members }) => members.at(-1)?.disk === 'd');
    expect(groupIn(named!)).toBe('abc');
  });

  it('removes a second replica only when all remaining ones have resynced', () => {
    expect(groupIn(end(towards(founded('abcde'), 'abc'), { b: { unsettled: first } }))).toBe('abce');
  });

  it('replaces a new replica that dies, although its move is not settled', () => {
    const waiting = end(replacing, { d: { unsettled: first, outOfSync: first } });
    const over = end(towards(waiting, 'abc', { dead: ['d'] }));
    expect([groupIn(waiting), groupIn(over), over.gone.map(({ id }) => id)]).toEqual(['abd', 'abc', ['d']]);
  });

  it('has new replicas syncing in at most a quarter of the partitions', () => {
    const all = new Set(Array(256).keys());
    expect(end(towards(founded('abc', 256), 'abd'), { d: { outOfSync: all, unsettled: all } }).moves).toHaveLength(64);
  });

  it.each([
    [0, 256],
    [32, 480],
    [33, 256],
  ])('with %i of a slice of 256 lagging, has switched %i of 1,024 partitions', (lagging, switched) => {
    const copied = new Set(Array.from({ length: lagging === 0 ? 256 : 1_024 }, (_, partition) => partition));
    const late = new Set([...copied].filter((partition) => partition < lagging || partition >= 256));
    const waiting = end(towards(founded('abc', 1_024), 'abd'), { d: { copied, outOfSync: late, unsettled: late } });
    expect(groupsIn(waiting).filter((group) => group.includes('d'))).toHaveLength(switched);
  });

  it('syncs one new replica at a time, because a transaction on both partitions needs a majority in each', () => {
    const goal = goalOf('abcde', 256);
    const groups = Array.from({ length: 256 }, (_, partition) => [...(['abd', 'ade'][partition] ?? 'abc')]);
    const replicas = listOf(goal.members, groups);
    const change = towards(founded('abc', 256), 'abcde', { goal: { ...goal, replicationFactor: 3, replicas } });
    const lagging = { outOfSync: new Set([0, 1]), unsettled: new Set([0, 1]) };
    const waiting = end(change, { d: { ...lagging, copied: first }, e: lagging });
    expect(waiting.moves.map(({ partition, added }) => [partition, added])).toEqual([[0, 'd']]);
    expect(
      groupsIn(end(waiting))
        .slice(0, 2)
        .map((group) => group.join('')),
    ).toEqual(['abd', 'ade']);
  });

  it.each<[string, Exceptions]>([
    ['its group is needed', { a: { needs: 1 } }],
    ['it is down', { c: null }],
    ['it has coordinated', { a: { coordinators: ['c'] } }],
  ])('removes no member while %s', (_why, exceptions) => {
    expect(end(replacing, exceptions)).toMatchObject({ change: null, gone: [] });
  });

  it('records a member’s address, unless that address was taken from it or belongs to another member', () => {
    const replaced = successorBy(founded('abc'), { basis: 1, id: 'c', url: 'ws://new:1' });
    const urls = ['ws://newer:1', 'ws://c:7101', 'ws://a:7101'].map(
      (url) => end(replaced, { c: { url } }).members[2]?.url,
    );
    expect(urls).toEqual(['ws://newer:1', 'ws://new:1', 'ws://new:1']);
  });
});

describe('the newest view', () => {
  it('gives the replica groups of all views that are still needed', () => {
    const views = steps(towards(founded('abc'), 'defgh'), { a: { needs: 1 } });
    const topology = new Topology(views.at(-1)!, 'a');
    expect(views.map(({ epoch }) => topology.at(epoch).groupOf(0).members.join(''))).toEqual(views.map(groupIn));
    expect([topology.isMine(0), topology.vouchesFor(0), topology.keeps(0)]).toEqual([false, false, true]);
  });
});
