/** No call fails or stalls during an evacuation, and a failure right after it leaves no outcome unknown. */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { groupsIn } from '../../client/wire/placement/full-view.ts';
import { commitProtocols } from '../../client/wire/messages/protocols.ts';
import { tryScripts } from './planted/blocks/scripted.ts';

const shape = {
  nodes: 5,
  partitions: 16,
  healing: { replaceAfterMs: 2_000 },
  history: { windowMs: 60_000, bytesMax: 2 ** 24 },
  timing: { tickIntervalMs: 30, gatherWindowMs: 0 },
};
const keysOf = (name, length = 8) => Array.from({ length }, (_, i) => `${name} ${i}`);
const isEvacuated = ({ roster: { view } }) => view.change === null && !groupsIn(view).flat().includes('n1');
const isResyncing = ({ nodes }) => [...nodes.values()].some(({ status }) => status.doubtful !== null);

async function callEverything(db, round) {
  const keys = keysOf(round);
  const timeoutMs = 500;
  const update = async (tx) => {
    await tx.getMany(keys);
    for (const key of keys) tx.set(key, 1);
  };
  await db.transaction(update, { timeoutMs, protocol: commitProtocols[round % commitProtocols.length] });
  await db.transaction((tx) => keys.forEach((key) => tx.add(key, 1)), { timeoutMs });
  assert.deepEqual(new Set(await db.getMany(keys, { timeoutMs })), new Set([2]));
  await db.transaction((tx) => tx.getMany(keys), { timeoutMs });
  await db.transaction(async (tx) => tx.set('count', (await tx.list(['cart']).toArray()).length), { timeoutMs });
}

it('calls over several groups succeed promptly from the failure to the clean-up', async () => {
  async function run({ db, cluster, sleep }) {
    // At the low rate, the history of these rows makes the resyncs slow.
    for (const text of 'abc')
      await db.transaction((tx) => keysOf('large', 48).forEach((key) => tx.set(key, text.repeat(2_000))));
    cluster.switchOff('n1');
    await sleep(1_800);
    let duringResyncs = 0;
    for (let round = 0; !isEvacuated(cluster) || cluster.roster.view.moves.length > 0; round++) {
      assert(round < 200, 'the evacuation does not end');
      await callEverything(db, round);
      if (isResyncing(cluster)) duringResyncs++;
      await sleep(50);
      for (let i = 0; i < 10 && !isResyncing(cluster); i++) await sleep(100);
    }
    assert(duringResyncs >= commitProtocols.length, `only ${duringResyncs} rounds ended during a resync`);
  }
  const healing = { ...shape.healing, bytesPerSecondMax: 32_768 };
  const timing = { ...shape.timing, outcomeRetentionMs: 4_000 };
  expect(await tryScripts(1, [{ shape: { ...shape, healing, timing }, run }])).toEqual([]);
});

const failures = {
  'a lost network': (cluster) => cluster.world.network.partition(['n2'], ['n3', 'n4', 'n5', 'c1']),
  'a lost machine': (cluster) => cluster.switchOff('n2'),
  'a lost disk': (cluster) => {
    cluster.switchOff('n2');
    cluster.wipe('n2');
    cluster.switchOn('n2');
  },
};

it.each(Object.keys(failures))('every write has an outcome if %s follows an evacuation', async (failure) => {
  async function run({ db, cluster, sleep }) {
    cluster.switchOff('n1');
    for (let waitedMs = 0; !isEvacuated(cluster); waitedMs += 50) {
      assert(waitedMs < 30_000, 'the evacuation does not end');
      await sleep(50);
    }
    const keys = keysOf('counter', 60);
    const calls = [];
    for (const [i, key] of keys.entries()) {
      calls.push(
        db
          .transaction((tx) => tx.add(key, 1), { protocol: 'dtp' })
          .then(
            () => 'ok',
            ({ code }) => code,
          ),
      );
      if (i % 15 === 14) await sleep(0.1);
      if (i === 29) failures[failure](cluster);
    }
    assert.deepEqual(new Set(await Promise.all(calls)), new Set(['ok']));
    assert.deepEqual(new Set(await db.getMany(keys)), new Set([1]));
    assert(db.stats.resolved > 0, 'no outcome was queried');
  }
  expect(await tryScripts(1, [{ shape, run }])).toEqual([]);
});
