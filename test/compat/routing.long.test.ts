/** Reads with `staleMs` beside 0.3.0, and a rollback of journals that contain the empty blocks of the disk probe. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import type { Database } from '../../client/index.ts';
import { eventually, untilWhole, useClusters, type TestNode } from '../cluster/harness.ts';
import { released, spawnerOf, thirdRelease } from './released.ts';
import { open } from './stage.ts';

const makeCluster = useClusters();
const stale = { staleMs: 60_000 };
/** Enough for each node to be asked first for some. */
const keys = Array.from({ length: 20 }, (_, i) => ['row', i]);

async function expectRows(db: Database, value: string): Promise<void> {
  const values = keys.map(() => value);
  expect(await Promise.all(keys.map((key) => db.get(key, stale)))).toEqual(values);
  for (const key of keys) expect(await db.getMany([key, 'absent'], stale)).toEqual([value, undefined]);
  expect((await db.list(['row'], { ...stale, pageSize: 7 }).toArray()).map((row) => row.value)).toEqual(values);
}

/** The outcome of the last commit accounts for up to two further flushes. */
async function untilProbed(db: Database): Promise<void> {
  const flushes = async (): Promise<number> => {
    const [first] = await db.status();
    return (first as unknown as { store: { flushes: number } }).store.flushes;
  };
  const before = await flushes();
  await eventually('flushes of an idle node', async () => (await flushes()) > before + 3);
}

it.each(['plain', 'encrypted'])(
  'stale reads are current beside 0.3.0, which replays a probed %s journal',
  async (kind) => {
    const cluster = await makeCluster();
    if (kind === 'encrypted') {
      writeFileSync(path.join(cluster.directory, 'key'), randomBytes(32).toString('hex'), { mode: 0o600 });
      cluster.writeConfig({ encryption: { key: { file: 'key' } } });
    }
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode];
    const old = await spawnerOf<TestNode['spawn']>(await released(thirdRelease));
    n3.spawn = old;
    await cluster.start();
    const db = await open(cluster.urls);
    const write = (value: string) => db.transaction((tx) => keys.forEach((key) => tx.set(key, value)));
    await untilWhole(db);
    await write('first');
    await expectRows(db, 'first');
    await untilProbed(db);
    await write('second');
    await expectRows(db, 'second');

    // Only the two journals have the last commit, behind their empty blocks.
    await n3.kill();
    await write('last');
    await Promise.all([n1.kill(), n2.kill()]);
    n1.spawn = n2.spawn = old;
    await Promise.all([n1.start(), n2.start()]);
    await expectRows(db, 'last');
  },
);
