/**
 * Takes full and incremental backups beside every workload. Each one is read back from its files and checked like a
 * list of all keys at its timestamp.
 */
import { Backup } from '../../../client/backup/backup.ts';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { BackupFault } from '../../../client/backup/fault.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { routerOf } from '../../../client/router-of.ts';
import { dueMsOf, withoutExpiry } from '../../../client/wire/values/expiry.ts';
import { decodeValue } from '../../../client/wire/values/values.ts';
import { undisturbedMs, type Client } from '../../../node/testing/client.ts';
import { hasFirstRelease } from '../../../node/testing/plan/releases.ts';
import type { Row } from '../checker/instants.ts';
import type { Chronicle } from '../chronicle.ts';
import { MemoryDisk } from '../memory-folder.ts';
import { ended } from './attempt.ts';
import { withPrefix } from './ranges.ts';

/** It outlives the archivist's process. */
interface Archive {
  readonly disk: MemoryDisk;
  /** The name of the backup in progress. */
  number: number;
  since: Backup | undefined;
}

class DiskFull extends Error {}

const archives = new WeakMap<Chronicle, Archive>();
const chainLengthMax = 5;

/** Takes or resumes the next backup. Once the faults are over, it must succeed. */
export async function backUp(client: Client, chronicle: Chronicle): Promise<void> {
  const { db, random, hasty } = client;
  const archive = archives.get(chronicle) ?? { disk: new MemoryDisk(), number: 0, since: undefined };
  archives.set(chronicle, archive);
  const { disk, since } = archive;
  const folder = disk.folder(`backups/${archive.number}`);
  const raw = new RawCluster(routerOf(db), { timeoutMs: hasty ? 3_000 : undisturbedMs });
  let changesLeft = hasty && random.chance(0.2) ? 2 + random.below(6) : Infinity;
  disk.onChange = (path) =>
    !path.endsWith('unfinished.json') && --changesLeft === 0 ? Promise.reject(new DiskFull()) : undefined;
  try {
    const taking = takeBackup(raw, folder, { since, segmentBytes: random.pick([128, 2_048, 65_536]) });
    const mayBeUnsupported = hasFirstRelease(chronicle.plan.shape.releases);
    const { result, error } = await ended(
      taking,
      mayBeUnsupported ? ['history-gone', 'not-supported'] : ['history-gone'],
    );
    client.tell('backs up', error?.message ?? `${folder.path} in format ${result?.manifest.format}`);
    if (error !== undefined && error.code !== 'not-supported' && !hasty) throw error;
    if (result === undefined) return;
  } catch (error) {
    if (error instanceof DiskFull) return;
    const isRefused = error instanceof BackupFault && /of another cluster|already holds/.test(error.message);
    if (!isRefused) throw error;
    Object.assign(archive, { number: archive.number + 1, since: undefined });
    return;
  }
  const backup = await Backup.open(folder);
  const isExtended = backup.chain.length < chainLengthMax && random.chance(0.8);
  Object.assign(archive, { number: archive.number + 1, since: isExtended ? backup : undefined });
  await record(backup, chronicle);
}

async function record(backup: Backup, chronicle: Chronicle): Promise<void> {
  await backup.verify();
  const rows: Row[] = [];
  for await (const batch of backup.rows()) {
    for (const { key, version, value } of batch)
      rows.push({ key, version, dueMs: dueMsOf(value, version), value: value && decodeValue(withoutExpiry(value)) });
  }
  const { range } = withPrefix(chronicle, []);
  const { instant: at, format } = backup.manifest;
  const who = `backup ${backup.folder.path} in format ${format}`;
  chronicle.readings.push({ kind: 'backup', who, range, at, rows });
}
