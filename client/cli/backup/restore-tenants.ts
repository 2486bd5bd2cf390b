/** `dtp restore-keys` checks all changes before the first write, and respects or lifts the erasures of tenants. */
import { randomBytes } from 'node:crypto';
import type { Backup } from '../../backup/backup.ts';
import type { RawCluster, RawSnapshot } from '../../backup/cluster.ts';
import { DiskFolder } from '../../backup/disk-folder.ts';
import { EncryptedFolder } from '../../backup/encrypted-folder.ts';
import { reconcile, type ReconcileOptions } from '../../backup/restore/reconcile.ts';
import { keyOf, type Pair, type Row, type Rows } from '../../backup/rows.ts';
import { erasureKeyOf, isErasureKey } from '../../formats/tenant-keys.ts';
import type { Database, TenantSelector } from '../../index.ts';
import { decodeKey, encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { familyOf } from '../../wire/placement/families.ts';
import { keyBehind } from '../../wire/placement/key-range.ts';
import { BypassedIndexes } from '../data/bypassed-indexes.ts';
import { formatKey } from '../data/keys.ts';
import { formatTenant } from '../data/tenants.ts';
import { InputError } from '../exit-codes.ts';
import type { DefinedRows } from '../interchange/defined-rows.ts';
import { UniqueValues } from '../interchange/unique-values.ts';
import type { Show } from '../output/progress.ts';
import type { Terminal } from '../output/terminal.ts';
import { makeScratch } from './files.ts';

type Pairs = AsyncIterable<readonly Pair[]>;

/** Leaves out erased tenants and all marks, so that the repair of a wider range neither brings a tenant back nor closes one. */
export async function* withoutErased(batches: Pairs, skipped: Set<EncodedKey>): AsyncGenerator<Pair[]> {
  let erased: EncodedKey | null = null;
  const isKept = (pair: Pair): boolean => {
    const key = keyOf(pair);
    // The mark is the first key of its tenant.
    if (isErasureKey(key)) erased = pair[1] === undefined ? null : familyOf(key);
    else if (erased !== null && key.startsWith(erased)) skipped.add(erased);
    else return true;
    return false;
  };
  for await (const pairs of batches) yield pairs.filter(isKept);
}

export function skippedNote(skipped: ReadonlySet<EncodedKey>): string {
  const [first] = skipped;
  const name = formatTenant(decodeKey(first as EncodedKey)[0] as unknown[]);
  return `Left out as erased: ${name}${skipped.size > 1 ? ` and ${skipped.size - 1} more` : ''}. Only --tenant brings a tenant back.`;
}

/** The erasure mark that the restore must delete, if any. */
export async function erasureOf(
  tenant: TenantSelector,
  source: Backup | RawSnapshot,
  now: RawSnapshot,
): Promise<Row | undefined> {
  const family = encodeKey(tenant);
  const name = formatTenant(tenant[0]);
  const bounds = { from: erasureKeyOf(family), to: keyBehind(erasureKeyOf(family)) };
  if ((await firstOf(source.rows(bounds))) !== undefined)
    throw new InputError(
      `${name} was already erased at that time; nothing was written. Specify an earlier --at.`,
      'refused',
    );
  const mark = await firstOf(now.rows(bounds));
  // An erasure that is still running would delete restored rows, and one that has stopped has left index entries behind.
  if (mark !== undefined && (await firstOf(now.rows({ from: bounds.to, to: `${family}\xff` }))) !== undefined)
    throw new InputError(
      `the erasure of ${name} is unfinished; nothing was written. Finish it with dtp erase first.`,
      'refused',
    );
  return mark;
}

async function firstOf(batches: Rows): Promise<Row | undefined> {
  for await (const [row] of batches) if (row !== undefined) return row;
  return undefined;
}

interface Check extends Pick<ReconcileOptions, 'now' | 'repairs'> {
  readonly db: Database;
  readonly cluster: RawCluster;
  readonly defined: DefinedRows | undefined;
  readonly show: Show;
  readonly json: boolean;
  readonly terminal: Terminal;
}

const checksValues = ({ definitions: { tenants, spaces } }: DefinedRows): boolean =>
  tenants.size > 0 || [...spaces.values()].some(({ indexes }) => indexes.some(({ isUnique }) => isUnique));

/** Rejects if a row lacks its definition, does not fit its schema, or needs a unique value that is taken. */
export async function checkChanges(pairs: Pairs, check: Check): Promise<{ changes: number; needsDeletions: boolean }> {
  const { db, cluster, defined, show, json, terminal, now, repairs } = check;
  const ifTaken = `Change the row that has the value${repairs.length < 3 ? ', or restore it too with --overwrite --delete-new' : ''}.`;
  const unique =
    defined === undefined || !checksValues(defined)
      ? undefined
      : new UniqueValues(defined, {
          nameOf: ({ row }) => formatKey(decodeKey(row)),
          refusal: ({ row }, problem, advice = ifTaken) =>
            new InputError(
              `${formatKey(decodeKey(row))} cannot be restored, and nothing was written. ${problem}. ${advice}`,
              'refused',
            ),
          // The database or the backup may be encrypted.
          scratch: () => EncryptedFolder.scratchIn(new DiskFolder(makeScratch('dtp-restore-'), false), randomBytes),
        });
  const spaces = new BypassedIndexes([], defined?.definitions);
  const batch: Pair[] = [];
  const tally = await reconcile(cluster, pairs, {
    now,
    repairs: [],
    onKey: (comparison, pair) => {
      if (!repairs.includes(comparison)) return;
      spaces.add(decodeKey(keyOf(pair)));
      if (defined === undefined || unique === undefined) return;
      batch.push(comparison === 'extra' ? [undefined, pair[1] as Row] : [defined.converted(pair[0] as Row), pair[1]]);
    },
    onProgress: async (done) => {
      show({ what: 'checking', done, total: null, unit: 'keys' });
      await unique?.add(batch.splice(0));
    },
  });
  await spaces.refuseVersionsInForce(cluster.calls.router);
  await spaces.refuseUnknownIndexes(db, json, terminal);
  await unique?.check(db, cluster);
  return {
    changes: repairs.reduce((sum, each) => sum + tally[each], 0),
    needsDeletions: unique?.needsDeletions ?? false,
  };
}
