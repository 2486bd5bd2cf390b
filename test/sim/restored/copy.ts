/** Restores a backup of a simulated run into a second cluster. */
import type { Backup } from '../../../client/backup/backup.ts';
import { restoreByTransactions } from '../../../client/backup/restore/by-transactions.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { wallMsOf } from '../../../client/wire/instants.ts';
import type { Simulation } from '../../../node/testing/index.ts';
import { inCluster } from '../../unit/backup/scene.ts';

/** The seed chooses the method. Each gives the rows new versions in its own way. */
export function onCopy<R>(
  backup: Backup,
  seed: number,
  nodes: number,
  fn: (copy: Simulation) => Promise<R>,
): Promise<R> {
  return inCluster(
    async (copy) => {
      // Every simulation starts at the same date, but a restore comes after its backup.
      const behindMs = wallMsOf(backup.manifest.instant) - copy.date().getTime();
      if (behindMs > 0) await (behindMs > 10_000 ? copy.cluster.skip(behindMs) : copy.sleep(behindMs));
      await copy.random.pick([restoreCluster, restoreByTransactions])(copy.raw, backup, {});
      return fn(copy);
    },
    { seed: -seed, nodes },
  );
}
