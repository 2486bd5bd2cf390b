/** A continuous backup while nodes, the network, the store and the writer fail. */
import { expect, it } from 'vitest';
import { restoreByTransactions } from '../../client/backup/restore/by-transactions.ts';
import { restoreCluster } from '../../client/backup/restore/cluster.ts';
import { pickMoment } from '../../client/backup/stream/pick.ts';
import { spansOf } from '../../client/backup/stream/spans.ts';
import { DtpError, queue } from '../../client/index.ts';
import { seedsFor } from '../effort.ts';
import { fill, inCluster, transfer } from '../unit/backup/scene.ts';
import { linesOf, startStream, stateOf } from '../unit/backup/stream-scene.ts';
import { MemoryDisk } from './memory-folder.ts';

const accounts = 12;
const outage = new Error('the store is down');
const jobs = queue<number>('jobs');

it.each(seedsFor('streams under faults'))('every moment equals the snapshot of that moment: seed %i', async (seed) => {
  const disk = new MemoryDisk();
  const series = disk.folder('series');
  const states: { at: number; lines: string[] }[] = [];
  await inCluster(
    async ({ db, raw, cluster, random, sleep }) => {
      await db.ledger.add('k');
      await fill(db, accounts, () => 100);
      const options = { chunkSegments: 3, format: seed % 3 === 1 ? 1 : 2 } as const;
      let streaming = await startStream(raw, series, options);
      disk.onChange = async (path) => {
        await sleep(random.pick([0, 20, 300]));
        if (path.endsWith('.changes') && random.chance(0.2)) throw outage;
      };
      const move = () => transfer(db, random.below(accounts), random.below(accounts), random.pick([7, 500]));
      const actions = [
        move,
        move,
        () => db.set(['brief', random.below(5)], 1, { expireInMs: random.pick([200, 1e9]) }),
        () => db.deleteAll(['brief']),
        () => db.transaction((tx) => tx.enqueue(jobs, 1)),
        async () => states.push(await stateOf(raw)),
        async () => states.push(await stateOf(raw, (await db.add('count', 1)).version - random.below(2))),
      ];
      const act = async (): Promise<void> => {
        for (let step = 0; step < 25; step++) {
          await random
            .pick(actions)()
            .catch((error: Error) => error instanceof DtpError || Promise.reject(error));
          await sleep(random.pick([0, 100, 500]));
        }
      };
      const operate = async (): Promise<void> => {
        await sleep(random.below(2_000));
        await streaming.kill();
        await sleep(random.below(1_000));
        streaming = await startStream(raw, series, options);
        await sleep(random.below(2_000));
        // A backup ends by storing the stream's changes, so the outage can fail it. Every moment must still be exact.
        await streaming.backUpNow().catch((error: Error) => error === outage || Promise.reject(error));
      };
      cluster.chaos(seed % 2 === 0 ? 'normal' : 'heavy');
      await Promise.all([act(), act(), operate()]);
      await cluster.calm();
      disk.onChange = () => {};
      states.push(await stateOf(raw));
      await streaming.stop();
    },
    { seed, nodes: [3, 4, 1, 5][seed % 4] },
  );
  const spans = await spansOf(series, true);
  expect(spans.at(-1)).toMatchObject({ kind: 'restorable' });
  expect(spans.filter(({ kind }) => kind === 'gap')).toEqual([]);
  for (const { at, lines } of states) expect(await linesOf((await pickMoment(series, at)).rows())).toEqual(lines);
  await inCluster(
    async ({ db, raw, random }) => {
      const moment = await pickMoment(series, random.pick(states).at);
      if (seed % 2 === 1) await restoreByTransactions(raw, moment, await moment.verify());
      await restoreCluster(raw, moment);
      const balances = await db.list<number>(['k']).toArray();
      expect(balances.reduce((sum, { value }) => sum + value, 0)).toBe(100 * accounts);
      expect(await db.ledger.verify()).toMatchObject({ intact: true, problems: [] });
    },
    { seed: `restore ${seed}` },
  );
});
