/** A new replica is replaced before it is in sync. It then has some of the partition's rows, but not their history. */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { groupsIn, type Move } from '../../client/wire/placement/full-view.ts';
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

/** Returns the two moves, once the cluster has healed with all its data. */
async function loseDiskAfterReplacement(
  stage: Stage,
  change: () => Promise<unknown>,
  receiver?: string,
): Promise<[Move, Move]> {
  const { db, cluster, view, healed } = stage;
  await db.transaction((tx) => keys.forEach((key) => tx.set(key, 'kept')));
  await change();
  const first = await unsettledMove(stage, ({ added }) => added === (receiver ?? added));
  const { partition, added: replaced } = first;
  assert(replaced !== null);
  cluster.switchOff(replaced);
  const second = await unsettledMove(stage, (move) => move.partition === partition && move.removed === replaced);
  const lost = groupsIn(view())[partition]?.find((id) => id !== second.added);
  assert(lost !== undefined);
  cluster.crash(lost, 100);
  cluster.wipe(lost);
  cluster.switchOn(replaced);
  await healed();
  assert.deepEqual(new Set(await db.getMany(keys)), new Set(['kept']));
  return [first, second];
}

it('a lost disk is refilled after a new replica was replaced by another', async () => {
  const run = async (stage: Stage): Promise<void> => {
    const [first, second] = await loseDiskAfterReplacement(stage, () => stage.db.changeMembers({ drain: ['n5'] }));
    assert.notEqual(second.added, first.removed);
  };
  expect(await tryScripts(1, [script(run)])).toEqual([]);
});

it('a replaced new replica is a sync source although it lost a disk before the move', async () => {
  const run = async (stage: Stage): Promise<void> => {
    const { db, cluster, sleep, healed } = stage;
    cluster.crash('n2', 100);
    cluster.wipe('n2');
    await sleep(15_000);
    await healed();
    await loseDiskAfterReplacement(stage, () => db.changeMembers({ drain: ['n5'] }), 'n2');
  };
  expect(await tryScripts(1, [script(run)])).toEqual([]);
});

it('a lost disk is refilled after a new replica was replaced by the one that had left', async () => {
  const run = async (stage: Stage): Promise<void> => {
    const join = [{ id: 'n4', url: 'ws://n4:7100' }];
    const [first, second] = await loseDiskAfterReplacement(stage, () => stage.db.changeMembers({ join }));
    assert.equal(second.added, first.removed);
  };
  const shape = { nodes: 3, changes: { spares: 1, operators: 0, replicasMin: 3 } };
  expect(await tryScripts(1, [script(run, shape)])).toEqual([]);
});

async function readSnapshotDuringReplacement(stage: Stage, losesDisk: boolean): Promise<void> {
  const { db, cluster, view, sleep } = stage;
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
  const second = await unsettledMove(stage, (move) => move.partition === partition && move.removed === replaced);
  cut.heal();
  if (losesDisk) {
    const lost = groupsIn(view())[partition].find((id) => id !== second.added);
    cluster.crash(lost, 100);
    cluster.wipe(lost);
    await sleep(1_000);
  }

  for (let reads = 0; reads < 8; reads++) {
    await sleep(1_500);
    assert.deepEqual(new Set(await Promise.all(keys.map((key) => snapshot.get(key)))), new Set(['old']));
  }
}

it.each([false, true])('a snapshot keeps its values when a new replica is replaced; lost disk: %s', async (isLost) => {
  const run = (stage: Stage): Promise<void> => readSnapshotDuringReplacement(stage, isLost);
  expect(await tryScripts(1, [script(run, { history })])).toEqual([]);
});
