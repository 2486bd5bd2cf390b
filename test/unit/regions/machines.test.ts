/** The placement of several members per machine. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { planFor } from '../../../client/admin/change-plan.ts';
import { unevenShares } from '../../../client/diagnosis/healing.ts';
import { ReplicaGroups } from '../../../client/diagnosis/replicas.ts';
import { fullViewOf, groupsIn } from '../../../client/wire/placement/full-view.ts';
import { successorBy } from '../../../client/wire/placement/proposal.ts';
import { checkConfig } from '../../../node/config.ts';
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

it('no machine gets two replicas of a partition, at the start or after a join', () => {
  const sizes = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 3, maxLength: 5 });
  const property = fc.property(sizes, fc.nat(3), (counts, zones) => {
    const view = cluster(counts, zones);
    const { goal } = planFor(view, { join: [node('m0-9', 'm0', view.members[0].zone)] }).proposal;
    expect(new Set([...groupsIn(view), ...groupsIn(goal)].map(machinesOf))).toEqual(new Set([3]));
  });
  fc.assert(property, { seed: 1, numRuns: 20 });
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
