/**
 * Assigns partitions to the replica groups of a chain. It is greedy: partitions that keep the most replicas go first,
 * each to the least loaded group.
 */
type Group = readonly string[];

export interface Assigned {
  /** Indexed by partition. */
  readonly groups: readonly Group[];
  /** The number of replicas that this assignment must copy. */
  readonly copies: number;
}

interface Target {
  readonly group: Group;
  /** `candidates[n]` lists the partitions that would keep n replicas in this group. */
  readonly candidates: readonly number[][];
}

export class Assignment {
  readonly #partitions: number;
  readonly #size: number;
  readonly #targets: readonly Target[];

  /** `now` is the current group of each partition. All `groups` must have the same size. */
  constructor(now: readonly Group[], groups: readonly Group[]) {
    this.#partitions = now.length;
    this.#size = groups[0]?.length ?? 0;
    const all = now.map((_, partition) => partition);
    this.#targets = groups.map((group) => ({ group, candidates: [all, ...group.map((): number[] => [])] }));
    const targetsOf = new Map(groups.flat().map((id) => [id, this.#targets.filter(({ group }) => group.includes(id))]));
    const listsOf = (present: Group): number[][] => {
      const kept = new Map<Target, number>();
      for (const id of present)
        for (const target of targetsOf.get(id) ?? []) kept.set(target, (kept.get(target) ?? 0) + 1);
      return Array.from(kept, ([target, count]) => target.candidates[count] as number[]);
    };
    const lists = new Map(Array.from(new Set(now), (present) => [present, listsOf(present)]));
    now.forEach((present, partition) => lists.get(present)?.forEach((list) => list.push(partition)));
    if (now.every(({ length }) => length === this.#size)) return;
    // When the replication factor changes, several groups tie. Keeping each partition's coordinator spreads them
    // evenly.
    for (const {
      group: [first],
      candidates,
    } of this.#targets) {
      for (const list of candidates.slice(1))
        list.sort((a, b) => Number(now[b]?.[0] === first) - Number(now[a]?.[0] === first));
    }
  }

  /** `tolerance` is the fraction by which a group's load may differ from an equal share. */
  within(tolerance: number): Assigned {
    const share = this.#partitions / this.#targets.length;
    const loadMin = Math.floor(share * (1 - tolerance));
    const loadMax = Math.ceil(share * (1 + tolerance));
    const groups = new Array<Group>(this.#partitions);
    const takers = this.#targets.map((target) => ({ ...target, load: 0, next: 0 }));
    let spare = this.#partitions - loadMin * takers.length;
    let copies = 0;
    for (let kept = this.#size; kept >= 0; kept--) {
      for (const taker of takers) taker.next = 0;
      for (let level = 0; level < loadMax; level++) {
        for (const taker of takers) {
          if (taker.load !== level || (level >= loadMin && spare === 0)) continue;
          const candidates = taker.candidates[kept] as number[];
          while (taker.next < candidates.length && groups[candidates[taker.next] as number] !== undefined) taker.next++;
          if (taker.next === candidates.length) continue;
          groups[candidates[taker.next] as number] = taker.group;
          copies += this.#size - kept;
          if (taker.load++ >= loadMin) spare--;
        }
      }
    }
    return { groups, copies };
  }
}
