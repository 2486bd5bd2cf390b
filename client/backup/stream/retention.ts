/** Removes the backups and the changes that the settings no longer promise. */
import assert from 'node:assert';
import { contentOf, type Folder } from '../folder.ts';
import { discard, timeMsOf } from '../series-names.ts';
import { Catalog } from './catalog.ts';
import { notYetRemoved, StreamFiles, streamName } from './files.ts';
import { isComplete, plansFor } from './plan.ts';
import { backupsBefore, isRemoved, readOldest, runsIn, writeOldest } from './runs.ts';

export interface Retention {
  /** This many of the newest backups stay, with their bases. */
  readonly keep?: number | undefined;
  /** Every moment that is younger stays restorable. Without either setting, everything stays. */
  readonly keepForMs?: number | undefined;
}

/** Resolves to the names of the removed backups. `nowMs` is the store's time. */
export async function prune(series: Folder, { keep, keepForMs }: Retention, nowMs: number): Promise<string[]> {
  if ((keep ?? keepForMs) === undefined) return [];
  const catalog = await Catalog.of(series);
  const { backups, runs } = catalog;
  // A backup that is added while the stream is stopped must not break the stream's promise.
  const promisedMs = runs.length === 0 ? 0 : ((await catalog.branch(runs.at(-1) as string))?.start?.keepForMs ?? 0);
  const ageMs = Math.max(keepForMs ?? 0, promisedMs);
  const first = await firstKept(
    catalog,
    Math.max(0, backups.length - (keep ?? 1)),
    ageMs === 0 ? Infinity : nowMs - ageMs,
  );
  assert(first === 0 || first + (keep ?? 1) <= backups.length, 'retention would keep too few backups');
  if (first > 0 && runs.length > 0) await writeOldest(series, backups[first] as string);
  // The newest first, so that no backup outlives its base.
  const surplus = backups.slice(0, first).reverse();
  for (const name of surplus) await discard(series, name);
  await pruneChanges(catalog, backups.slice(first));
  return surplus;
}

/** The place of the newest full backup, `first` or earlier, that nothing after `oldestMs` reaches behind. */
async function firstKept(catalog: Catalog, first: number, oldestMs: number): Promise<number> {
  const { backups, runs } = catalog;
  let unchecked = runs.length;
  for (let needed = first; first > 0; first--) {
    const name = backups[first] as string;
    const backup = await catalog.backup(name);
    if (backup?.since !== null || (backup.storeMs ?? timeMsOf(name) + 1_000) > oldestMs) continue;
    for (; unchecked > 0 && backupsBefore(runs[unchecked - 1] as string) >= parseInt(name); unchecked--) {
      const parent = (await catalog.branch(runs[unchecked - 1] as string))?.start?.parent;
      // A parent that is still to be checked leads to the same backup.
      if (!parent || backupsBefore(parent.branch) >= parseInt(name)) continue;
      const { value: plan } = await plansFor(catalog, parent).next();
      if (plan !== undefined) needed = Math.min(needed, backups.indexOf(plan.base.name));
    }
    // A backup outside the runs is no base for the changes that a run has stored after it.
    const run = unchecked === 0 ? null : await catalog.branch(runs[unchecked - 1] as string);
    const isPassed = run !== null && backup.run !== run.id && !(await catalog.follows(backup, run));
    if (first <= needed && !isPassed && (await isComplete(catalog, name))) break;
  }
  return first;
}

async function pruneChanges(catalog: Catalog, kept: readonly string[]): Promise<void> {
  const { series, runs } = catalog;
  const oldest = await catalog.backup(kept[0] as string);
  if (oldest === null) return;
  // If the backups before it were lost and have not expired, a verification must still find their runs.
  const hasExpired = runs.length > 0 && (await readOldest(series)) === oldest.name;
  const earlier = runs.filter((each) => hasExpired && backupsBefore(each) < parseInt(oldest.name));
  for (const run of await notYetRemoved(earlier, (each) => isRemoved(series, each))) {
    if (run === oldest.run) await new StreamFiles(runsIn(series).folder(run), run).removeBefore(oldest.instant);
    else await runsIn(series).remove(run);
  }
  // The streams of 0.4.0, and the files that stop that release, stay as long as their timeline has a backup.
  const stream = series.folder(streamName);
  const lines = new Set((await contentOf(stream)).filter((name) => /^[\da-f]{32}$/.test(name)));
  for (const name of kept) {
    if (lines.size === 0) return;
    const backup = await catalog.backup(name);
    if (backup === null) return;
    if (!lines.delete(backup.line)) continue;
    const files = new StreamFiles(stream.folder(backup.line), backup.line);
    if (((await files.last())?.to ?? 0) > backup.instant) await files.removeBefore(backup.instant);
    else for (const chunk of await files.chunks()) await files.folder.remove(chunk);
  }
  for (const line of lines) await stream.remove(line);
}
