/** Reads at one timestamp: after every replica was refilled, and across many deleted keys. */
import assert from 'node:assert/strict';
import { tryScripts, type Script } from './scripted.ts';

const keys = Array.from({ length: 40 }, (_, i) => ['key', i]);

/** In the end no node has any history but what was transferred to it. */
const afterRefills: Script = {
  async run({ db, cluster, sleep }) {
    await db.transaction((tx) => keys.forEach((key) => tx.set(key, 'old')));
    const { version: at } = await db.set('mark', 0);
    await db.transaction((tx) => keys.forEach((key, i) => (i % 2 === 0 ? tx.set(key, 'new') : tx.delete(key))));
    for (const id of cluster.ids) {
      // The sources then have the rows in their tables.
      await sleep(1_000);
      cluster.crash(id, 10);
      cluster.wipe(id);
      do await sleep(200);
      while (!(await db.status()).every((node) => node['founded'] === true && node['doubtful'] === null));
    }
    const values = (await db.list(['key'], { at }).toArray()).map(({ value }) => value);
    assert.equal(values.filter((value) => value === 'old').length, keys.length, 'wrong-snapshot: old values are lost');
  },
};

const behindDeletedKeys: Script = {
  async run({ db }) {
    const ends = [keys[0]!, keys.at(-1)!];
    await db.transaction((tx) => keys.forEach((key) => tx.set(key, 0)));
    await db.transaction((tx) => keys.slice(1, -1).forEach((key) => tx.delete(key)));
    const write = async (): Promise<void> => {
      for (let i = 1; i <= 20; i++) await db.transaction((tx) => ends.forEach((key) => tx.set(key, i)));
    };
    const read = async (): Promise<void> => {
      for (let i = 0; i < 5; i++) {
        const [first, last] = await db.list(['key']).toArray();
        assert.equal(first?.value, last?.value, 'wrong-snapshot: a list has half of a transaction');
      }
    };
    await Promise.all([write(), read()]);
  },
};

export const trySnapshots = (seed: number): Promise<string[]> => tryScripts(seed, [afterRefills, behindDeletedKeys]);
