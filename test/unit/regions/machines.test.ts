/** The placement of several members per machine. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { planFor } from '../../../client/admin/change-plan.ts';
import { checkMemory } from '../../../client/cli/local/node-processes.ts';
import { withPortRaised } from '../../../client/cli/local/process-names.ts';
import { describeStatus } from '../../../client/cli/output/status-text.ts';
import { unevenShares } from '../../../client/diagnosis/healing.ts';
import { placementAdvice } from '../../../client/diagnosis/placement-advice.ts';
import { ReplicaGroups } from '../../../client/diagnosis/replicas.ts';
import { fullViewOf, groupsIn } from '../../../client/wire/placement/full-view.ts';
import { successorBy } from '../../../client/wire/placement/proposal.ts';
import { checkConfig } from '../../../node/config.ts';
import { problemFamily } from '../../../node/metrics/problems.ts';
import { founded } from './layouts.ts';

const node = (id: string, machine: string, zone: string | null = null) => ({ id, url: `ws://${id}:1`, machine, zone });
const configOf = (nodes: object[]) => checkConfig({ cluster: 'shop', partitions: 128, nodes });

/** `sizes` has the number of members of each machine. */
function cluster(sizes: number[], zones = 0) {
  const nodes = sizes.flatMap((size, at) =>
    Array.from({ length: size }, (_, i) => node(`m${at}-${i}`, `M${at}`, zones === 0 ? null : `z${at % zones}`)),
  );
  return founded(configOf(nodes).config.view);
}

const machinesOf = (group: readonly string[]) => new Set(group.map((id) => id.split('-')[0])).size;

it('no machine gets two replicas of a partition, at the start or after a join', async () => {
  const sizes = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 3, maxLength: 5 });
  const property = fc.property(sizes, fc.nat(3), (counts, zones) => {
    const view = cluster(counts, zones);
    const { goal } = planFor(view, { join: [node('m0-9', 'm0', view.members[0].zone)] }).proposal;
    expect(new Set([...groupsIn(view), ...groupsIn(goal)].map(machinesOf))).toEqual(new Set([3]));
  });
  await fc.assert(property, { seed: 1, numRuns: 20 });
});

it.each([1, 2, 7])('a member that joins machines of %i waits for its partners, and the chain stays', (size) => {
  let view = cluster([size, size, size]);
  const joining = [0, 1, 2].map((at) => node(`m${at}-9`, `m${at}`));
  const jointly = planFor(view, { join: joining });
  const copies = joining.map((each) => {
    const plan = planFor(view, { join: [each] });
    view = fullViewOf({ epoch: 1, cluster: 'shop', partitions: 128, ...plan.proposal.goal });
    return plan.copies;
  });
  expect(copies).toEqual([0, 0, jointly.copies]);
  expect(view.placement).toBe('chain');
  expect(new Set(groupsIn(view).flat()).size).toBe(3 * size + 3);
});

it('a machine cannot be in two zones', () => {
  expect(configOf([node('n1', 'm', 'a'), node('n2', 'M', 'b')]).faults[0].message).toContain('n1, n2 are on machine m');
  expect(() => planFor(cluster([2, 2, 2]), { zones: { 'm0-0': 'a' } })).toThrow('not in the same zone');
});

it('a client that does not know machines cannot change the placement of members that share them', () => {
  const view = cluster([2, 2, 2]);
  const { proposal } = planFor(view, { replicas: 2 });
  expect(() => successorBy(view, { ...proposal, knowsMachines: undefined })).toThrow('0.5.0 or later');
});

it('the status names a member with more than 1.5 times its share', () => {
  const warningsFor = (sizes: number[]) => {
    const view = cluster(sizes);
    const groups = groupsIn(view);
    return [...unevenShares(new ReplicaGroups(view, (each) => groups[each]))].flatMap(({ details }) => details);
  };
  expect(warningsFor([3, 3, 3])).toEqual([]);
  expect(warningsFor([1, 3, 3])).toEqual(['m0-0 holds 128 partitions, 2.3 times its share of 55']);
});

const inZone = (at: number) => ({ id: `n${at + 1}`, url: `ws://n${at + 1}:1`, zone: `z${at % 3}` });
const zoned = (size: number, partitions = 128) =>
  founded(
    checkConfig({ cluster: 'shop', partitions, nodes: Array.from({ length: size }, (_, at) => inZone(at)) }).config
      .view,
  );
const after = ({ view, proposal }) =>
  fullViewOf({ epoch: 1, cluster: 'shop', partitions: view.partitions, ...proposal.goal });

function groupsOf(view) {
  const groups = groupsIn(view);
  return new ReplicaGroups(view, (each) => groups[each]);
}

it('the metrics report uneven shares too', () => {
  const metricFor = (sizes) => JSON.stringify(problemFamily({ id: 'm0-0' }, null, groupsOf(cluster(sizes))));
  expect(metricFor([1, 3, 3])).toContain('uneven-shares');
  expect(metricFor([3, 3, 3])).not.toContain('uneven-shares');
});

it('growth raises no warning about shares, but an evacuation does', () => {
  const warnings = (view, membership = {}) => [
    ...unevenShares(groupsOf(view), [{ reachable: true, epoch: 2, membership: { moves: null, ...membership } }]),
  ];
  let view = zoned(3);
  for (const at of [3, 4, 5, 6, 7]) {
    view = after({ view, ...planFor(view, { join: [inZone(at)] }) });
    expect(warnings(view)).toEqual([]);
  }
  view = cluster([1, 1, 1]);
  expect(warnings(after({ view, ...planFor(view, { join: [{ ...node('large', 'large'), weight: 4 }] }) }))).toEqual([]);
  expect(warnings(cluster([1, 3, 3]), { moves: { left: 5 } })).toEqual([]);
  expect(warnings(zoned(5), { evacuated: ['n6'] })).toHaveLength(1);
});

it('three single joins to 21 nodes in three zones keep the chain, and copy little', () => {
  let view = zoned(21, 1_024);
  let copies = 0;
  for (const at of [21, 22, 23]) {
    const plan = planFor(view, { join: [inZone(at)] });
    [view, copies] = [after(plan), copies + plan.copies];
  }
  expect(groupsOf(view).count).toBe(24);
  expect(copies).toBeLessThanOrEqual(768);
});

it('three nodes in three zones use a fourth and a fifth at once', () => {
  for (const join of [[inZone(3)], [inZone(3), inZone(4)]]) {
    expect(planFor(zoned(3), { join }).nodes.filter((each) => each.after === 0)).toEqual([]);
    expect(() => planFor(zoned(3), { join, placement: 'chain' })).toThrow('not possible');
  }
});

it('the status names a waiting member, and advises a chain only if one is possible', () => {
  const adviceFor = (request) =>
    placementAdvice([{ epoch: 2, membership: { moves: null } }], groupsOf(after(planFor(zoned(9), request)))).join();
  expect(adviceFor({ join: [inZone(9)] })).toMatch(
    /^n10 waits without partitions until the other zones have as many members.*dtp change --placement ring/,
  );
  expect(adviceFor({ placement: 'ring' })).toMatch(/^A chain would have 9 replica groups instead of 2\d,/);
  expect(adviceFor({ placement: 'ring', join: [inZone(9)] })).toBe('');
  expect(adviceFor({ weights: { n1: 2 } })).toBe('');
});

it('the status lists the members machine by machine', () => {
  const view = founded(configOf([1, 2, 3, 4, 5, 6].map((at) => node(`n${at}`, `m${at % 3}`))).config.view);
  const nodes = view.members.map(({ id, url }) => ({ id, url, reachable: false }));
  const lines = describeStatus(nodes, { paint: (_color, text) => text }, { groups: groupsOf(view) });
  const rows = lines.filter((line) => /^n\d +ws:/.test(line)).map((line) => line.trim().replace(/ .* /, ' '));
  expect(rows).toEqual(['n1 m1', 'n4 m1', 'n2 m2', 'n5 m2', 'n3 m0', 'n6 m0']);
});

it('processes are refused if memory or ports do not suffice', () => {
  expect(() => checkMemory(4, 3.8 * 2 ** 30)).not.toThrow();
  expect(() => checkMemory(5, 3.8 * 2 ** 30)).toThrow('has 3.8 GiB. Run at most 4');
  expect(withPortRaised('[::1]:7101', 2)).toBe('[::1]:7103');
  expect(withPortRaised('0.0.0.0', 2)).toBe('0.0.0.0');
  expect(() => withPortRaised('ws://a:65535', 1)).toThrow('exceed 65535');
});
