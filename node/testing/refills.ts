/**
 * Damaged disks in a simulated cluster. Nodes decide with the production code, and each refill is checked against the
 * answers that the node received. An operator steps in only where the conditions for a refill keep failing.
 */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { decodeView } from '../../client/wire/placement/full-view-codec.ts';
import { groupBefore, groupsIn, isServing, viewKey, type FullView } from '../../client/wire/placement/full-view.ts';
import { partitionOf } from '../../client/wire/placement/placement.ts';
import type { ClusterConfig } from '../config.ts';
import type { PeerReport, Reports } from '../healing/refill-conditions.ts';
import { Refill } from '../healing/refill.ts';
import type { Instant, LastRefill, RefillDisk } from '../runtime/refill-disk.ts';
import { factsOn } from './directory-facts.ts';
import { asClient } from './monitor/monitor.ts';
import type { Observed, Rule } from './monitor/rule.ts';
import { releases } from './plan/releases.ts';
import type { Programs } from './programs.ts';
import type { Roster } from './roster.ts';
import type { SimRuntime } from './world/runtime.ts';
import { TableImage } from './world/table-image.ts';
import type { DiskImage } from './world/disk.ts';
import type { World } from './world/world.ts';

interface Cluster {
  readonly world: World;
  readonly roster: Roster;
  readonly programs: Programs;
  readonly nodes: ReadonlyMap<string, { readonly status: object }>;
  readonly failures: string[];
  readonly replaced: Set<string>;
  crash(id: string, downMs: number): void;
  wipe(id: string, remains?: DiskImage): void;
}

interface Machine {
  damage: string | null;
  last: LastRefill | null;
  /** Null under a release that cannot refill. */
  refill: Refill | null;
  /** Consecutive starts that rightly ended without a refill. */
  refusals: number;
  readonly reports: Map<string, PeerReport>;
  view: FullView | null;
}

export class SimRefills implements Rule {
  /** Stands for the day between two refills, which no run lasts. */
  intervalMs = 5_000;
  hasOperator = true;
  /** The nodes that refilled themselves, once for each time. */
  readonly refilled: string[] = [];
  readonly #cluster: Cluster;
  readonly #machines = new Map<string, Machine>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Call in the node's process. Without recorded damage, `start` is called at once. */
  beforeStart(id: string, runtime: SimRuntime, config: ClusterConfig, start: () => void): void {
    const before = this.#machines.get(id) ?? { damage: null, last: null, refusals: 0 };
    const machine: Machine = { ...before, refill: null, reports: new Map(), view: null };
    this.#machines.set(id, machine);
    const { level } = runtime.release ?? releases.present;
    // As on a real disk, a finding does not apply to a version that must refuse the directory.
    if (level < factsOn(this.#cluster.world.host(id).disk).level) machine.damage = null;
    if (level < releases.sixth.level) return start();
    const disk = this.#diskOf(id, machine, runtime);
    runtime.refill = machine.refill = new Refill({
      id,
      config,
      disk,
      environment: runtime,
      intervalMs: this.intervalMs,
    });
    machine.refill.beforeStart((obstacle) => {
      if (obstacle !== null) runtime.log.error({ obstacle }, 'this damaged node cannot refill');
      if (runtime.process.condition !== 'dead') start();
    });
  }

  /** The node has exited because of damage. */
  found(id: string): void {
    const machine = this.#machines.get(id) as Machine;
    if (machine.refill !== null) {
      const isRefused = machine.refill.found('its disk is damaged', true) !== null;
      machine.refusals = isRefused && !this.#couldRefill(id) ? machine.refusals + 1 : 0;
      if (machine.refusals < 2 || !this.hasOperator) return;
    }
    this.#cluster.replaced.add(id);
    this.#cluster.wipe(id);
  }

  diskReplaced(id: string): void {
    Object.assign(this.#machines.get(id) ?? {}, { damage: null, refusals: 0 });
  }

  received({ to, from, message }: Observed): void {
    if (message[0] !== Tag.statusIs && message[0] !== Tag.viewIs) return;
    const [, machine] = [...this.#machines].find(([id]) => asClient(id) === to) ?? [];
    if (machine === undefined) return;
    if (message[0] === Tag.statusIs) return void machine.reports.set(from, fieldsOf(message).status as PeerReport);
    const view = decodeView(fieldsOf(message).view) as FullView;
    if (view.epoch >= (machine.view?.epoch ?? 0)) machine.view = view;
  }

  /** By the true state of the cluster. Nodes of the first release cannot tell their view. */
  #couldRefill(id: string): boolean {
    const { nodes, roster, programs } = this.#cluster;
    const answering = [...nodes].filter(([other]) => programs.levelOf(other) > releases.first.level);
    const reports = new Map(answering.map(([other, { status }]) => [other, status as PeerReport]));
    return roster.ids.includes(id) && dangerOf(id, roster.view, reports) === null;
  }

  #diskOf(id: string, machine: Machine, { clock, process }: SimRuntime): RefillDisk {
    const now = (): Instant => ({ wallMs: Math.round(clock.wallMs()), boot: id, uptimeMs: this.#cluster.world.nowMs });
    return Object.assign(machine, {
      now,
      obstacle: () => null,
      noteDamage: (reason: string) => void (machine.damage = reason),
      updateLast: (last: LastRefill) => void (machine.last = last),
      moveAside: (reason: string) => {
        if (!process.effect()) return;
        this.#moveAside(id, machine);
        machine.last = { at: now(), reason, isDone: false };
      },
    });
  }

  #moveAside(id: string, { view, reports, last }: Machine): void {
    const { world, failures } = this.#cluster;
    const danger = view === null ? 'no member answered' : dangerOf(id, view, reports);
    if (danger !== null) failures.push(`unsafe-refill: ${id} gave up its disk although ${danger}`);
    if (last !== null && world.nowMs - last.at.uptimeMs < this.intervalMs)
      failures.push(`unsafe-refill: ${id} refilled twice within ${this.intervalMs} ms`);
    this.refilled.push(id);
    // A simulated disk can be changed only between two processes.
    this.#cluster.crash(id, 0);
    const logs = new Map([...world.host(id).disk.logs].filter(([name]) => name.startsWith('audit/')));
    this.#cluster.wipe(id, { logs, table: TableImage.empty });
  }
}

/** The conditions of the manual, written independently of the node's code. Null if they hold. */
function dangerOf(id: string, view: FullView, reports: Reports): string | null {
  const isSound = (other: string): boolean => {
    const report = reports.get(other);
    const isDamaged = report?.healing?.some(({ kind, state }) => kind === 'refill' && state === 'blocked') === true;
    return other !== id && report?.doubtful === null && report.disk.state === 'sound' && !isDamaged;
  };
  const lacksMajority = (group: readonly string[]): boolean => 2 * group.filter(isSound).length <= group.length;
  const present = groupsIn(view);
  const atStake: (readonly string[])[] = [];
  for (const [partition, group] of present.entries()) {
    const groups = [group];
    for (const move of view.moves.toReversed())
      if (move.partition === partition && !move.isSettled) groups.push(groupBefore(groups.at(-1) as string[], move));
    if (groups.some((each) => each.includes(id))) atStake.push(...groups);
    const missing = view.members.find(
      (member) => member.id !== id && group.includes(member.id) && isServing(member) && !isSound(member.id),
    );
    if (group.includes(id) && missing !== undefined) return `${missing.id} was not up, in sync and undamaged`;
  }
  if (atStake.length === 0) atStake.push(present[partitionOf(viewKey, view.partitions)] as string[]);
  const short = atStake.find(lacksMajority);
  if (short !== undefined) return `${short.join(', ')} had no majority without it`;
  const blocked = [...reports.values()].flatMap(({ transactions }) => transactions.blocked.first);
  return blocked.some(({ waitsFor }) => waitsFor.includes(id)) ? 'a transaction waited for it' : null;
}
