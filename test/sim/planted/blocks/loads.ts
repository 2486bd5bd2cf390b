/** Bulk loads that are interrupted, raced by a write, or watched. */
import assert from 'node:assert/strict';
import { bulkLoad, type LoadContent } from '../../../../client/backup/load/bulk-load.ts';
import { contentOfRows } from '../../../../client/backup/load/contents.ts';
import { inspectNodes } from '../../../../client/backup/load/node-reports.ts';
import { Sorter } from '../../../../client/backup/restore/sorter.ts';
import { encodeKey } from '../../../../client/keys/keys.ts';
import { encodeValue } from '../../../../client/wire/values/values.ts';
import { MemoryDisk } from '../../memory-folder.ts';
import { tryScripts, type Scene, type Script } from './scripted.ts';

const total = 40;
const options = { what: 'loading', total, blockBytes: 100 };

function contentOf({ raw }: Scene, name: string): Promise<LoadContent> {
  const rows = Array.from({ length: total }, (_, i) => ({
    key: encodeKey([name, i]),
    version: 1,
    value: encodeValue(i),
  }));
  const sorter = new Sorter(
    () => new MemoryDisk().folder('sort'),
    () => assert.fail('a key occurs twice'),
  );
  return contentOfRows([rows], sorter, raw.calls.router.view.partitions);
}

const interrupted: Script = {
  async run(scene) {
    const { db, raw } = scene;
    const content = await contentOf(scene, 'a');
    const onProgress = ({ done }: { done: number }): void => assert.ok(done < total / 2, 'interrupted');
    await assert.rejects(bulkLoad(raw, content, { ...options, onProgress }), /interrupted/);
    await assert.rejects(db.get(['a', 0], { timeoutMs: 500 }), /closed/, 'partial-load: a client can read meanwhile');
    const other = await contentOf(scene, 'b');
    await assert.rejects(bulkLoad(raw, other, options), /partly loaded/, 'mixed-load: other rows resume the load');
    // With an index still to be written, the resumed load would send the missing rows before it looks for a quorum.
    await inspectNodes(raw.calls, { isDurable: true });
    await scene.sleep(500);
    await bulkLoad(raw, content, options);
    assert.equal(await db.count([]), total, 'partial-load: the resumed load lacks rows');
  },
};

/** `prepare` runs between the check for emptiness and the mark. */
const raced: Script = {
  async run(scene) {
    const content = await contentOf(scene, 'a');
    const prepare: LoadContent['prepare'] = (partitions) =>
      scene.db.set('stray', 1).then(() => content.prepare(partitions));
    const loaded = await bulkLoad(scene.raw, { ...content, prepare }, options);
    assert.equal(loaded, 'not-empty', 'mixed-load: the load overlooks a write');
  },
};

const watched: Script = {
  async run(scene) {
    const { db, raw } = scene;
    const { at: from } = await raw.origin();
    await bulkLoad(raw, await contentOf(scene, 'a'), options);
    await db.set('later', 1);
    await assert.rejects(
      db.watch([], { from }).next(),
      { code: 'history-gone' },
      'missed-load: a watch continues without the loaded rows',
    );
  },
};

export const tryLoads = (seed: number): Promise<string[]> => tryScripts(seed, [interrupted, raced, watched]);
