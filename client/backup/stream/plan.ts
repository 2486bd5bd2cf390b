/** The ways to reach a state: a backup, and the changes from there along the recorded links. */
import type { Version } from '../../wire/messages/transaction.ts';
import { Backup } from '../backup.ts';
import { damaged, unlessDamaged, type BackupFault } from '../fault.ts';
import type { Base, Branch, Catalog } from './catalog.ts';
import type { Segment } from './files.ts';
import type { Cut, Link } from './runs.ts';

/** The changes of one branch after `from`, up to `to`. */
export interface Leg {
  readonly branch: Branch;
  readonly from: Version;
  readonly to: Link;
}

export interface Plan {
  readonly base: Base;
  /** Oldest first. */
  readonly legs: readonly Leg[];
}

/** The shortest first. Each plan needs all the changes that the one before it needs. */
export async function* plansFor(catalog: Catalog, cut: Cut): AsyncGenerator<Plan, void> {
  const later: Leg[] = [];
  for (let to: Link | null = cut; to !== null;) {
    const branch: Branch | null = await catalog.branch(to.branch);
    if (branch === null) return;
    for await (const base of catalog.bases(branch))
      if (base.instant <= to.at) yield { base, legs: [{ branch, from: base.instant, to }, ...later] };
    later.unshift({ branch, from: branch.begin.instant, to });
    to = branch.start?.parent ?? null;
  }
}

/** Throws if one is missing. */
export async function* segmentsOf({ branch: { files }, from, to }: Leg): AsyncGenerator<Segment, void> {
  let reached = from;
  if (reached >= to.changed) return;
  for await (const segment of files.after(from)) {
    if (segment.from > reached) break;
    yield segment;
    if ((reached = segment.to) >= to.changed) return;
  }
  throw missingAfter(files.folder.path, reached);
}

export const missingAfter = (path: string, version: Version): BackupFault =>
  damaged(`the file with the changes after version ${version} is missing in ${path}`);

/** Whether the backup and its bases have all their files. Only listings and manifests are read. */
export async function isComplete({ listed }: Catalog, name: string): Promise<boolean> {
  const backup = await unlessDamaged(Backup.open(listed.folder(name)));
  for (const { folder, manifest } of backup?.chain ?? [])
    if ((await folder.names()).filter((each) => /^\d/.test(each)).length < manifest.written.files) return false;
  return backup !== null;
}

/** The first plan whose files all exist. Without `checksBase`, a backup with a manifest counts as complete. */
export async function planFor(catalog: Catalog, cut: Cut, checksBase = true): Promise<Plan | null> {
  const listed = async (plan: Plan): Promise<Plan> => {
    for (const leg of plan.legs) for await (const segment of segmentsOf(leg)) void segment;
    return plan;
  };
  for await (const plan of plansFor(catalog, cut))
    if (!checksBase || (await isComplete(catalog, plan.base.name))) return unlessDamaged(listed(plan));
  return null;
}
