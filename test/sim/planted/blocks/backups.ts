/** Backups from a replica that is behind, undecided or damaged. In drawn runs such a replica is seldom the source. */
import assert from 'node:assert/strict';
import type { Backup } from '../../../../client/backup/backup.ts';
import { takeBackup } from '../../../../client/backup/take.ts';
import { decodeValue } from '../../../../client/wire/values/values.ts';
import { FrameWatch } from '../../../../node/testing/faults/frame-watch.ts';
import { MemoryDisk } from '../../memory-folder.ts';
import { tryScripts, type Scene, type Script } from './scripted.ts';

async function expectValues(backup: Backup, expected: readonly string[]): Promise<void> {
  const values: unknown[] = [];
  await backup.verify();
  for await (const rows of backup.rows()) values.push(...rows.map(({ value }) => value && decodeValue(value)));
  assert.deepEqual(values, expected, `wrong-backup: it has [${values.join()}] instead of [${expected.join()}]`);
}

const backUp = ({ raw }: Scene, at?: number): Promise<Backup> => takeBackup(raw, new MemoryDisk().folder('b'), { at });

const overwritten: Script = {
  async run(scene) {
    const { version } = await scene.db.set('key', 'old');
    await scene.db.set('key', 'new');
    await expectValues(await backUp(scene, version), ['old']);
  },
};

const sourceIsBehind: Script = {
  async run(scene) {
    const { db, cluster, useOnly } = scene;
    await db.set('key', 'old');
    cluster.world.network.partition(['n1'], ['n3']);
    await useOnly('n3');
    await db.set('key', 'new');
    await useOnly('n1');
    await expectValues(await backUp(scene), ['new']);
  },
};

/** The coordinator is cut off before it announces the outcome, and recovery starts only after the backup has. */
const majorityIsUndecided: Script = {
  shape: { timing: { recoveryDelayMs: 5_000, orphanRecoveryDelayMs: 5_000 } },
  async run(scene) {
    const { db, cluster, useOnly } = scene;
    const { network } = cluster.world;
    await db.set('key', 'old');
    await useOnly('n3');
    new FrameWatch(network).once('n3', 'send decide', () => network.partition(['n3'], ['n1', 'n2']));
    const { version } = await db.set('key', 'new');
    await useOnly('n1');
    await expectValues(await backUp(scene, version), ['new']);
  },
};

const sourceIsDamaged: Script = {
  async run(scene) {
    const { db, cluster, useOnly } = scene;
    await db.set('key', 'sound');
    await useOnly('n1');
    const { disk } = cluster.world.host('n1');
    const row = disk.table.rows.findIndex(({ key, value }) => key[0] === 0x64 && value.includes('sound'));
    cluster.spoil('n1', 'perhaps');
    disk.flipTableBit(row, disk.table.rows[row]!.value.length - 1, 0);
    await expectValues(await backUp(scene), ['sound']);
  },
};

const tombstoneIsCollected: Script = {
  shape: { timing: { tombstoneCollectionIntervalMs: 500 }, history: { windowMs: 500, bytesMax: 2 ** 20 } },
  async run({ db, raw, sleep }) {
    const disk = new MemoryDisk();
    for (const key of ['deleted', 'kept']) await db.set(key, key);
    const since = await takeBackup(raw, disk.folder('b/full'));
    await db.delete('deleted');
    do await sleep(1_000);
    while ((await db.status()).some((node) => (node['tombstones'] as { kept: number }).kept > 0));
    await expectValues(await takeBackup(raw, disk.folder('b/next'), { since }), ['kept']);
  },
};

export const tryBackups = (seed: number): Promise<string[]> =>
  tryScripts(seed, [overwritten, sourceIsBehind, majorityIsUndecided, sourceIsDamaged, tombstoneIsCollected]);
