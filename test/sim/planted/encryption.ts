/**
 * Encrypted disks against someone who reads them or changes them on purpose. Drawn runs have only accidents, which the
 * checksums find without any cipher.
 */
import { Packr } from 'msgpackr';
import { followsAt, payloadAt, seal } from '../../../node/store/journal/block.ts';
import { unauthenticRow } from '../../../node/store/rows.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { unhealed } from '../../../node/testing/healing.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import type { SimDisk } from '../../../node/testing/world/disk.ts';
import { plainRow } from '../../../node/testing/world/encrypted-image.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { World } from '../../../node/testing/world/world.ts';

const secret = 'a known value';
const shape = {
  nodes: 3,
  replicationFactor: 3,
  partitions: 2,
  timing: { outcomeRetentionMs: 500 },
  store: { checkpointIntervalMs: 300, journalSegmentBytes: 16_384, journalBlockBytesMax: 4_096 },
  // n2 is converted at its second start, and n3 never.
  encryption: { n1: 0, n2: 1 },
};

const holdsSecret = ({ logs, table }: SimDisk): boolean =>
  [...logs.values(), ...table.rows.map(({ value }) => value)].some((bytes) => bytes.includes(secret));

/** Changes the journal of a stopped node, with the right CRC. `at` is where its last block begins. */
type Forgery = (log: Buffer, at: number, bytes: number) => void;

const forgeries: Record<string, Forgery> = {
  'a changed block': (log, at) => {
    const payload = payloadAt(log, at);
    payload[payload.length - 1] = (payload.at(-1) as number) ^ 1;
    log.set(seal(payload, log.readUInt32LE(at + 12), followsAt(log, at)), at);
  },
  'a block in plain text': (log, at, bytes) => {
    const follows = { sequence: log.readUInt32LE(at + 12), offset: at + bytes };
    log.set(seal(new Packr().pack([]), follows.sequence, follows), at + bytes);
  },
};

/** Returns the failures; empty if it passed. */
export async function tryEncryption(seed: number): Promise<string[]> {
  const world = new World({ seed: `encryption ${seed}` });
  const cluster = new SimCluster(world, shape, goodDay);
  const { failures } = cluster;
  const diskOf = (id: string): SimDisk => world.host(id).disk;
  let writesLeft = 0;
  for (const id of cluster.ids) cluster.start(id);
  cluster.addClient('writer', { random: new Random(`${seed} writer`), hasty: false }, async ({ db, random, sleep }) => {
    for (; ; await sleep(5)) {
      if (writesLeft === 0) continue;
      // The outcome is unknown if the coordinator is killed.
      await db.set(`key ${random.below(20)}`, secret.repeat(20), { timeoutMs: 200 }).catch(() => {});
      writesLeft--;
    }
  });
  const write = async (count: number): Promise<void> => {
    writesLeft = count;
    await world.until(() => writesLeft === 0);
  };
  const heal = async (): Promise<void> => {
    const untilMs = world.nowMs + 20_000;
    do await world.runFor(200);
    while (failures.length === 0 && world.nowMs < untilMs && unhealed(cluster) !== null);
    if (world.nowMs >= untilMs) failures.push(`not-healed: ${unhealed(cluster)}`);
  };

  await write(100);
  // A checkpoint turns the filled segments into spare files, which keep their blocks.
  if (seed % 2 === 0) await world.runFor(3 * shape.store.checkpointIntervalMs);
  if (!holdsSecret(diskOf('n2'))) failures.push('blind-search: no known value is found on a disk in plain text');
  cluster.crash('n2', 10);
  // The conversion is interrupted somewhere before its journal is gone.
  cluster.crashNextStart('n2', seed % 6, 10);
  await write(10);
  await heal();
  for (const id of ['n1', 'n2']) if (holdsSecret(diskOf(id))) failures.push(`plain-text: ${id} holds a known value`);
  failures.push(...movedRows(diskOf('n1')));

  for (const [name, forge] of Object.entries(forgeries)) {
    if (failures.length > 0) break;
    const disk = diskOf('n1');
    const hasRoom = (): boolean => (disk.lastFlush?.position ?? Infinity) < shape.store.journalSegmentBytes / 2;
    do await write(1);
    while (!hasRoom());
    cluster.crash('n1', 10);
    const { name: file, position, bytes } = disk.lastFlush as NonNullable<SimDisk['lastFlush']>;
    forge(disk.logs.get(file) as Buffer, position, bytes);
    cluster.spoil('n1', 'perhaps');
    await world.runFor(100);
    if (cluster.nodes.has('n1')) failures.push(`forgery-unnoticed: n1 starts with ${name} in its journal`);
    await heal();
  }
  return failures;
}

function movedRows({ table }: SimDisk): string[] {
  const [one, other] = table.rows.filter(({ key }) => key[0] === 0x64);
  if (one === undefined || other === undefined) return ['no-rows: the table has no data'];
  const read = plainRow(table.with([[one.key, other.value]]), one.key);
  return read?.equals(unauthenticRow()) === true ? [] : ['row-moved: a row is accepted in the place of another'];
}
