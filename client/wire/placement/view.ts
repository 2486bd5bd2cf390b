/** Who is in the cluster, and what places keys on it. Every node and client derives the same placement from a view. */
export interface View {
  /** Counts up with every change of membership. */
  readonly epoch: number;
  readonly cluster: string;
  /** Fixed when the cluster is made; a power of two. */
  readonly partitions: number;
  /** Replicas of each partition. */
  readonly replicationFactor: number;
  /** Sorted by id. */
  readonly members: readonly Member[];
  /** Where the partitions are. A view without this list places them on the ring (placement.ts). */
  readonly replicas?: Replicas;
  /** By which rule that list was made; `chain` unless told. */
  readonly placement?: PlacementKind;
  /** Only in greetings: the node is new, and the list is what it proposes should the cluster be new too. @internal */
  readonly isProposed?: true;
}

export type PlacementKind = 'ring' | 'chain';

/** The replicas of each partition, at about a byte for each. */
export interface Replicas {
  /** Positions among the view's members, in the order in which these coordinate. */
  readonly groups: readonly (readonly number[])[];
  /** By partition, a position among the groups. */
  readonly groupOf: readonly number[];
}

export interface Member {
  readonly id: string;
  /** Where its node listens, as ws://host:port. */
  readonly url: string;
  /** Relative share of the partitions; 1 unless told. */
  readonly weight: number;
  /** Replicas of a partition are put in distinct zones while there are enough of them. */
  readonly zone: string | null;
  /** In lower case. Replicas are spread over regions first, and then over the zones of each. */
  readonly region?: string;
  /** In lower case. Members on one machine fail together, so they share no partition while there is a choice. */
  readonly machine?: string;
}

/** As programs of the first release see it. */
export function withoutList(view: View): View {
  const { epoch, cluster, partitions, replicationFactor, members, replicas } = view;
  return replicas === undefined ? view : { epoch, cluster, partitions, replicationFactor, members };
}

export function isSameList({ replicas: a }: View, { replicas: b }: View): boolean {
  if (a === undefined || b === undefined) return a === b;
  return a.groups.join(' ') === b.groups.join(' ') && a.groupOf.every((group, partition) => group === b.groupOf[partition]);
}
