/**
 * Gives all transactions on the same two replica groups one coordinator, at which they can share a batch. This is only
 * a hint: any node may coordinate any transaction.
 *
 * The groups form a circle. A group coordinates its pairs with the half of the circle that follows it, and each of its
 * replicas takes one section of that half. In a chain, a node gets the same section in all of its groups. Those sections
 * overlap, so it exchanges frames with few other nodes.
 */
import type { Placement } from './placement.ts';

export interface PairRoute {
  /** A partition of the group that coordinates. */
  readonly partition: number;
  /** The replicas of that group, in order of preference. */
  readonly coordinators: readonly string[];
}

interface CircleGroup {
  readonly position: number;
  readonly sections: readonly PairRoute[];
}

export class PairRoutes {
  readonly placement: Placement;
  readonly #groupOf: readonly CircleGroup[];
  readonly #groupCount: number;

  constructor(placement: Placement) {
    const orders = Array.from({ length: placement.view.partitions }, (_, each) => placement.coordinatorsOf(each));
    const circle = circleOfNodes(orders);
    const positions = orders.map(([first]) => circle.indexOf(first as string));
    const names = orders.map((order) => order.toSorted().join());
    const groups = new Map<string, CircleGroup>();
    for (const partition of [...orders.keys()].sort((a, b) => (positions[a] as number) - (positions[b] as number))) {
      const name = names[partition] as string;
      if (groups.has(name)) continue;
      const sections = sectionsOf(partition, placement.coordinatorsOf(partition), circle);
      groups.set(name, { position: groups.size, sections });
    }
    this.placement = placement;
    this.#groupOf = names.map((name) => groups.get(name) as CircleGroup);
    this.#groupCount = groups.size;
  }

  /** Null unless the partitions lie in exactly two groups. */
  routeOf(partitions: readonly number[]): PairRoute | null {
    const home = this.#groupOf[partitions[0] as number] as CircleGroup;
    let other = home;
    for (const partition of partitions) {
      const group = this.#groupOf[partition] as CircleGroup;
      if (other === home) other = group;
      else if (group !== home && group !== other) return null;
    }
    if (other === home) return null;
    return home.position < other.position ? this.#between(home, other) : this.#between(other, home);
  }

  #between(lower: CircleGroup, higher: CircleGroup): PairRoute {
    const forward = higher.position - lower.position;
    const backward = this.#groupCount - forward;
    const isLower = forward === backward ? lower.position % 2 === 0 : forward < backward;
    const { position, sections } = isLower ? lower : higher;
    // Neighbouring groups round the borders of their sections differently, which evens out the nodes' shares.
    const distance = (Math.min(forward, backward) - 1) * sections.length + (position % sections.length);
    const section = Math.floor((2 * distance) / (this.#groupCount - 1));
    return sections[section % sections.length] as PairRoute;
  }
}

/** A view lists only groups. In a chain, the second replica of each group is the first of the next. */
function circleOfNodes(orders: readonly (readonly string[])[]): string[] {
  const successors = new Map(orders.map(([first, second]) => [first, second]));
  const circle = new Set<string>();
  for (const start of new Set(orders.flat())) {
    for (let node: string | undefined = start; node !== undefined && !circle.has(node); node = successors.get(node))
      circle.add(node);
  }
  return [...circle];
}

function sectionsOf(partition: number, replicas: readonly string[], circle: readonly string[]): PairRoute[] {
  const sectionOf = (node: string): number => circle.indexOf(node) % replicas.length;
  const order = replicas.toSorted((a, b) => sectionOf(a) - sectionOf(b));
  return order.map((_, first) => ({ partition, coordinators: [...order.slice(first), ...order.slice(0, first)] }));
}
