/** A cluster in virtual time whose processes have one simulated core each, and which counts what they do. */
import type { Database } from '../../client/index.ts';
import { routerOf } from '../../client/router-of.ts';
import { decodeBody } from '../../client/wire/messages/codec.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { Kind, type JournalRecord } from '../../node/store/records.ts';
import { messagesIn } from '../../node/testing/frames.ts';
import { nodeIds } from '../../node/testing/plan/shape.ts';
import { prices } from '../../node/testing/world/prices.ts';
import type { Processor } from '../../node/testing/world/processor.ts';
import { recordsIn } from '../../test/sim/story/journal.ts';
import { SimulatedCluster } from '../runner/simulated.ts';

export const counted = ['messages', 'frames', 'records', 'flushes', 'retries'] as const;
export type Counts = Record<(typeof counted)[number], number>;

/** The totals since the cluster's start. */
export interface Reading extends Readonly<Counts> {
  readonly atMs: number;
  /** By node. */
  readonly busyMs: readonly number[];
}

export interface ModelCluster {
  readonly nodes: number;
  readonly clients: readonly [Database, ...Database[]];
  readonly random: () => number;
  readonly sleep: (ms: number) => Promise<void>;
  readonly read: () => Reading;
}

const nodesPerClient = 3;

function keysStored(record: JournalRecord, isStored: (key: Key) => boolean): number {
  const body = record[0] === Kind.prepared ? record[7] : record[0] === Kind.outcome ? record[5] : null;
  if (body === null) return 0;
  const [, keysAndValues] = decodeBody(body);
  return keysAndValues.filter((field, i) => i % 2 === 0 && isStored(field as Key)).length;
}

function startCounting({ world, ids }: SimulatedCluster, clients: ModelCluster['clients']): () => Reading {
  const counts = { messages: 0, frames: 0, records: 0, flushes: 0 };
  const router = routerOf(clients[0]);
  for (const host of world.hosts()) host.processorSpeed.change(1);
  world.network.onReceived = (_host, _from, frame) => {
    counts.frames++;
    counts.messages += messagesIn(frame).length;
  };
  const processors = ids.map((id) => {
    const processor = world.host(id).process?.processor as Processor;
    const isStored = (key: Key): boolean => router.groupOf(router.partitionOf(key)).includes(id);
    processor.estimatesJournal = false;
    world.host(id).disk.onLogWrite = (block) => {
      counts.flushes++;
      for (const record of recordsIn(block)) {
        counts.records++;
        processor.charge(prices.record + prices.keyWritten * keysStored(record, isStored));
      }
    };
    return processor;
  });
  return () => ({
    ...counts,
    retries: clients.reduce((sum, { stats }) => sum + stats.retries, 0),
    atMs: world.nowMs,
    busyMs: processors.map(({ busyMs }) => busyMs),
  });
}

export async function inModel<T>(
  nodes: number,
  seed: string,
  measure: (cluster: ModelCluster) => Promise<T>,
): Promise<T> {
  const simulated = new SimulatedCluster(nodeIds(nodes), { seed });
  const { world, driver } = simulated;
  await simulated.start(1_000);
  const open = (nth: number): Promise<Database> => world.settle(simulated.connect(`c${nth}`, { timeoutMs: 60_000 }));
  const clients: [Database, ...Database[]] = [await open(0)];
  while (clients.length < nodes / nodesPerClient) clients.push(await open(clients.length));
  await world.runFor(300);
  const random = world.random.fork('calls');
  const cluster: ModelCluster = {
    nodes,
    clients,
    random: () => random.between(0, 1),
    sleep: (ms) => driver.sleep(ms),
    read: startCounting(simulated, clients),
  };
  return simulated.run(() => measure(cluster));
}
