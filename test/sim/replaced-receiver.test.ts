/** A new replica that is replaced during its resync has a partition's rows, but not their history. */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import type { Move } from '../../client/wire/placement/full-view.ts';
import { FrameWatch } from '../../node/testing/faults/frame-watch.ts';
import { tryScripts } from './planted/blocks/scripted.ts';
import { script, type Stage } from './planted/self-healing.ts';

const keys = Array.from({ length: 48 }, (_, i) => `kept ${i}`);
const deletedKeys = keys.map((_, i) => `x ${i}`);
const history = { windowMs: 30_000, bytesMax: 2 ** 24 };

async function unsettledMove({ view, sleep }: Stage, isWanted: (move: Move) => boolean): Promise<Move> {
  for (let waitedMs = 0; waitedMs < 20_000; waitedMs += 0.5) {
    const move = view().moves.find((each) => !each.isSettled && isWanted(each));
    if (move !== undefined) return move;
    await sleep(0.5);
  }
  assert.fail('no such move begins');
}

async function readSnapshotDuringReplacement(stage: Stage): Promise<void> {
  const { db, cluster, sleep } = stage;
  const { network } = cluster.world;
  await db.transaction((tx) => [...keys, ...deletedKeys].forEach((key) => tx.set(key, 'old')));
  await db.transaction((tx) => deletedKeys.forEach((key) => tx.delete(key)));
  // The tombstones are collected meanwhile, so the collection mark is newer than the kept values.
  await sleep(history.windowMs + 6_000);
  const snapshot = await db.snapshot();
  await sleep(50);
  await db.transaction((tx) => keys.forEach((key) => tx.set(key, 'new')));

  await db.changeMembers({ drain: ['n5'] });
  const { partition, added: replaced } = await unsettledMove(stage, () => true);
  const others = cluster.ids.filter((id) => id !== replaced);
  let cut;
  new FrameWatch(network).once(replaced, 'send recall', () => (cut = network.partition([replaced], others)));
  await unsettledMove(stage, (move) => move.partition === partition && move.removed === replaced);
  cut.heal();

  for (let reads = 0; reads < 8; reads++) {
    await sleep(1_500);
    assert.deepEqual(new Set(await Promise.all(keys.map((key) => snapshot.get(key)))), new Set(['old']));
  }
}

it('a snapshot keeps its values when a new replica is replaced', async () => {
  expect(await tryScripts(1, [script(readSnapshotDuringReplacement, { history })])).toEqual([]);
});
