/** Machines that are away until the cluster replaces them. No operator helps. */
import type { FullView } from '../../../client/wire/placement/full-view.ts';
import { list, type Fault, type Injection, type Site } from './fault.ts';

const lookMs = 5;

type Stage = (view: FullView, id: string) => boolean;
const phaseOf = ({ members }: FullView, id: string): string | undefined => members.find((each) => each.id === id)?.out;

/** The steps of an evacuation, by `moment`. */
const stages: Readonly<Record<string, Stage>> = {
  'is out': (view, id) => phaseOf(view, id) !== undefined,
  'is switched': ({ moves }, id) => moves.some(({ removed, isSettled }) => removed === id && !isSettled),
  'is settled': ({ moves }, id) => moves.some(({ removed, isSettled }) => removed === id && isSettled),
  'is evacuated': (view, id) => phaseOf(view, id) !== undefined && view.change === null,
  'is released': (view, id) => phaseOf(view, id) === 'released',
};

/** Runs the action once the condition holds, unless the faults end first. */
export function when(site: Site, holds: (view: FullView) => boolean, action: () => void): void {
  const { roster, world } = site.cluster;
  let isOver = false;
  site.undoAtEnd(() => (isOver = true));
  const look = (): void => {
    if (isOver) return;
    if (holds(roster.view)) action();
    else world.after(lookMs, look);
  };
  look();
}

/** Half of the machines keep running, cut off from the other nodes but not from the clients. */
function beAway(site: Site, { on: [id = ''], moment, amount }: Injection, losesDisk: boolean): boolean {
  const { cluster } = site;
  if (!cluster.ids.includes(id) || cluster.roster.switchedOff.has(id)) return false;
  const others = cluster.ids.filter((other) => other !== id);
  const cut = losesDisk || amount < 0.5 ? null : cluster.world.network.partition([id], others);
  if (cut === null) cluster.switchOff(id);
  if (losesDisk) cluster.wipe(id);
  let isAway = true;
  const comeBack = (): void => {
    if (isAway && cut === null) cluster.switchOn(id);
    if (isAway) cut?.heal();
    isAway = false;
  };
  site.undoAtEnd(comeBack);
  when(site, (view) => [moment, 'is released'].some((stage) => stages[stage]?.(view, id)), comeBack);
  return true;
}

/** It keeps its disk, so it suits every commit protocol. */
export const absentMachine: Fault = {
  name: 'absent-machine',
  everyMs: [1_500, 4_000],
  draw: (random, { nodes, heals = false }) =>
    heals ? { on: [random.pick(nodes)], moment: random.pick(Object.keys(stages)), amount: random.float() } : null,
  begin: (site, injection) => beAway(site, injection, false),
  words: ({ on, moment, amount }) => `${list(on)} is ${amount < 0.5 ? 'switched' : 'cut'} off until it ${moment}`,
};

export const machineLosses: readonly Fault[] = [
  {
    name: 'emptied-machine',
    everyMs: [1_500, 4_000],
    draw: (random, { dispensable = [], heals = false }) =>
      heals && dispensable.length > 0
        ? { on: [random.pick(dispensable)], moment: random.pick(Object.keys(stages)) }
        : null,
    begin: (site, injection) => beAway(site, injection, true),
    words: ({ on, moment }) => `${list(on)} is switched off until it ${moment}, and returns with an empty disk`,
  },
  {
    // They stay off when the faults end, until the cluster has shown that it heals without them (../replication.ts).
    name: 'lost-machine',
    everyMs: [1_000, 3_000],
    draw(random, { nodes, dispensable = [], heals = false }) {
      if (!heals || dispensable.length === 0) return null;
      const next = random.pick(nodes.filter((id) => !dispensable.includes(id)));
      return { on: [random.pick(dispensable)], against: [next], amount: random.float() };
    },
    begin(site, { on: [id = ''], against: [next = ''], amount }) {
      const { cluster } = site;
      const lose = (host: string): boolean => {
        if (!cluster.ids.includes(host) || cluster.roster.switchedOff.has(host)) return false;
        cluster.switchOff(host);
        if (amount < 0.4) cluster.wipe(host);
        return true;
      };
      const isLost = lose(id);
      // Once a node is replaced, every group can spare another one.
      if (isLost)
        when(
          site,
          (view) => phaseOf(view, id) === 'released',
          () => lose(next),
        );
      return isLost;
    },
    words: ({ on, against }) => `${list(on)} is lost, and once it is replaced so is ${list(against)}`,
  },
];
