/** The bulk operations of dtp-cluster. They run in this order on one filled cluster. */
import { rmSync } from 'node:fs';
import { keyOf } from '../workloads/values.ts';
import { backup, increment, restore } from './backups.ts';
import { timeoutMs, type Cost } from './cost.ts';
import type { Stage } from './stage.ts';

/** `deleteAll` removes this share of the keys, and their tombstones stay. */
export const deletedShare = 1 / 4;

export const operations = {
  backup,
  increment,
  restore,

  async refill(stage: Stage): Promise<Cost> {
    const { cluster, dataset } = stage;
    await cluster.end('n3');
    rmSync(cluster.dataDirectory('n3'), { recursive: true });
    return stage.measure(async () => {
      await cluster.start('n3');
      await stage.inSync();
      return dataset.keys;
    });
  },

  deleteAll(stage: Stage): Promise<Cost> {
    const keys = Math.ceil(deletedShare * stage.dataset.keys);
    return stage.measure(async () => {
      const deleted = await stage.db.deleteAll({ start: keyOf('row', 0), end: keyOf('row', keys) });
      if (deleted !== keys) throw new Error(`deleteAll deleted ${deleted} of ${keys} keys`);
      return keys;
    });
  },

  async join(stage: Stage): Promise<Cost> {
    const { cluster, db, dataset } = stage;
    const plan = await db.planChange({ join: [{ id: 'n4', url: await cluster.add('n4') }] });
    return stage.measure(async () => {
      await db.changeMembers(plan);
      await cluster.start('n4');
      await db.waitForChange({ signal: AbortSignal.timeout(timeoutMs) });
      return Math.round((dataset.keys * plan.partitions) / plan.view.partitions);
    });
  },
} satisfies Record<string, (stage: Stage) => Promise<Cost>>;

export type OperationName = keyof typeof operations;
