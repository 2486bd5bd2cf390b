/** Whether a database loses nothing if it passes over a run of another one. */
import { isSignOfLife, valueToCompare } from '../../jobs/queue/rows/restored.ts';
import { isDeepStrictEqual } from 'node:util';
import { EntryKind } from '../../formats/ledger/entry.ts';
import { changesIn, decodePart } from '../../formats/ledger/pending.ts';
import { familyStart, isLedgerKey, prefixesKey } from '../../formats/ledger/rows.ts';
import { accessKey, decodeAccess } from '../../wire/auth/access-record.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import { Backup } from '../backup.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault, unlessDamaged } from '../fault.ts';
import { reconcile } from '../restore/reconcile.ts';
import { allKeys, isSameValue, join, type Pair, type Row, type Rows } from '../rows.ts';
import type { Branch, Catalog } from './catalog.ts';
import { segmentsOf } from './plan.ts';

/**
 * Whether the run has only changes that a node makes without an application, and that this database makes too: it
 * deletes expired keys, and seals the ledger. Any other deletion passes if this database lacks the key as well, and so
 * do users that it has too, and the leases of workers.
 */
export async function changesNothing(cluster: RawCluster, catalog: Catalog, branch: Branch): Promise<boolean> {
  const tail = await catalog.tail(branch);
  // The writer has died between a backup and its next heartbeat, so only that backup knows what happened before it.
  if (tail.end !== tail.idleUntil && tail.stored === branch.begin.instant)
    return equalsBackup(cluster, catalog, branch);
  const nowMs = cluster.wallMsAt((await cluster.origin()).at);
  const agrees = ([changed, own]: Pair): boolean =>
    changed?.value == null
      ? own === undefined || (dueMsOf(own.value, own.version) ?? Infinity) <= nowMs
      : changed.key === prefixesKey && own !== undefined && isSameValue(changed, own);
  const matters = (row: Row): boolean =>
    isLedgerKey(row.key) ? row.key === prefixesKey || isRedaction(row) : row.key !== accessKey && !isSignOfLife(row);
  // `tail.changed` leaves out a change of the users.
  const last = Math.max(tail.changed, tail.stored);
  const to = { branch: branch.id, at: last, changed: last };
  const check = async (): Promise<boolean> => {
    for await (const segment of segmentsOf({ branch, from: branch.begin.instant, to })) {
      const content = await branch.files.read(segment);
      if (content instanceof BackupFault) return false;
      const users = content.rows.find(({ key, version }) => key === accessKey && version > branch.begin.instant);
      if (users !== undefined && !(await hasUsers(cluster, users))) return false;
      const rows = content.rows.filter(matters).sort((a, b) => (a.key < b.key ? -1 : 1));
      if (rows.some(({ key, value }) => value !== null && key !== prefixesKey)) return false;
      for await (const pairs of cluster.lookUp([rows])) if (!pairs.every(agrees)) return false;
    }
    return true;
  };
  return (await unlessDamaged(check())) === true;
}

/** A redaction is the only call of an application that writes nothing but rows of the ledger. */
function isRedaction({ key, value }: Row): boolean {
  if (value === null || !key.startsWith(familyStart.pending)) return false;
  const part = decodePart(value);
  return part.parts === 1 && changesIn([part]).some(({ kind }) => kind === EntryKind.redaction);
}

/** A restore of the users gives them another mask. */
async function hasUsers(cluster: RawCluster, { value }: Row): Promise<boolean> {
  const own = await cluster.readAccess();
  if (value === null || typeof own === 'string') return value === null && own === 'none';
  const stored = decodeAccess(value);
  const present = decodeAccess(own);
  if (typeof stored === 'string' || typeof present === 'string') return false;
  return isDeepStrictEqual({ ...stored, mask: null }, { ...present, mask: null });
}

/** The run's database was restored, and that has marked its jobs. */
async function* comparable(batches: Rows): AsyncGenerator<Row[]> {
  for await (const rows of batches) yield rows.map((row) => ({ ...row, value: valueToCompare(row.key, row.value) }));
}

/** Whether the database has exactly the rows of the run's newest backup. */
async function equalsBackup(cluster: RawCluster, catalog: Catalog, branch: Branch): Promise<boolean> {
  const { value: base } = await catalog.bases(branch).next();
  const compare = async (name: string): Promise<boolean> => {
    const backup = await Backup.open(catalog.series.folder(name));
    const { missing, different, extra } = await cluster.during({ isBackup: true }, (now) =>
      reconcile(cluster, join(comparable(backup.rows()), comparable(now.rows(allKeys))), { now: now.at, repairs: [] }),
    );
    return missing + different + extra === 0;
  };
  return base !== undefined && (await unlessDamaged(compare(base.name))) === true;
}
