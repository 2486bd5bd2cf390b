/** Placement over regions, compared with an exhaustive search for the best group. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { planFor } from '../../../client/admin/change-plan.ts';
import { groupsIn, type FullView } from '../../../client/wire/placement/full-view.ts';
import { successorBy } from '../../../client/wire/placement/proposal.ts';
import { homeOf, withStandIns } from '../../../client/wire/placement/stand-ins.ts';
import type { Member, View } from '../../../client/wire/placement/view.ts';
import { without } from '../../../client/wire/without.ts';
import { nextView } from '../../../node/moves/next-view.ts';
import { configured, founded, namesIn, views } from './layouts.ts';

const check = (property: (view: View) => void): Promise<void> =>
  fc.assert(fc.property(views(['eu', 'us', 'asia', '', 'EU', 'africa']), property), { seed: 54, numRuns: 60 });

/** The replicas per region and then per zone, largest first. A better spread sorts earlier. */
function profileOf(group: readonly Member[]): string {
  const counts = (names: unknown[]): string =>
    names
      .map((name) => names.filter((other) => other === name).length)
      .sort()
      .reverse()
      .join('');
  const zones = group.map(({ id, region, zone }) => `${region} ${(region ? zone?.toLowerCase() : zone) ?? id}`);
  return `${counts(group.map(({ region }) => region))} ${counts(zones)}`;
}

function subsets(members: readonly Member[], size: number): Member[][] {
  if (size === 0) return [[]];
  return members.flatMap((first, at) => subsets(members.slice(at + 1), size - 1).map((rest) => [first, ...rest]));
}

const bestOf = (members: readonly Member[], size: number) => subsets(members, size).map(profileOf).sort().slice(0, 1);
const profilesIn = (view: Pick<FullView, 'members' | 'replicas'>): string[] => [
  ...new Set(groupsIn(view).map((group) => profileOf(view.members.filter(({ id }) => group.includes(id))))),
];

/** All views of a change whose members copy and settle at once. */
function stepsFrom(view: FullView): FullView[] {
  const none = new Set<number>();
  const copied = new Set(groupsIn(view).keys());
  const report = { needs: view.epoch, copied, outOfSync: none, unsettled: none, blocked: none, coordinators: [] };
  const next = nextView(view, new Map(view.members.map(({ id, url }) => [id, { ...report, disk: id, url }])));
  return next === null ? [view] : [view, ...stepsFrom(next)];
}

it('a new cluster has the best spread, and so has one that gets its regions later', () =>
  check((view) => {
    const best = bestOf(view.members, view.replicationFactor);
    expect(profilesIn(founded(view))).toEqual(best);
    const plain = founded({ ...view, members: view.members.map((member) => without(member, 'region')) });
    const { proposal } = planFor(plain, { regions: namesIn(view, 'region') });
    expect(profilesIn(stepsFrom(successorBy(plain, proposal)).at(-1)!)).toEqual(best);
  }));

it('stand-ins give the best spread that the remaining members allow', () =>
  check((view) => {
    const home = founded(view);
    const members = home.members.map((each) => (each.id === 'n2' ? { ...each, out: 'evacuating' as const } : each));
    const remaining = members.filter(({ id }) => id !== 'n2');
    const goal = withStandIns({ ...home, members }, homeOf(home))!;
    expect(profilesIn(goal)).toEqual(bestOf(remaining, view.replicationFactor));
  }));

it('every step of a rebalance keeps the spread', () =>
  check((view) => {
    // A group of two grows to three on the way.
    fc.pre(view.replicationFactor !== 2);
    const home = founded(view);
    const steps = stepsFrom(successorBy(home, planFor(home, { weights: { n2: 3, n3: 0.2, n4: 3 } }).proposal));
    expect(steps.at(-1)?.change).toBeNull();
    expect([...new Set(steps.flatMap(profilesIn))]).toEqual(profilesIn(home));
  }));

it('places 64 nodes, and refuses a first placement that does not fit a handshake', () => {
  const layout = Array.from({ length: 64 }, (_, at) => `r${at % 3}`).join(' ');
  expect(profilesIn(founded(configured(layout, 5, 4_096)))).toEqual(['22221 11111']);
  expect(() => founded(configured(layout.replace('r0', 'r0//2'), 5, 8_192))).toThrow('fewer partitions');
});
