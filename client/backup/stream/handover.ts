/** Shows the owner of a series, and hands the series to another database. */
import { BackupFault, TargetBusy } from '../fault.ts';
import { addToSeries, checkRights, withLock, type Job } from '../run.ts';
import type { Target } from '../target.ts';
import { beginRun } from './begin.ts';
import { Catalog } from './catalog.ts';
import { checkLevel } from './continuous.ts';
import { isBlank, readStanding } from './ownership.ts';
import { drillPrefix, tryRecord } from './records.ts';
import { writeHeartbeat } from './runs.ts';
import { StreamWriter } from './writer.ts';

export interface Owner {
  readonly cluster: string;
  readonly timeline: string;
  /** Both are null in a series without runs. */
  readonly run: number | null;
  readonly host: string | null;
  /** The last moment that it has stored. */
  readonly time: string;
  /** Whether its continuous backup has ended in order. */
  readonly stopped: boolean;
}

/** Null if the series has no owner. */
export async function ownerOf(target: Target): Promise<Owner | null> {
  const catalog = await Catalog.of(target.folder());
  const head = await catalog.head();
  if (head === null || (await isBlank(catalog))) return null;
  const { end, isFinal } = await catalog.tail(head);
  const run = head.isRun ? parseInt(head.id) : null;
  return {
    cluster: head.cluster,
    timeline: head.line,
    run,
    host: head.start?.host ?? null,
    time: end.time,
    stopped: isFinal,
  };
}

/** Makes the job's database the owner, and its present state the newest of the series. Nothing is removed. */
export function takeOver(job: Job): Promise<void> {
  return withLock(job, (held) => withLock(held, takeOverHeld), { lock: 'stream' }).catch((error: unknown) => {
    if (!(error instanceof TargetBusy)) throw error;
    throw new BackupFault('refused', `the owner of ${job.target.path} is running. Stop it first.`, 'owner-running');
  });
}

function takeOverHeld(job: Job): Promise<void> {
  const { target, onNote } = job;
  return job.connect(target.signal, async (cluster) => {
    await checkRights(job, cluster);
    const standing = await readStanding(cluster, target.folder());
    const { records, head, catalog } = standing;
    if (records.positions.length === 0 && records.source === undefined && (await cluster.emptyAt()) !== null)
      throw new BackupFault(
        'refused',
        `"${cluster.name}" is empty, so it cannot own ${target.path}. Restore it first.`,
      );
    if (records.isDrill)
      await cluster.recordBackup(0, { source: (records.source as string).slice(drillPrefix.length) });
    if (catalog.runs.length === 0 && (head === null || !(await catalog.tail(head)).hasStream))
      return void (await addToSeries(job, { fullEvery: 1 }));
    await checkLevel(cluster);
    const onGap = (why: string): void => onNote(`A backup is needed, because ${why}.`);
    const run = await beginRun(job, cluster, standing, {
      isHandover: true,
      keep: Infinity,
      keepForMs: head?.start?.keepForMs,
      onGap,
    });
    const record = (): Promise<boolean> => tryRecord(cluster, { name: target.name, facts: writer.nextFacts() });
    const writer: StreamWriter = new StreamWriter(cluster, run, 0, {
      series: () => target.folder(),
      record,
      withoutAccess: target.options.withoutAccess,
    });
    await writer.catchUp();
    await record();
    await writeHeartbeat(target.stored, { ...writer.heartbeat, isFinal: true });
  });
}
