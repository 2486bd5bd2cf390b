/**
 * Failure domains: regions, and the zones within them. Members without a region share one, and a member without a zone
 * is a zone of its own.
 */
import type { Member } from './view.ts';

/** Programs of lower levels drop the regions from a view. */
export const levelOfRegions = 4;

export const domainKinds = ['zone', 'region'] as const;
export type DomainKind = (typeof domainKinds)[number];

/** More than the pairs of the largest group, so that no spread over zones makes up for a shared region. */
const sharedRegionCost = 4_096;

export function hasRegions(members: readonly Member[]): boolean {
  return members.some(({ region }) => region !== undefined);
}

/** A member without a region lacks the field, so views without regions keep their released form. */
export function regionField(name: string | null | undefined): Pick<Member, 'region'> {
  return name === undefined || name === null ? {} : { region: name.toLowerCase() };
}

/**
 * The full name of a member's region or zone, such as `eu` or `eu/a`. Outside a region, the case of a zone matters,
 * because stored placements depend on it.
 */
export function domainOf(kind: DomainKind, { region, zone }: Member): string | null {
  if (kind === 'region') return region ?? null;
  return region === undefined || zone === null ? zone : `${region}/${zone.toLowerCase()}`;
}

export function zoneOf(member: Member): string {
  return domainOf('zone', member) ?? `node ${member.id}`;
}

/** The members by name, in the order of first appearance. */
export function membersBy<Name>(members: readonly Member[], nameOf: (member: Member) => Name): Map<Name, Member[]> {
  const named = new Map<Name, Member[]>();
  for (const member of members) named.set(nameOf(member), [...(named.get(nameOf(member)) ?? []), member]);
  return named;
}

/** Rates groups of these members by their *overlap*: the pairs that share a region, and then those that share a zone. */
export class Spread {
  readonly #places: ReadonlyMap<string, { readonly region: string | undefined; readonly zone: string }>;

  constructor(members: readonly Member[]) {
    this.#places = new Map(members.map((member) => [member.id, { region: member.region, zone: zoneOf(member) }]));
  }

  /** The overlap that `id` would add to the group. */
  addedBy(id: string, group: readonly string[]): number {
    const own = this.#places.get(id);
    let overlap = 0;
    for (const member of group) {
      const other = this.#places.get(member);
      if (other?.region === own?.region) overlap += sharedRegionCost;
      if (other?.zone === own?.zone) overlap++;
    }
    return overlap;
  }

  overlapOf(group: readonly string[]): number {
    return group.reduce((sum, id, at) => sum + this.addedBy(id, group.slice(0, at)), 0);
  }

  leastOverlap(size: number): number {
    return this.overlapOf(this.choose([...this.#places.keys()], size));
  }

  /** The group with the least overlap; earlier candidates win ties. A greedy choice finds it, as zones nest in regions. */
  choose(candidates: readonly string[], size: number): string[] {
    const left = [...candidates];
    const group: string[] = [];
    while (group.length < size && left.length > 0) {
      const added = left.map((id) => this.addedBy(id, group));
      group.push(...left.splice(added.indexOf(Math.min(...added)), 1));
    }
    return group;
  }
}
