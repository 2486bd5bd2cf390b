/** The check for an empty cluster, with which restores and bulk imports begin. */
import { expect, it } from 'vitest';
import { RawCluster, type HoldOptions } from '../../../client/backup/cluster.ts';
import { routerOf } from '../../../client/router-of.ts';
import { simulate } from '../../../node/testing/index.ts';

/** Starts a new timeline right after its first snapshot, as a node with restored data may. */
class InterruptedCluster extends RawCluster {
  snapshots = 0;

  override async hold(options: HoldOptions) {
    const snapshot = await super.hold(options);
    if (++this.snapshots === 1) await this.drawLine();
    return snapshot;
  }
}

it.each([true, false])('the check reads again if a new timeline starts during it (has keys: %s)', (hasKeys) =>
  simulate({ nodes: 1 }, async ({ db }) => {
    if (hasKeys) await db.set('key', 1);
    const cluster = new InterruptedCluster(routerOf(db));
    expect((await cluster.emptyAt()) === null).toBe(hasKeys);
    expect(cluster.snapshots).toBe(2);
  }),
);
