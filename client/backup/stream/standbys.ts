/**
 * Keeps a series with its database while the lock passes from one of its processes to another. Standbys register in the
 * database, and a writer that knows of one reserves the lock in its heartbeat.
 */
import { ticksPerMs } from '../../wire/instants.ts';
import { streamReportMs } from '../../wire/messages/survey.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { RawCluster } from '../cluster.ts';
import { TargetBusy } from '../fault.ts';
import type { Folder } from '../folder.ts';
import type { Target } from '../target.ts';
import type { Catalog } from './catalog.ts';
import { tryRecord, type Position, type Records } from './records.ts';
import { readHeartbeat, runsIn, type Heartbeat } from './runs.ts';

/** The time in which a standby notices a free lock and takes it. */
export const reservedMs = 5_000;
/** A record has a size limit, and the others register when there is room. */
const registeredMax = 32;

/** The caller must release the lock, and leave it alone for `waitMs`. */
export class Reserved extends TargetBusy {
  readonly waitMs: number;

  constructor(path: string, waitMs: number) {
    super(path);
    this.waitMs = waitMs;
  }
}

/** Rejects with Reserved, unless the database with these positions has written the newest run. */
export async function checkUnreserved(
  target: Target,
  { runs }: Catalog,
  positions: readonly Position[],
): Promise<void> {
  const newest = runs.at(-1);
  if (newest === undefined || positions.some(({ run }) => run === newest)) return;
  const waitMs = ((await readHeartbeat(target.stored, newest))?.reservedUntilMs ?? 0) - target.storeMs;
  // A disk has no clock of its own, and a much later time comes from a wrong one.
  if (waitMs > 0 && waitMs < 4 * reservedMs) throw new Reserved(target.path, waitMs);
}

interface Registration {
  readonly target: Target;
  readonly sender: string;
  /** Undefined leaves the entry as it is. */
  readonly isStandby: boolean | undefined;
  readonly now: Version;
}

/** Resolves to the other processes that stand by. If two updates collide, the next call repeats the lost one. */
export async function registerStandby(
  cluster: RawCluster,
  { facts, line, isKept }: Records,
  { target, sender, isStandby, now }: Registration,
): Promise<string[]> {
  const name = `${target.name} standbys`;
  const ageMs = (version: Version): number => (now - version) / ticksPerMs;
  const { [sender]: own, ...rest } = facts.get(name)?.standbys ?? {};
  const others = Object.entries(rest).filter(([, version]) => ageMs(version) < 3 * streamReportMs);
  const renews = isStandby === true && ageMs(own ?? 0) >= streamReportMs && others.length < registeredMax;
  if (isKept && (renews || (isStandby === false && own !== undefined))) {
    const standbys = { ...Object.fromEntries(others), ...(renews && { [sender]: now }) };
    await tryRecord(cluster, { name, facts: { epoch: 0, serial: 0, line, standbys } });
  }
  return others.map(([other]) => other);
}

/** The processes that stood by at the end of a run may have written after it. */
export interface LastHeartbeat extends Heartbeat {
  readonly standbys?: readonly string[];
}

const signOffName = (sender: string): string => `signed-off-${sender}`;

/** Records that a standby has stopped without a write that the run lacks. A file of its own needs no lock. */
export function signOff(series: Folder, run: string, sender: string): Promise<void> {
  return runsIn(series).folder(run).write(signOffName(sender), Buffer.from(sender));
}

/** Whether a process stood by at the end of the run, and has neither begun the next run nor signed off. */
export async function hasMissingStandby({ series, runs }: Catalog, run: string): Promise<boolean> {
  const heartbeat: LastHeartbeat | null = run === runs.at(-1) ? await readHeartbeat(series, run) : null;
  if (heartbeat?.standbys === undefined) return false;
  const names = await runsIn(series.stored ?? series)
    .folder(run)
    .names();
  return heartbeat.standbys.some((sender) => !names.includes(signOffName(sender)));
}
