/** Whether a database may add to a series. Only recorded facts decide that (docs/how-backups-work.md). */
import { otherOrigin } from '../backup.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault } from '../fault.ts';
import type { Folder } from '../folder.ts';
import { draftName, manifestName } from '../manifest.ts';
import { Catalog, type Branch } from './catalog.ts';
import { streamName } from './files.ts';
import { hasPruningGuard } from './pruning-guard.ts';
import { readRecords, restoreRecord, type Records } from './records.ts';

/** The series belongs to another database. */
export class NotOwner extends BackupFault {
  /** What this database is. A `copy` has the owner's timeline ID. */
  readonly relation: 'drill' | 'copy' | 'other';

  constructor(relation: NotOwner['relation'], message: string) {
    super('refused', message, relation === 'drill' ? relation : 'not-owner');
    this.relation = relation;
  }
}

export interface Standing {
  readonly catalog: Catalog;
  readonly records: Records;
  readonly head: Branch | null;
}

/** The store is read first, because a writer records its position before it uploads. */
export async function readStanding(cluster: RawCluster, series: Folder): Promise<Standing> {
  const names = await series.names();
  if (
    names.includes(manifestName) ||
    (names.includes(draftName) && !names.includes(streamName) && !(await hasPruningGuard(series)))
  )
    throw new BackupFault('refused', `${series.path} holds a single backup. Specify another directory for a series.`);
  const catalog = await Catalog.of(series);
  const head = await catalog.head();
  if (head?.isRun === true) await catalog.tail(head);
  return { catalog, head, records: await readRecords(cluster, (await cluster.origin()).line) };
}

/**
 * A stream of 0.4.0 applies to every backup of its timeline. A copy whose clock is behind must not put a backup before
 * that stream's end, because a restore would add the original's changes to it.
 */
export async function checkAfterOldStream(cluster: RawCluster, { catalog, head, records }: Standing): Promise<void> {
  const tail = head?.line === records.line ? await catalog.tail(head) : null;
  if (tail?.hasStream !== true || tail.stored <= (await cluster.origin()).at) return;
  const { path } = catalog.series;
  throw new NotOwner('copy', `${path} has changes that this copy of its database lacks. ${handOver(path)}`);
}

export const drillRefusal = (path: string): NotOwner =>
  new NotOwner('drill', `this database was restored as a drill, so it adds nothing to ${path}. ${handOver(path)}`);
const handOver = (path: string): string => `To make it the owner, run dtp backup ${path} --take-over.`;

/** Rejects with NotOwner. With `isStartUp`, a restored database may also continue a series that has no stream. */
export async function checkOwner(cluster: RawCluster, standing: Standing, isStartUp = false): Promise<void> {
  const { catalog, records, head } = standing;
  const { series } = catalog;
  if (records.isDrill) throw drillRefusal(series.path);
  if (head === null || (await hasAllChanges(standing, isStartUp)) || (await isBlank(catalog))) return;
  const advice = `Start a new series in another directory. If this database has lost its data, restore it first. ${handOver(series.path)}`;
  const isRelated =
    records.positions.some(({ run }) => catalog.runs.includes(run)) || records.source?.startsWith(head.line);
  if (!head.isRun || (head.line !== records.line && isRelated !== true))
    throw new NotOwner('other', `${otherOrigin(series, head, cluster.name)} ${advice}`);
  throw new NotOwner(
    head.line === records.line ? 'copy' : 'other',
    `${series.path} belongs to another cluster or copy, which has continued it without this database: ` +
      `"${head.cluster}" on ${head.start?.host ?? 'an unknown machine'}, in run ${parseInt(head.id)}. ` +
      `Restore the series into an empty directory, or back up to another target. ${handOver(series.path)}`,
  );
}

/** Walks back from the newest branch through those that have changed nothing. */
async function hasAllChanges({ catalog, records, head }: Standing, isStartUp: boolean): Promise<boolean> {
  const restored = records.facts.get(restoreRecord)?.link;
  const [sourceLine, sourceAt] = records.source?.split('@') ?? [];
  const hasOwned = records.positions.some(({ run }) => catalog.runs.includes(run));
  // Backups after a run do not open the series to the copies that the run excludes.
  const lastRun = catalog.runs.length === 0 ? null : await catalog.branch(catalog.runs.at(-1) as string);
  const newest = head?.line === records.line && lastRun?.line === records.line ? lastRun : head;
  for (let [branch, upTo] = [newest, Infinity]; branch !== null;) {
    const { id, start, line } = branch;
    // Without a position, such a database starts with a backup of its own.
    if (line === records.line && (!branch.isRun || start?.isRecorded === false)) return true;
    const tail = await catalog.tail(branch);
    const position = records.positions.find(({ run }) => run === id);
    if (position !== undefined) return position.upTo >= Math.min(upTo, tail.recorded);
    const isSource = restored === undefined || !branch.isRun ? sourceLine === line : restored.branch === id;
    if (isSource && !hasOwned && Number(sourceAt) >= Math.max(branch.begin.instant, Math.min(upTo, tail.changed)))
      return tail.hasStream || lastRun !== null || isStartUp;
    if (tail.changed > 0 || !start?.parent || start.isHandover || (hasOwned && start.parent.loaded)) return false;
    [branch, upTo] = [await catalog.branch(start.parent.branch), start.parent.at];
  }
  return false;
}

/** Whether the series has no key and no change, so that nothing in it needs protection. */
export async function isBlank(catalog: Catalog): Promise<boolean> {
  for (const name of catalog.backups.toReversed()) if ((await catalog.backup(name))?.sums.keys !== 0) return false;
  for await (const branch of catalog.branches()) {
    const { changed, stored } = await catalog.tail(branch);
    if (changed > 0 && stored > branch.begin.instant) return false;
  }
  return true;
}
