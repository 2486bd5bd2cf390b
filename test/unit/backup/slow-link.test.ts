import { createHash } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Backup } from '../../../client/backup/backup.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { digestCountOf } from '../../../client/formats/blocks/packed-digests.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { tryScripts, type Scene } from '../../sim/planted/blocks/scripted.ts';
import { fill, inCluster } from './scene.ts';
import { NodeCalls } from '../../../client/backup/node-calls.ts';

const keys = 400;
const shape = { partitions: 16, sizes: undefined };

/** 400 kbit/s, at which a block of 256 KiB would take 5 s. */
function slowDown({ cluster: { ids, world } }: Scene): void {
  for (const id of ids) {
    world.network.link('c1', id).bytesPerMs.change(50);
    world.network.link(id, 'c1').bytesPerMs.change(50);
  }
}

it('a backup and a bulk load succeed over a slow link', async () => {
  let backup: Backup;
  const backUp = async (scene: Scene) => {
    await fill(scene.db, keys, (index) => createHash('shake256', { outputLength: 1_500 }).update(`${index}`).digest());
    slowDown(scene);
    backup = await takeBackup(scene.raw, new MemoryDisk().folder('full'));
  };
  const restore = async (scene: Scene) => {
    const notes: string[] = [];
    slowDown(scene);
    expect(await restoreCluster(scene.raw, backup, { onNote: (note) => notes.push(note) })).toMatchObject({ keys });
    expect([notes, await scene.db.count([])]).toEqual([[], keys]);
  };
  const scripts = [backUp, restore].map((run) => ({ shape, run }));
  expect(await tryScripts(1, scripts)).toEqual([]);
});

it('a small bulk load needs few round trips however many leaves are empty', async () => {
  const backup = await inCluster(async ({ db, raw }) => {
    await fill(db, 10);
    return takeBackup(raw, new MemoryDisk().folder('full'));
  });
  await inCluster(async ({ db, raw }) => {
    const ask = vi.spyOn(NodeCalls.prototype, 'ask');
    onTestFinished(() => ask.mockRestore());
    await restoreCluster(raw, backup, {});
    const comparisons = ask.mock.calls.filter(([, compose]) => {
      const message = compose(0);
      return message[0] === Tag.inspectLoad && digestCountOf(message[4]) > 0;
    });
    expect(await db.count([])).toBe(10);
    expect(comparisons.length).toBeGreaterThan(0);
    expect(comparisons.length).toBeLessThan(32);
  });
});
