/** The reports that `dtp recover-majority` prints before and after the recovery. */
import { newestWriteMs, type Assessment, type Coverage } from '../../../node/salvage/assessment.ts';
import { membersAfterRecovery } from '../../../node/salvage/rebuild.ts';
import type { Survivor } from '../../../node/salvage/survivor.ts';
import type { InDoubt } from '../../../node/salvage/transactions.ts';
import { decodeKey } from '../../keys/keys.ts';
import { isReserved } from '../../wire/placement/reserved-keys.ts';
import { formatKey } from '../data/keys.ts';
import type { Unusable } from './survivors.ts';

export interface LossReport {
  readonly cluster: string;
  readonly members: readonly string[];
  /** Members for which no data was found. */
  readonly missing: readonly string[];
  readonly survivors: readonly {
    readonly node: string;
    readonly path: string;
    readonly keys: number;
    readonly newestWrite: string | null;
    readonly partitionsInSync: number;
    readonly damagedRows: number;
    readonly withoutJournal: string | null;
  }[];
  readonly unusable: readonly Unusable[];
  readonly partitions: Coverage;
  readonly inDoubt: readonly InDoubt[];
}

export interface Recovered {
  readonly members: readonly string[];
  /** Directories of members that had none here. */
  readonly created: readonly string[];
  /** Directories with the former data. */
  readonly kept: readonly string[];
}

const inDoubtShownMax = 20;
const keysShownMax = 5;

const risks: Record<keyof Coverage, string> = {
  complete: 'no acknowledged write is lost',
  minority: 'writes that were acknowledged without the surviving replicas are lost',
  outOfSync: 'only out-of-sync replicas survive: keys may be missing or old, and deleted keys may come back',
  lost: 'no replica survives: ALL their keys are lost',
};

export function lossReport(
  { topology, coverage }: Assessment,
  survivors: readonly Survivor[],
  unusable: readonly Unusable[],
  inDoubt: readonly InDoubt[],
): LossReport {
  const members = membersAfterRecovery(topology).map(({ id }) => id);
  return {
    cluster: topology.view.cluster,
    members,
    missing: members.filter((id) => !survivors.some(({ data }) => data.node === id)),
    survivors: survivors.map((survivor) => {
      const { data, path, keys, inSync, damagedRows, withoutJournal } = survivor;
      const atMs = newestWriteMs(survivor);
      const newestWrite = atMs === null ? null : new Date(atMs).toISOString();
      return { node: data.node, path, keys, newestWrite, partitionsInSync: inSync.size, damagedRows, withoutJournal };
    }),
    unusable,
    partitions: coverage,
    inDoubt: inDoubt.map((each) => ({ ...each, keys: each.keys.map(keyInWords) })),
  };
}

function keyInWords(key: string): string {
  if (isReserved(key)) return `(the cluster's ${key.slice(1)} record)`;
  try {
    return formatKey(decodeKey(key));
  } catch {
    return `0x${Buffer.from(key, 'latin1').toString('hex')}`;
  }
}

export function describeLoss({ cluster, missing, survivors, unusable, partitions, inDoubt }: LossReport): string[] {
  const total = Object.values(partitions).reduce((sum: number, count: number) => sum + count, 0);
  const lines = [`What is left of cluster ${cluster}:`];
  for (const { node, path, keys, newestWrite, partitionsInSync, damagedRows, withoutJournal } of survivors) {
    const facts = [
      `${keys} keys`,
      `in sync in ${partitionsInSync} partitions`,
      ...(newestWrite === null ? [] : [`newest write ${newestWrite}`]),
      ...(damagedRows === 0 ? [] : [`${damagedRows} damaged rows`]),
      ...(withoutJournal === null ? [] : [`table only, because ${withoutJournal}`]),
    ];
    lines.push(`  ${node} in ${path}: ${facts.join(', ')}`);
  }
  for (const { path, why } of unusable) lines.push(`  ${path} cannot be used: ${why}`);
  if (missing.length > 0)
    lines.push(
      `  No data of ${missing.join(', ')}. If any of it still exists, copy it here and add --from <directory>.`,
    );
  lines.push('', 'What may be lost:');
  for (const [kind, risk] of Object.entries(risks) as [keyof Coverage, string][])
    if (partitions[kind] > 0) lines.push(`  ${partitions[kind]} of ${total} partitions: ${risk}.`);
  if (partitions.complete < total)
    lines.push(
      '  A transaction may be kept in part, and recent changes of users and roles may be undone.',
      '  Jobs may run again. Runs and sagas may forget steps, so they are marked as restored.',
      '  Let them catch up before you cancel or abort one.',
    );
  if (inDoubt.length > 0)
    lines.push('', `Transactions whose outcome no survivor knows (${inDoubt.length}; see --in-doubt):`);
  for (const { transaction, keys, outcome } of inDoubt.slice(0, inDoubtShownMax)) {
    const more = keys.length > keysShownMax ? ` and ${keys.length - keysShownMax} more keys` : '';
    lines.push(`  ${outcome.padEnd(6)} ${transaction}  ${keys.slice(0, keysShownMax).join(' ')}${more}`);
  }
  if (inDoubt.length > inDoubtShownMax) lines.push('  --json lists all of them.');
  return lines;
}

export function describeRecovery({ members, created, kept }: Recovered): string[] {
  return [
    `Recovered: ${members.join(', ')} have new data directories, with a new cluster identity and timeline.`,
    ...(kept.length === 0 ? [] : [`The former data is kept in ${kept.join(', ')}.`]),
    ...(created.length === 0
      ? []
      : [
          `New here: ${created.join(', ')}. If a node runs on another machine, move its directory there, in place of the old one.`,
        ]),
    'Start the nodes. Cursors and watches from before get history-gone; begin a new series of backups.',
  ];
}
