/** The placement and the moves while members are out. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { planFor } from '../../client/admin/change-plan.ts';
import { replicasByNode } from '../../client/admin/goal.ts';
import { decodeView, encodeView } from '../../client/wire/placement/full-view-codec.ts';
import { fullViewOf, groupsIn, listOf, mustMakeRoom, type FullView } from '../../client/wire/placement/full-view.ts';
import { successorBy } from '../../client/wire/placement/proposal.ts';
import { homeOf } from '../../client/wire/placement/stand-ins.ts';
import type { MemberState } from '../../node/healing/member-state.ts';
import { gainsOf, improved, nextStep, replanned } from '../../node/healing/next-step.ts';
import { Situation } from '../../node/healing/situation.ts';
import { chainOf } from '../../node/membership/chain.ts';
import { nextView } from '../../node/moves/next-view.ts';

function cluster(nodes: number, replicationFactor = 3, partitions = 128): FullView {
  const ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
  const members = ids.map((id) => ({ id, url: `ws://${id}:1`, weight: 1, zone: null }));
  const view = { epoch: 1, cluster: 'shop', partitions, replicationFactor, members };
  const full = fullViewOf({ ...view, replicas: chainOf(view) ?? undefined });
  return { ...full, members: full.members.map((member) => ({ ...member, disk: member.id })) };
}

const others = (view: FullView, absent: string[]) => view.members.filter(({ id }) => !absent.includes(id));

function situationOf(view: FullView, lost: string[], more: (id: string) => Partial<MemberState>, cuts: string[] = []) {
  const flags = { hasBlocked: false, isWritable: true, hasLeftovers: false, dataBytes: 0, roomBytes: Infinity };
  const verdicts = { lost, longLost: [], suspended: [], back: [] };
  const state = { epoch: view.epoch, outOfSync: new Set<number>(), isStalled: false, ...verdicts, ...flags };
  return new Situation(view, new Map(others(view, lost).map(({ id }) => [id, { ...state, ...more(id) }])), {
    faultOf: (id) => (lost.includes(id) ? 'unreachable' : null),
    isLinkBroken: (one, other) => cuts.includes([one, other].sort().join('-')),
  });
}

function step(view: FullView, lost: string[], more: Partial<MemberState> = {}) {
  return nextStep(
    situationOf(view, lost, () => more),
    0,
  );
}

/** The reports of members that have copied and settled everything. */
function reports(view: FullView, absent: string[]) {
  const none = new Set<number>();
  const copied = new Set(groupsIn(view).keys());
  const report = { needs: view.epoch, copied, outOfSync: none, unsettled: none, blocked: none, coordinators: [] };
  return new Map(others(view, absent).map(({ id, url }) => [id, { ...report, disk: id, url }]));
}

function finish(view: FullView, absent: string[]): FullView {
  const next = nextView(view, reports(view, absent));
  return next === null ? view : finish(decodeView(encodeView(next)) as FullView, absent);
}

describe('an evacuation', () => {
  it('copies only the lost replicas, spreads them evenly, and is undone exactly', async () => {
    const sizes = [fc.constantFrom(3, 5), fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 4 })] as const;
    const property = fc.property(...sizes, (replicas, spare, number) => {
      const home = cluster(replicas + spare, replicas);
      const lost = `n${number}`;
      const begun = step(home, [lost]).next!;
      expect(begun.change!.moves).toBe(replicasByNode(groupsIn(home)).get(lost));
      const healed = finish(begun, [lost]);
      const shares = [...replicasByNode(groupsIn(healed)).values()];
      expect(shares).toHaveLength(home.members.length - 1);
      expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(3);
      expect(healed).toMatchObject({ change: null, moves: [], placement: home.placement, proposedAt: 1 });
      const returned = finish(step(healed, [], { back: [lost] }).next!, []);
      expect([groupsIn(returned), returned.home]).toEqual([groupsIn(home), undefined]);
    });
    await fc.assert(property, { numRuns: 12, seed: 1 });
  });

  it('switches the partitions with the fewest live replicas first', () => {
    const lost = ['n6', 'n7'];
    const begun = step(cluster(7, 5), lost).next!;
    const { moves } = nextView(begun, reports(begun, lost), 4)!;
    expect(moves).toHaveLength(4);
    for (const { partition } of moves) expect(groupsIn(begun)[partition]).toEqual(expect.arrayContaining(lost));
  });

  it('counts the size of the partitions against the room on each disk', () => {
    const view = cluster(4);
    const stepWith = (roomBytes: number) => step(view, ['n2'], { dataBytes: 9_600, roomBytes });
    expect(stepWith(99).obstacles.get('n2')).toMatch(/n1, n3, n4/);
    expect(stepWith(3_100).next?.change?.moves).toBe(3 * 31);
    expect(stepWith(3_200).next?.change?.moves).toBe(3 * 32);
  });

  it('turns from a full receiver to others, but not back to one that was full', () => {
    const turn = (view: FullView, full: string, ...earlier: string[]) => {
      const situation = situationOf(view, ['n2'], (id) => ({ roomBytes: id === full ? 0 : 1e9 }));
      return replanned(situation, new Set([full, ...earlier]));
    };
    const next = turn(step(cluster(5), ['n2']).next!, 'n5')!;
    expect(gainsOf(next, next.change!.to).has('n5')).toBe(false);
    expect(turn(next, 'n5')).toBeNull();
    const last = turn(next, 'n4', 'n5')!;
    expect(gainsOf(last, last.change!.to).has('n5')).toBe(false);
    expect(turn(last, 'n4', 'n5')).toBeNull();
    expect(turn(last, 'n4')).not.toBeNull();
  });

  it('turns from a receiver that makes no progress for an unknown reason', () => {
    const begun = step(cluster(5), ['n2']).next!;
    const situation = situationOf(begun, ['n2'], (id) => ({ isStalled: id === 'n5' }));
    const next = replanned(situation, new Set(['n5']))!;
    expect(gainsOf(next, next.change!.to).has('n5')).toBe(false);
  });

  it('goes on elsewhere if a new replica loses a source during its resync', () => {
    const begun = step(cluster(9), ['n1', 'n6']).next!;
    const switched = nextView(begun, reports(begun, ['n1', 'n6']), 1)!;
    const [{ partition, added }] = switched.moves;
    const source = groupsIn(switched)[partition].find((id) => id !== added)!;
    const all = reports(switched, ['n1', 'n6', source]);
    all.set(added!, { ...all.get(added!)!, outOfSync: new Set([partition]), unsettled: new Set([partition]) });
    expect(nextView(switched, all, 1)?.moves).toHaveLength(2);
  });

  it('never makes room in the view at the cost of votes that a lost majority needs', () => {
    const moves = Array(16_384).fill({ epoch: 2, partition: 0, added: null, removed: null, isSettled: true });
    const crowded = (lost: string[]) => ({ ...step(cluster(9), lost).next!, moves });
    expect(mustMakeRoom(crowded(['n1', 'n6']))).toBe(true);
    expect(mustMakeRoom(crowded(['n1', 'n2']))).toBe(false);
  });

  it('uses a member that returns, if no other is left', () => {
    const healed = finish(step(cluster(4), ['n2']).next!, ['n2']);
    expect(step(healed, ['n2', 'n3']).obstacles.get('n3')).toMatch(/too few members/);
    const swapped = finish(step(healed, ['n3'], { back: ['n2'] }).next!, ['n3']);
    expect([...replicasByNode(groupsIn(swapped)).keys()].sort()).toEqual(['n1', 'n2', 'n4']);
  });

  it('uses a member that most of the live voters reach, if no other is left', () => {
    const healed = finish(step(cluster(5, 4), ['n4']).next!, ['n4']);
    const reachedBy = (ids) => situationOf(healed, ['n1'], (id) => ({ back: ids.includes(id) ? ['n4'] : [] }));
    expect(nextStep(reachedBy(['n3']), 0).next).toBeNull();
    const swapped = finish(nextStep(reachedBy(['n3', 'n5']), 0).next!, ['n1']);
    expect([...replicasByNode(groupsIn(swapped)).keys()].sort()).toEqual(['n2', 'n3', 'n4', 'n5']);
  });

  it('ends although the member still reports a transaction that it cannot decide', () => {
    let view = step(cluster(4, 3, 4), ['n2']).next!;
    for (let next: FullView | null = view; next !== null;) {
      view = next;
      const all = reports(view, []);
      next = nextView(view, all.set('n2', { ...all.get('n2')!, needs: 1, blocked: new Set([0, 1, 2, 3]) }));
    }
    expect([view.members[1].out, view.moves]).toEqual(['released', []]);
  });

  it('cannot be aborted, but yields to an operator’s goal', () => {
    const begun = step(cluster(6), ['n2']).next!;
    expect(() => planFor(begun, { abort: true })).toThrow(/dtp maintenance/);
    const { nodes, shape } = planFor(begun, { drain: ['n6'] });
    expect(nodes.filter(({ after }) => after === 0).map(({ id }) => id)).toEqual(['n2', 'n6']);
    expect(shape.members.map(({ id }) => id)).toContain('n2');
  });
});

describe.each([
  ['without zones', undefined],
  ['in the zone of a member that is alone there', ['a', 'a', 'b', 'b', 'c', 'c']],
])('a joining node %s', (_, zones) => {
  function joining(): FullView {
    const plain = cluster(5, 3, 16);
    const changed = (view, request) => successorBy(view, planFor(view, request).proposal);
    const placed = zones && { zones: Object.fromEntries(plain.members.map(({ id }, at) => [id, zones[at]])) };
    const before = placed ? finish(changed(plain, placed), []) : plain;
    return changed(before, { join: [{ id: 'n6', url: 'ws://n6:1', ...(zones && { zone: zones[5] }) }] });
  }
  const replan = (view: FullView, lost: string[], cuts: string[] = []) =>
    replanned(
      situationOf(view, lost, () => ({}), cuts),
      new Set(),
    );

  it.each(['n1', 'n2', 'n3', 'n4', 'n5'])('does not block the evacuation of %s, and gets its share later', (id) => {
    const view = joining();
    const absent = [id, 'n6'];
    const begun = step(view, absent).next!;
    const healed = finish(replan(begun, absent) ?? begun, absent);
    expect(groupsIn(healed).flat()).not.toContain(id);
    expect(
      improved(
        situationOf(healed, absent, () => ({})),
        new Set(),
      ),
    ).toBeNull();
    const returned = finish(step(finish(healed, [id]), [], { back: [id] }).next!, []);
    expect(groupsIn(returned)).toEqual(groupsIn(view.change!.to));
  });

  it('is bypassed for lost replicas if it cannot reach its sources', () => {
    const begun = step(joining(), ['n5']).next!;
    const next = replan(begun, ['n5'], ['n1-n6', 'n2-n6', 'n3-n6', 'n4-n6']) ?? begun;
    expect(groupsIn(finish(next, ['n5', 'n6'])).flat()).not.toContain('n5');
  });

  it('is bypassed for lost replicas if it has started, and is down without being evacuated', () => {
    const view = joining();
    const members = view.members.map((member) => ({ ...member, state: 'in' as const, disk: member.id }));
    const begun = step({ ...view, members }, ['n5']).next!;
    expect(groupsIn(finish(replan(begun, ['n5', 'n6']) ?? begun, ['n5', 'n6'])).flat()).not.toContain('n5');
  });

  it('does not block the replacement of a stand-in that is stuck after its switch', () => {
    const absent = ['n5', 'n6'];
    const advance = (view: FullView) => nextView(view, reports(view, absent), 1);
    let replaced = 0;
    for (let view = replan(step(joining(), absent).next!, absent); view !== null; view = advance(view)) {
      const move = view.moves.find(({ removed, isSettled }) => removed === 'n5' && !isSettled);
      if (move === undefined) continue;
      const { partition, added } = move;
      const cut = [added, groupsIn(view)[partition].find((id) => id !== added)].sort().join('-');
      const resyncing = (id: string) => ({ outOfSync: new Set(id === added ? [partition] : []) });
      const situation = situationOf(view, absent, resyncing, [cut]);
      const { change } = replanned(situation, new Set()) ?? view;
      expect(situation.obstacleTo(groupsIn(change!.to)[partition], partition)).toBeNull();
      replaced++;
    }
    expect(replaced).toBeGreaterThan(1);
  });

  it('keeps its planned share while it is down and no replica is lost', () => {
    expect(replan(joining(), ['n6'])).toBeNull();
  });
});

it('a removal settles without members that are out only if a majority has resynced', () => {
  const isSettledWithout = (out: string[]) => {
    const base = cluster(4, 3, 1);
    const view: FullView = {
      ...base,
      epoch: 2,
      members: base.members.map((member) => (out.includes(member.id) ? { ...member, out: 'paused' } : member)),
      replicas: listOf(base.members, [['n1', 'n2', 'n3']]),
      moves: [{ epoch: 2, partition: 0, added: null, removed: 'n4', isSettled: false }],
    };
    const change = { from: homeOf(view), to: homeOf(view), moves: 1 };
    return nextView({ ...view, change }, reports(view, out))?.moves[0].isSettled ?? false;
  };
  expect([isSettledWithout(['n1']), isSettledWithout(['n1', 'n2'])]).toEqual([true, false]);
});

describe.each(['zone', 'region'])('a %s of n5 and n6', (kind) => {
  const plain = cluster(6, 3, 16);
  const home = { ...plain, members: plain.members.map((member, i) => ({ ...member, [kind]: 'aabbcc'[i] })) };
  const next = (view, lost, faults, more = {}) => {
    const { states } = situationOf(view, [], () => ({ lost: [lost], ...more }));
    const fitness = { faultOf: (id) => faults[id] ?? null, isLinkBroken: (_by, id) => faults[id] === 'unreachable' };
    return nextStep(new Situation(view, states, fitness), 0).next;
  };

  it('waits for replaceZoneAfterMs while both are slow', () => {
    expect(next(home, 'n5', { n5: 'lagging', n6: 'late' })).toBeNull();
    expect(next(home, 'n5', { n5: 'lagging', n6: 'late' }, { longLost: ['n5'] })).not.toBeNull();
  });

  it('is not given up if they become slow one after another, but is if one is dead', () => {
    const view = finish(next(home, 'n5', { n5: 'lagging' }), []);
    expect(next(view, 'n6', { n6: 'lagging' })).toBeNull();
    expect(next(view, 'n6', { n6: 'unreachable' })).not.toBeNull();
    expect(next(view, 'n6', { n5: 'unreachable', n6: 'late' })).not.toBeNull();
  });

  it.each(['dead', 'joining'])('does not count a %s member as a slow machine', (state) => {
    const healed = finish(next(home, 'n5', { n5: 'lagging' }), []);
    const members = [...healed.members, { ...home.members[5], id: 'n7', url: 'ws://n7:1', state }];
    expect(next({ ...healed, members }, 'n6', { n5: 'unreachable', n6: 'lagging' })).not.toBeNull();
  });
});
