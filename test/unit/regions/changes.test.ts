import { expect, it } from 'vitest';
import { planFor } from '../../../client/admin/change-plan.ts';
import { isSatisfied } from '../../../client/admin/membership/change-request.ts';
import { describePlan } from '../../../client/cli/output/change-text.ts';
import { ReplicaGroups } from '../../../client/diagnosis/replicas.ts';
import { describeSurvival, survivalOf } from '../../../client/diagnosis/survival.ts';
import { groupsIn, type FullView } from '../../../client/wire/placement/full-view.ts';
import { successorBy } from '../../../client/wire/placement/proposal.ts';
import { configured, founded, namesIn, nine } from './layouts.ts';

const view = founded(configured(nine));

function survival(of: FullView, ...down: string[]): string {
  const groups = groupsIn(of);
  const found = survivalOf(new ReplicaGroups(of, (partition) => groups[partition]!), (id) => !down.includes(id));
  return [found.survivesZoneLoss, found.survivesRegionLoss, ...describeSurvival(found)].map(String).join(' ');
}

it.each([
  [nine, 3, [], /^true true .* any one zone .* any one region$/],
  [nine, 3, ['n1'], /^false false .* without us \(2\d\), asia \(2\d\)$/],
  [nine, 5, ['n1'], /^true false/],
  ['eu/a EU/b us/a Us/b', 3, [], /^true false .* without eu \(32\), us \(32\)$/],
  ['eu eu eu us asia', 3, [], /^null true No member has a zone/],
  ['eu eu eu us asia', 5, [], /^null false .* without eu \(64\)$/],
  ['eu us / /', 3, [], /unless it also contains n3 or n4 \(no region set\)$/],
  ['eu/a eu/A eu/b', 3, [], /^false false .* without eu\/a \(64\)/],
  ['/a /b /c', 3, [], /^true null .* No member has a region/],
  ['/ / /', 3, [], /^null null$/],
])('the survival of %s with %i replicas, without %j', (layout, replicas, down, expected) => {
  expect(survival(founded(configured(layout, replicas)), ...down)).toMatch(expected);
});

it('new regions count only once the replicas have moved, and an abort removes them', () => {
  const plain = founded(configured('/ / / / / / / / /'));
  const begun = successorBy(plain, planFor(plain, { regions: namesIn(view, 'region') }).proposal);
  expect(survival(begun)).toMatch(/^null false/);
  expect(successorBy(begun, planFor(begun, { abort: true }).proposal).members).toStrictEqual(plain.members);
});

it('a joining node needs a region, and inherits the partitions of a node that leaves its region', () => {
  const node = { id: 'n10', url: 'ws://n10:7100', zone: 'a' };
  expect(() => planFor(view, { join: [node] })).toThrow('n10 needs a region, because all members have one (eu, us');
  expect(planFor(view, { join: [{ ...node, region: null }] }).remarks.join()).toContain('unnamed region: n10');
  const { nodes, remarks } = planFor(view, { join: [{ ...node, region: 'US' }], drain: ['n4'] });
  expect([nodes.filter(({ gains }) => gains > 0).map(({ id }) => id), remarks]).toEqual([['n10'], []]);
});

it('a plan warns of a small region and of too few regions', () => {
  expect(planFor(view, { drain: ['n8', 'n9'] }).remarks.join()).toContain('region asia will hold 2.3 times');
  expect(planFor(view, { drain: ['n7', 'n8', 'n9'] }).remarks.join()).toContain('loss of region eu or region us');
});

it('checks names, and ignores their case', () => {
  expect(['EU', 'us', null].map((n1) => isSatisfied(view, { regions: { n1 } }))).toEqual([true, false, false]);
  for (const n1 of ['', 'eu west', 5 as never])
    expect(() => planFor(view, { regions: { n1 } })).toThrow('region of n1');
  expect(() => planFor(view, { regions: { n0: 'eu' } })).toThrow('no node n0');
  expect(() => configured('eu_1 us asia')).toThrow('a region: letters');
});

it.each(['ws', 'wss'])('a replacement keeps its region, and shows %s addresses', (scheme) => {
  const plan = planFor(view, { replace: 'n1', url: 'wss://new:1' });
  const nodes = [{ id: 'n2', url: `${scheme}://n2:7100`, reachable: true }];
  expect(plan.shape.members[0]?.region).toBe('eu');
  const [line] = describePlan(plan, nodes, { paint: (_style, text) => text });
  expect(line).toBe(`Address of n1: ${scheme}://n1:7100 → ${scheme}://new:1`);
});
