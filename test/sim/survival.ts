/** Checks the status line "The cluster survives N further node failures" by killing N members. */
import { failuresTolerated } from '../../client/diagnosis/diagnose.ts';
import { ReplicaGroups } from '../../client/diagnosis/replicas.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { DtpError } from '../../client/wire/errors.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { undisturbedMs, type Client } from '../../node/testing/client.ts';
import type { SimCluster } from '../../node/testing/cluster.ts';

/** A status is settled if it, and the view, stay the same for this long. */
const settledMs = 1_000;
/** Health is a share of the last seconds, so no status can show a sickness at once. */
const detectionMs = 8_000;
const looksMax = 5;

/** Resolves to the number of members that it has killed and started again. A broken promise is a failure of the cluster. */
export async function checkSurvival(cluster: SimCluster, client: Client): Promise<number> {
  const { db, random } = client;
  const promised = await settledPromise(cluster, client);
  if (promised < 1) return 0;
  const { placement, roster } = cluster;
  const keys = new Map<number, string>();
  for (let i = 0; keys.size < roster.view.partitions; i++)
    keys.set(placement.partitionOf(encodeKey(`survivor ${i}`)), `survivor ${i}`);
  // The worst choice takes sound replicas of one group.
  const isSound = (id: string): boolean => !roster.switchedOff.has(id) && !cluster.lastingFaults.sick.has(id);
  const killed = random.shuffled(placement.groupOf(random.below(keys.size)).filter(isSound)).slice(0, promised);
  for (const id of killed) cluster.switchOff(id);
  const fail = (what: string): void =>
    void cluster.failures.push(
      `not-survived: the status promised ${promised} failures, and without ${killed.join(', ')}, ${what}`,
    );
  const queriedTooLate = watchLateQueries(cluster);
  const use = async ([partition, key]: [number, string]): Promise<void> => {
    const value = random.below(1e9);
    try {
      await db.set(key, value, { timeoutMs: undisturbedMs });
      if ((await db.get(key, { timeoutMs: undisturbedMs })) !== value) fail(`"${key}" lost its value`);
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      if (error.code === 'outcome-unknown' && queriedTooLate.delete(partition)) return use([partition, key]);
      fail(`"${key}" fails with ${error.code}: ${error.message}`);
    }
  };
  await Promise.all([...keys].map(use));
  for (const id of killed) cluster.switchOn(id);
  return killed.length;
}

/**
 * Collects the partitions whose first query for an outcome came after its view had rightly expired. A valid configuration
 * keeps a view for longer than any call lasts. Some plans keep it for less time than a client needs to detect a dead node.
 */
function watchLateQueries({ rules, world, config }: SimCluster): Set<number> {
  const keptUntilMs = world.nowMs + config.timing.outcomeRetentionMs / 2;
  const firstQueries = new Map<number, string>();
  const late = new Set<number>();
  rules.push({
    received({ from, process, connection, message }) {
      if (from !== 'survivor' || message[0] !== Tag.resolve) return;
      const { request, partitions } = fieldsOf(message);
      for (const partition of partitions)
        if (!firstQueries.has(partition)) firstQueries.set(partition, `${process} ${connection} ${request}`);
    },
    sent({ atMs, process, connection, message }) {
      if (message[0] !== Tag.failed || atMs < keptUntilMs) return;
      const { request, code } = fieldsOf(message);
      for (const [partition, query] of firstQueries)
        if (code === 'wrong-view' && query === `${process} ${connection} ${request}`) late.add(partition);
    },
  });
  return late;
}

/** 0 if the status does not settle. */
async function settledPromise(cluster: SimCluster, { db, sleep }: Client): Promise<number> {
  await sleep(Math.max(0, cluster.lastingFaults.beganAtMs + detectionMs - cluster.world.nowMs));
  let last = { epoch: 0, failures: 0 };
  for (let looks = 0; looks < looksMax; looks++, await sleep(settledMs)) {
    const nodes = await db.status({ timeoutMs: 2_000 });
    const {
      placement,
      roster: { view },
    } = cluster;
    const failures = failuresTolerated(nodes, new ReplicaGroups(view, (partition) => placement.groupOf(partition)));
    if (view.epoch === last.epoch && failures === last.failures) return failures;
    last = { epoch: view.epoch, failures };
  }
  return 0;
}
