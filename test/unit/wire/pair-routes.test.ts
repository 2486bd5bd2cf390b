import { expect, it } from 'vitest';
import { listOf } from '../../../client/wire/placement/full-view.ts';
import { PairRoutes } from '../../../client/wire/placement/pair-routes.ts';
import { Placement } from '../../../client/wire/placement/placement.ts';
import { viewOf } from '../commit/topologies.ts';

/** Partition p has the group that begins with node p, modulo the size. */
function chain(size: number) {
  const view = viewOf(size, 3, 128);
  const groups = Array.from({ length: 128 }, (_, p) => [0, 1, 2].map((i) => `n${((p + i) % size) + 1}`));
  const routes = new PairRoutes(new Placement({ ...view, replicas: listOf(view.members, groups) }));
  const pairs = [...Array(size).keys()].flatMap((a) => [...Array(a).keys()].map((b) => [a, b] as const));
  const pairsByNode = view.members.map(({ id }) =>
    pairs.filter((pair) => routes.routeOf(pair)?.coordinators[0] === id),
  );
  return { groups, routes, pairs, pairsByNode };
}

it.each([4, 7, 12])('on %i nodes, a pair of groups has one route, through the replicas of one of them', (size) => {
  const { groups, routes, pairs } = chain(size);
  for (const [a, b] of pairs) {
    const route = routes.routeOf([a, b])!;
    expect(routes.routeOf([b + size, a + size, b])).toBe(route);
    expect([a, b]).toContain(route.partition % size);
    expect(route.coordinators.toSorted()).toEqual(groups[route.partition]!.toSorted());
  }
  expect(routes.routeOf([0, size])).toBeNull();
  expect(routes.routeOf([0, 1, 2])).toBeNull();
});

it.each([4, 5, 6, 7, 8, 9, 12, 16, 21, 48])('none of %i nodes gets more than one pair above its share', (size) => {
  const { pairs, pairsByNode } = chain(size);
  expect(Math.max(...pairsByNode.map(({ length }) => length))).toBeLessThanOrEqual(Math.ceil(pairs.length / size) + 1);
});

it('each of 48 coordinators needs fewer than 20 replicas', () => {
  const { groups, pairsByNode } = chain(48);
  for (const pairs of pairsByNode) expect(new Set(pairs.flat().flatMap((p) => groups[p]!)).size).toBeLessThan(20);
});
