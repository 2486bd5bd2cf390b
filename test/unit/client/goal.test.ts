/** Where partitions go in a membership change, and that few of them move. */
import { describe, expect, it } from 'vitest';
import { planFor, type ChangePlan } from '../../../client/admin/change-plan.ts';
import { isSatisfied, type ChangeRequest } from '../../../client/admin/membership/change-request.ts';
import { fullViewOf, groupsIn, listOf, type FullView, type Goal } from '../../../client/wire/placement/full-view.ts';
import { Placement } from '../../../client/wire/placement/placement.ts';
import { successorBy, type GoalProposal } from '../../../client/wire/placement/proposal.ts';
import type { Member, View } from '../../../client/wire/placement/view.ts';
import { chainOf } from '../../../node/membership/chain.ts';

const node = (n: number, zone: string | null = null): Member => ({
  id: `n${n}`,
  url: `ws://n${n}:7101`,
  weight: 1,
  zone,
});
const goalOf = ({ proposal }: ChangePlan): Goal => (proposal as GoalProposal).goal;

function configured(nodes: number, replicationFactor = Math.min(3, nodes), zones = ''): View {
  const members = Array.from({ length: nodes }, (_, i) => node(i + 1, zones[i])).sort((a, b) => (a.id < b.id ? -1 : 1));
  return { epoch: 1, cluster: 'c', partitions: 1_024, replicationFactor, members };
}

function founded(...shape: Parameters<typeof configured>): FullView {
  const view = configured(...shape);
  const replicas = chainOf(view);
  return fullViewOf(replicas === null ? view : { ...view, replicas });
}

const ended = (plan: ChangePlan): FullView =>
  fullViewOf({ epoch: 1, cluster: 'c', partitions: 1_024, ...goalOf(plan) });

/** Returns the view after `partitions` of the partitions have reached their target. */
function underWay(plan: ChangePlan, partitions: number): FullView {
  const view = successorBy(plan.view, plan.proposal);
  const members = view.members.map((member) =>
    member.state === 'joining' ? { ...member, state: 'in' as const } : member,
  );
  const groups = [...groupsIn(goalOf(plan)).slice(0, partitions), ...groupsIn(view).slice(partitions)];
  return { ...view, members, replicas: listOf(members, groups) };
}

/** The largest deviation of any node from an equal share, as a fraction of that share. */
function imbalanceOf({ nodes, shape }: ChangePlan): number {
  const share = (1_024 * shape.replicationFactor) / shape.members.length;
  return Math.max(
    ...nodes
      .filter(({ id }) => shape.members.some((each) => each.id === id))
      .map(({ after }) => Math.abs(after / share - 1)),
  );
}

describe('a chain', () => {
  it('grows to 64 nodes and shrinks again, moving at most 1.5 times the minimum each time, and stays balanced', () => {
    let view = founded(3);
    for (let nodes = 4; nodes <= 64; nodes++) {
      const plan = planFor(view, { join: [node(nodes)] });
      expect(plan.copies).toBeLessThanOrEqual((1.5 * 3_072) / nodes);
      expect(imbalanceOf(plan)).toBeLessThan(nodes <= 16 ? 0.02 : 0.1);
      view = ended(plan);
      expect([view.placement, view.replicas.groups.length]).toEqual(['chain', nodes]);
    }
    for (let nodes = 64; nodes > 3; nodes--) {
      const leaver = 7_919 % nodes;
      const plan = planFor(view, { drain: [view.members[leaver]!.id] });
      expect(plan.copies).toBeLessThanOrEqual(1.5 * plan.nodes[leaver]!.before);
      expect(imbalanceOf(plan)).toBeLessThan(nodes <= 12 ? 0.02 : 0.2);
      view = ended(plan);
    }
    expect(view.replicas.groups).toHaveLength(1);
  });

  it.each([
    [4, 3],
    [10, 3],
    [30, 3],
    [63, 3],
    [6, 2],
    [30, 2],
    [8, 5],
    [20, 5],
  ])('does the same when created with %i nodes and %i replicas', (n, r) => {
    const view = founded(n, r);
    expect(planFor(view, {}).copies).toBe(0);
    expect(planFor(view, { join: [node(n + 1)] }).copies).toBeLessThanOrEqual((1.5 * 1_024 * r) / (n + 1));
    const drain = planFor(view, { drain: ['n1'] });
    expect(drain.copies).toBeLessThanOrEqual(1.5 * drain.nodes[0]!.before);
  });

  it('of five nodes moves only the drained node’s share, apart from rounding', () => {
    expect(planFor(founded(5), { drain: ['n5'] }).copies).toBeLessThan((1.02 * 3_072) / 5);
  });

  it('gives a joining node the place of a leaving one', () => {
    const { nodes } = planFor(founded(8), { join: [node(9)], drain: ['n3'] });
    expect(nodes.filter(({ gains }) => gains > 0)).toEqual([{ id: 'n9', before: 0, after: 384, gains: 384, loses: 0 }]);
  });

  it('only adds copies when replicas are increased, and only removes them when they are reduced', () => {
    const more = planFor(founded(8), { replicas: 5 });
    expect([more.copies, planFor(ended(more), { replicas: 3 }).copies]).toEqual([2_048, 0]);
  });

  it.each<[string, ChangeRequest, string]>([
    ['abc', { join: [node(4, 'a'), node(5, 'b'), node(6, 'c')] }, 'chain'],
    ['aabbcc', { join: [node(7, 'c'), node(8, 'a'), node(9, 'b')] }, 'chain'],
    ['abcdabcd', { join: [node(9, 'a')] }, 'chain'],
    ['abcdabcd', { drain: ['n2'] }, 'chain'],
    ['abcdef', { zones: { n2: 'a' } }, 'chain'],
    ['abcabc', { zones: { n2: 'a' } }, 'ring'],
    ['abcabc', { drain: ['n1'] }, 'ring'],
  ])('keeps replicas in distinct zones: %s, %j', (zones, request, placement) => {
    const plan = planFor(founded(zones.length, 3, zones), request);
    const zoneOf = new Map(plan.shape.members.map(({ id, zone }) => [id, zone]));
    expect(groupsIn(goalOf(plan)).filter((group) => new Set(group.map((id) => zoneOf.get(id))).size < 3)).toEqual([]);
    expect([plan.shape.placement, plan.remarks.length]).toEqual([placement, Number(placement === 'ring')]);
  });

  it('becomes a ring if weights are unequal, and reports that', () => {
    const { shape, remarks, nodes } = planFor(founded(7), { weights: { n1: 2 } });
    expect([shape.placement, remarks]).toEqual(['ring', [expect.stringMatching(/to ring.*equal weights/)]]);
    expect(nodes[0]!.after).toBeGreaterThan(1.4 * nodes[1]!.after);
  });
});

describe('a ring', () => {
  it.each([4, 10, 30, 63])('of %i nodes stays a ring, and moves only the share of a joining or leaving node', (n) => {
    const plan = planFor(fullViewOf(configured(n)), { join: [node(n + 1)] });
    const ring = new Placement(configured(n + 1));
    expect(groupsIn(goalOf(plan))).toEqual(
      Array.from({ length: 1_024 }, (_, partition) => ring.coordinatorsOf(partition)),
    );
    expect(plan.copies).toBe(plan.nodes.find(({ before }) => before === 0)?.after);
    const drain = planFor(plan.view, { drain: ['n1'] });
    expect(drain.copies).toBe(drain.nodes[0]?.before);
  });

  it('becomes a balanced chain on request, and keeps most replicas in place', () => {
    const plan = planFor(fullViewOf(configured(7)), { placement: 'chain' });
    expect(goalOf(plan).replicas.groups).toHaveLength(7);
    expect(imbalanceOf(plan)).toBeLessThan(0.01);
    expect(plan.copies).toBeLessThan(3_072 / 3);
  });
});

describe('a change request', () => {
  it.each([
    [1, 1, undefined, 2, 'ring'],
    [2, 2, undefined, 3, 'ring'],
    [3, 3, undefined, 3, 'chain'],
    [5, 5, undefined, 5, 'chain'],
    [1, 1, 1, 1, 'chain'],
    [2, 1, undefined, 1, 'chain'],
    [3, 2, undefined, 2, 'chain'],
  ])(
    'to join %i nodes with %i replicas, requesting %s, gives %i replicas on the %s',
    (n, r, replicas, replicationFactor, placement) => {
      expect(planFor(founded(n, r), { join: [node(9)], replicas }).shape).toMatchObject({
        replicationFactor,
        placement,
      });
    },
  );

  it.each<[number, ChangeRequest]>([
    [3, { join: [node(4)] }],
    [9, { join: [node(10)] }],
    [30, { join: [node(31)] }],
    [9, { drain: ['n4'] }],
    [30, { drain: ['n4'] }],
    [4, { drain: ['n4'] }],
    [9, { weights: { n1: 2 } }],
    [9, { replicas: 5 }],
    [9, { drain: ['n2', 'n3'] }],
  ])('on %i nodes, %j, is aborted by reversing the completed moves', (n, request) => {
    const plan = planFor(founded(n), request);
    const before = groupsIn(plan.view);
    for (const partitions of [0, 100, 500, 1_000]) {
      const view = underWay(plan, partitions);
      const moved = groupsIn(view).flatMap((group, partition) =>
        before[partition]!.filter((id) => !group.includes(id)),
      ).length;
      const back = planFor(view, { abort: true });
      expect(back.shape).toEqual(view.change?.from);
      expect(back.copies).toBeLessThanOrEqual(1.1 * moved);
      expect([
        isSatisfied(plan.view, request),
        isSatisfied(view, request),
        isSatisfied(underWay(back, 0), request),
      ]).toEqual([false, true, false]);
    }
  });

  it('to abort excludes nodes that have been declared dead since', () => {
    const joining = underWay(planFor(founded(5), { join: [node(6)] }), 0);
    const { shape } = planFor(underWay(planFor(joining, { dead: ['n2'] }), 0), { abort: true });
    expect(shape.members.map(({ id }) => id)).toEqual(['n1', 'n3', 'n4', 'n5']);
  });

  it.each<[unknown, string]>([
    [{ drain: ['n9'] }, 'There is no node n9'],
    [{ weights: { n9: 2 } }, 'There is no node n9'],
    [{ drain: ['n1', 'n2'] }, '3 replicas of each key need as many members, and there would be 2'],
    [{ drain: ['n1', 'n2', 'n3', 'n4'] }, 'No member would be left'],
    [{ dead: ['n1', 'n2'], replicas: 2 }, 'have no majority'],
    [{ drain: 'n1' }, 'drain: an array expected'],
    [{ replicas: 1.5 }, 'replicas: a whole number'],
    [{ weights: { n1: 0 } }, 'the weight of n1: a number from 0.1 to 16'],
    [{ weights: { n1: 2 }, placement: 'chain' }, 'a chain needs equal weights'],
    [{ zones: { n1: '' } }, 'the zone of n1'],
    [{ join: [node(1)] }, 'n1 is already a member'],
    [{ join: [node(5), node(5)] }, 'each once'],
    [{ join: [{ id: 'n 5', url: 'ws://n5:1' }] }, 'letters, digits and hyphens'],
    [{ join: [{ id: 'n5', url: 'n5' }] }, 'ws://host:port'],
    [{ replace: 'n1', url: 'ws://n2:7101' }, 'is the address of node n2'],
    [{ abort: true }, 'No change is under way'],
    [{ abort: false }, 'abort: true expected'],
    [{ leave: ['n1'] }, 'there is no option leave'],
  ])('%j is refused: %s', (request, why) => {
    expect(() => planFor(founded(4), request as ChangeRequest)).toThrow(why);
  });
});
