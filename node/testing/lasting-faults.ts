/** Makes machines sick and breaks links until `endAll`, and tells checkers the truth about both. */
import type { World } from './world/world.ts';

interface Machines {
  readonly world: World;
  readonly lastingFaults: LastingFaults;
  readonly ids: readonly string[];
  readonly roster: { isToRun(id: string): boolean };
  start(id: string): void;
  crash(id: string, downMs: number): void;
  excuseFatal(id: string): { end: () => void };
}

type Begin = (machines: Machines, id: string) => () => void;

/** Calls the action now and at each interval. Returns what ends that. */
function repeat(world: World, everyMs: number, action: () => void): () => void {
  let isOver = false;
  const next = (): void => {
    if (isOver) return;
    action();
    world.after(everyMs, next);
  };
  next();
  return () => (isOver = true);
}

const diskThatIs =
  (fault: 'readOnly' | 'full'): Begin =>
  (machines, id) => {
    const { disk } = machines.world.host(id);
    const excuse = machines.excuseFatal(id);
    if (fault === 'full') disk.space = { usedBytes: 2 ** 30, freeBytes: 0 };
    // The end of a brief fault of the same kind clears the flag.
    const stop = repeat(machines.world, 100, () => (disk.faults[fault] = true));
    return () => {
      stop();
      disk.faults[fault] = false;
      disk.space = undefined;
      excuse.end();
    };
  };

/** The node runs for a fifth of each round. */
const crashLoop: Begin = (machines, id) => {
  const { heldDown } = machines.lastingFaults;
  const release = (): void => void (heldDown.delete(id) && machines.roster.isToRun(id) && machines.start(id));
  const stop = repeat(machines.world, 2_500, () => {
    heldDown.add(id);
    machines.crash(id, 0);
    machines.world.after(2_000, release);
  });
  return () => {
    stop();
    release();
  };
};

const sicknesses = {
  'a hung disk': ({ world }, id) => world.host(id).disk.hang(),
  'a read-only disk': diskThatIs('readOnly'),
  'a full disk': diskThatIs('full'),
  'a crash loop': crashLoop,
  'constant pauses': ({ world }, id) => world.host(id).stutter(1_400, 1_500),
  'no outgoing links': ({ world, ids }, id) => {
    const others = ids.filter((other) => other !== id);
    return world.network.partition([id], others, 'one-way').heal;
  },
} satisfies Record<string, Begin>;

export type Sickness = keyof typeof sicknesses;
export const sicknessNames = Object.keys(sicknesses) as Sickness[];

export class LastingFaults {
  readonly sick = new Map<string, Sickness>();
  /** Nodes in a crash loop that must not start now. */
  readonly heldDown = new Set<string>();
  /** When the latest of them began. */
  beganAtMs = Number.NEGATIVE_INFINITY;
  readonly #machines: Machines;
  readonly #cuts = new Set<string>();
  readonly #ends: (() => void)[] = [];

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  get count(): number {
    return this.#ends.length;
  }

  get hasCuts(): boolean {
    return this.#cuts.size > 0;
  }

  sicken(id: string, sickness: Sickness): void {
    if (this.sick.has(id)) return;
    this.beganAtMs = this.#machines.world.nowMs;
    this.sick.set(id, sickness);
    this.#ends.push(sicknesses[sickness](this.#machines, id));
  }

  cut(from: string, to: string, isOneWay: boolean): void {
    this.beganAtMs = this.#machines.world.nowMs;
    this.#cuts.add(`${from} ${to}`).add(`${to} ${from}`);
    this.#ends.push(this.#machines.world.network.partition([from], [to], isOneWay ? 'one-way' : 'both').heal);
  }

  /** A session needs both directions. */
  isCut(one: string, other: string): boolean {
    return this.#cuts.has(`${one} ${other}`);
  }

  endAll(): void {
    for (const end of this.#ends.splice(0)) end();
    this.sick.clear();
    this.#cuts.clear();
  }
}
