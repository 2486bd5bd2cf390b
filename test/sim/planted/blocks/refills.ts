/**
 * Refills of a wiped node under steady writes, with a crash just after a block was written. A copy lasts only some
 * milliseconds, so drawn runs seldom have a commit or a crash inside it.
 */
import { SimCluster } from '../../../../node/testing/cluster.ts';
import { goodDay } from '../../../../node/testing/plan/conditions.ts';
import { Random } from '../../../../node/testing/world/random.ts';
import { World } from '../../../../node/testing/world/world.ts';

const keys = Array.from({ length: 96 }, (_, i) => `key ${i}`);
const deleted = ['deleted 1', 'deleted 2'];
const writers = ['c1', 'c2', 'c3'];
/** How long after its first block the node is killed in each refill. */
const crashesAfterMs = [null, 0, 20, 0];
const disk = { flush: { baseMs: 4, jitterMs: 2, tailChance: 0, tailMs: 0 } };
const sizes = { digestDepth: 1, leavesPerQuestion: 2, rowsPerQuestion: 512, rowsPerAnswer: 5, keysPerQuestion: 256 };

interface Status {
  readonly founded: boolean;
  readonly doubtful: unknown;
  readonly store: { readonly damagedRows: number };
  readonly scrub: { readonly damagedBranches: number };
}

/** Returns the failures; empty if it passed. */
export async function tryRefills(seed: number): Promise<string[]> {
  const world = new World({ seed: `refills ${seed}`, disk });
  const store = { checkpointIntervalMs: 500 };
  const shape = {
    nodes: 3,
    replicationFactor: 3,
    partitions: 2,
    timing: {},
    store,
    sizes: { ...sizes, partsPerBatch: 64 },
  };
  const cluster = new SimCluster(world, shape, { ...goodDay, disk });
  const { failures } = cluster;
  let filled = 0;
  for (const id of cluster.ids) cluster.start(id);
  for (const name of writers) {
    cluster.addClient(name, { random: new Random(`${seed} ${name}`), hasty: false }, async ({ db, random, sleep }) => {
      if (name === writers[0]) {
        await db.transaction((tx) => [...keys, ...deleted].forEach((key) => tx.set(key, 0)));
        await db.transaction((tx) => deleted.forEach((key) => tx.delete(key)));
      }
      for (filled++; ; await sleep(15)) {
        // The outcome is unknown if the node that lost its disk was the coordinator.
        if (filled === writers.length) await db.set(random.pick(keys), 1, { timeoutMs: 200 }).catch(() => {});
      }
    });
  }
  await world.until(() => filled === writers.length);

  const status = () => cluster.nodes.get('n3')?.status as Status | undefined;
  const untilInSync = async (): Promise<void> => {
    const untilMs = world.nowMs + 20_000;
    do await world.runFor(100);
    while (failures.length === 0 && world.nowMs < untilMs && !(status()?.founded && status()?.doubtful === null));
    if (world.nowMs >= untilMs) failures.push('no-refill: n3 does not get in sync');
    if (status()?.store.damagedRows || status()?.scrub.damagedBranches)
      failures.push('false-damage: n3 has found damage that there is not');
  };
  const hasData = () => world.host('n3').disk.table.rows[0]?.key[0] === 0x64;
  for (const afterMs of crashesAfterMs) {
    cluster.crash('n3', 10);
    cluster.wipe('n3');
    await world.until(hasData);
    if (afterMs !== null) {
      if (afterMs > 0) await world.runFor(afterMs);
      cluster.crash('n3', 10);
    }
    await untilInSync();
    // The table is checked when the node starts again.
    cluster.stopNode('n3', 10);
    await untilInSync();
    if (failures.length > 0) break;
  }
  return failures;
}
