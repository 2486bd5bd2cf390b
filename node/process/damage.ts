/** What the node process does about a damaged journal or table. healing/refill.ts makes the decision. */
import { forgetCrashes, hasCrashedRepeatedly } from '../../client/config/crash-note.ts';
import { readViewNote } from '../../client/config/view-note.ts';
import { defaultSettings, type ClusterConfig } from '../config.ts';
import { obstacleInSettings, Refill } from '../healing/refill.ts';
import { lockDirectory } from '../runtime/directory-lock.ts';
import { endProcess } from '../runtime/ending.ts';
import { nodeExitCodes, type NodeEnding } from '../runtime/exit-codes.ts';
import { say } from '../runtime/output.ts';
import type { Guard } from '../runtime/port/guarded-port.ts';
import { environmentOf } from '../runtime/real.ts';
import { RealRefillDisk } from '../runtime/refill-disk.ts';
import { checkRights, keepToOwner } from '../runtime/rights.ts';
import { TableDamaged, type Log } from '../runtime/runtime.ts';
import { hasTable } from '../runtime/start-checks.ts';
import { isTableCrashing } from '../runtime/lmdb/table-probe.ts';
import { howToReplace } from '../store/store-error.ts';

type Exit = readonly [NodeEnding, string];

/** Null unless the error, or the details of a fatal exit, show damage that a refill repairs. */
function damageIn(error: unknown): string | null {
  const { code, cause } = (error ?? {}) as { code?: unknown; cause?: unknown };
  if (code === 'corrupt-journal') return 'its journal is corrupt';
  if (code === 'corrupt-table' || code === 'corrupt-value' || error instanceof TableDamaged)
    return 'its table is corrupt';
  return cause === undefined ? null : damageIn(cause);
}

/** The node has no signal handlers yet, and a stop during this work is not a failure. */
async function stoppable<T>(work: Promise<T>): Promise<T> {
  const events = ['SIGINT', 'SIGTERM', 'SIGHUP', 'disconnect'];
  const stop = (): never => endProcess(nodeExitCodes.stopped);
  for (const event of events) process.on(event, stop);
  return work.finally(() => events.forEach((event) => process.off(event, stop)));
}

/** Call before anything reads the table. With `mayProbe`, it examines the table of a node that keeps crashing. */
export async function isKnownDamaged(
  directory: string,
  written: ClusterConfig | null,
  mayProbe: boolean,
): Promise<boolean> {
  const view = readViewNote(directory)?.view ?? written?.view;
  if (view === undefined || obstacleInSettings((written ?? defaultSettings()).healing, view.replicationFactor) !== null)
    return false;
  const disk = new RealRefillDisk(directory, view.cluster);
  if (disk.damage === null && mayProbe && hasCrashedRepeatedly(directory) && hasTable(directory)) {
    keepToOwner(directory);
    const lock = await lockDirectory(directory);
    try {
      checkRights(directory);
      say(`${directory}: checking the table, because the node has crashed repeatedly\n`, ['stderr']);
      if (await stoppable(isTableCrashing(directory))) disk.noteDamage('its table crashes the process', false);
      forgetCrashes(directory);
    } finally {
      await lock.release();
    }
  }
  return disk.damage !== null;
}

export class DamageHandler {
  readonly refill: Refill;
  readonly disk: RealRefillDisk;
  readonly #directory: string;
  readonly #config: ClusterConfig;

  constructor(
    { id, directory, guard }: { id: string; directory: string; guard: Guard | undefined },
    config: ClusterConfig,
  ) {
    this.#directory = directory;
    this.#config = config;
    this.disk = new RealRefillDisk(directory, config.view.cluster);
    this.refill = new Refill({ id, config, disk: this.disk, environment: environmentOf(guard) });
  }

  /** Call with the directory's lock, before the table is opened. */
  async beforeStart(log: Log, fail: (error: unknown) => never): Promise<void> {
    checkRights(this.#directory);
    this.disk.resumeMove();
    if (this.#lastingObstacle !== null) return;
    const reason = this.disk.damage;
    // The files are moved in a callback of the network.
    process.on('uncaughtException', fail);
    const obstacle = await stoppable(new Promise<string | null>((resolve) => this.refill.beforeStart(resolve)));
    process.off('uncaughtException', fail);
    if (obstacle !== null) log.error({ reason, obstacle }, 'this damaged node cannot refill');
    else if (reason !== null) log.warn({ reason, directory: this.#directory }, 'damaged files moved aside');
  }

  /** Records any damage that the error shows, and returns the exit that replaces the given one. */
  exitAfter(error: unknown, exit: Exit, isAtStart: boolean): Exit {
    const damage = damageIn(error);
    if (damage === null) return exit;
    let obstacle = this.#lastingObstacle;
    try {
      obstacle ??= this.refill.found(damage, isAtStart);
    } catch (failure) {
      obstacle = `its disk rejects writes (${(failure as Error).message})`;
    }
    return [obstacle === null ? 'restart' : 'disk', explained(exit[1], obstacle)];
  }

  /** For `dtp check`: adds what a start would do about the damage. */
  async forecast(error: unknown, exit: Exit): Promise<Exit> {
    if (damageIn(error) === null) return exit;
    const obstacle =
      this.#lastingObstacle ?? (await new Promise<string | null>((resolve) => this.refill.assess(0, resolve)));
    return [exit[0], explained(exit[1], obstacle)];
  }

  /** The view note follows membership changes, and names the cluster even if the table is unreadable. */
  get #lastingObstacle(): string | null {
    const { view, healing } = this.#config;
    const noted = readViewNote(this.#directory)?.view ?? view;
    if (noted.cluster !== view.cluster) return `the directory belongs to cluster ${noted.cluster}`;
    return obstacleInSettings(healing, Math.max(noted.replicationFactor, view.replicationFactor));
  }
}

/** The advice to move the directory away is needless if the node refills, and may be dangerous if it does not. */
function explained(message: string, obstacle: string | null): string {
  const next =
    obstacle === null
      ? 'At its next start, the node refills itself if the other replicas are up and in sync.'
      : `The node does not refill itself, because ${obstacle}. See "Corrupt data" in docs/runbook.md.`;
  return `${message.replace(howToReplace, '').trimEnd()} ${next}`;
}
