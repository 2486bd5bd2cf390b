/** The database remembers the backups that it has begun, so that a copy with another past cannot finish one of them. */
import type { RawCluster } from './cluster.ts';
import { readRecords, tryRecord } from './stream/records.ts';

const name = 'drafts';
const draftsMax = 8;

/** Call it after the snapshot is taken. Resolves to false if the database cannot write. */
export async function recordDraft(cluster: RawCluster, line: string, id: string): Promise<boolean> {
  const { isKept, facts, nextEpoch: epoch } = await readRecords(cluster, line);
  const drafts = [...(facts.get(name)?.drafts ?? []), id].slice(-draftsMax);
  return isKept && tryRecord(cluster, { name, facts: { epoch, serial: 0, line, drafts } });
}

export async function hasBegunDraft(cluster: RawCluster, line: string, id: string): Promise<boolean> {
  return (await readRecords(cluster, line)).facts.get(name)?.drafts?.includes(id) === true;
}
