/** Clusters with regions and zones, as views. */
import * as fc from 'fast-check';
import { fullViewOf, type FullView } from '../../../client/wire/placement/full-view.ts';
import type { View } from '../../../client/wire/placement/view.ts';
import { checkConfig } from '../../../node/config.ts';
import { firstListOf, withFirstList } from '../../../node/membership/chain.ts';

export const nine = 'eu/a eu/b eu/c us/a us/b us/c asia/a asia/b asia/c';

/** `layout` has a word `region/zone/weight` for each node; any part can be empty. */
export function configured(layout: string, replicationFactor = 3, partitions = 64): View {
  const nodes = layout.split(' ').map((word, at) => {
    const [region, zone, weight] = word.split('/').map((part) => part || null);
    return { id: `n${at + 1}`, url: `ws://n${at + 1}:7100`, region, zone, weight: Number(weight ?? 1) };
  });
  const checked = checkConfig({ cluster: 'shop', partitions, replicationFactor, nodes });
  if ('faults' in checked) throw new Error(checked.faults.map(({ message }) => message).join());
  return checked.config.view;
}

export function founded(view: View): FullView {
  const full = fullViewOf(withFirstList(view, firstListOf(view)));
  return { ...full, members: full.members.map((member) => ({ ...member, disk: member.id })) };
}

export function namesIn({ members }: View, kind: 'region' | 'zone'): Record<string, string> {
  return Object.fromEntries(members.flatMap((member) => (member[kind] ? [[member.id, member[kind]]] : [])));
}

/** In half of the views the regions take turns, which mostly allows a chain. */
export function views(regions: readonly string[]): fc.Arbitrary<View> {
  const node = fc.tuple(fc.nat(59), fc.constantFrom('', 'a', 'A', 'b', 'c'));
  const nodes = fc.array(node, { minLength: 6, maxLength: 10 });
  const count = fc.integer({ min: 1, max: regions.length });
  return fc
    .tuple(nodes, count, fc.boolean(), fc.constantFrom(1, 2, 3, 3, 3, 4, 5, 5), fc.constantFrom(1, 1, 1, 2))
    .map(([drawn, used, isEven, replicas, weight]) => {
      const words = drawn.map(([region, zone], at) =>
        at === 0 ? `${regions[0]}/${zone}/${weight}` : `${regions[(isEven ? at : region) % used]}/${zone}`,
      );
      return configured(words.join(' '), replicas, 16);
    });
}
