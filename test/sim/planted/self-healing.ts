/** Scripted runs for the guards of self-healing. A missing guard harms no history, so drawn runs would not notice it. */
import assert from 'node:assert/strict';
import type { HealingAction } from '../../../client/wire/messages/healing.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { groupsIn, viewKey } from '../../../client/wire/placement/full-view.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';
import { FrameWatch } from '../../../node/testing/faults/frame-watch.ts';
import { unhealed } from '../../../node/testing/healing.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import { decidersOf, unreplicated } from '../../../node/testing/replication.ts';
import { tryScripts, type Scene, type Script } from './blocks/scripted.ts';

const shape = {
  nodes: 5,
  partitions: 8,
  healing: { replaceAfterMs: 1_000 },
  history: { windowMs: 1_000, bytesMax: 2 ** 24 },
  timing: { tickIntervalMs: 30, outcomeRetentionMs: 2_000, tombstoneCollectionIntervalMs: 1_000 },
};
const keys = Array.from({ length: 24 }, (_, i) => `key ${i}`);

function stageOf(scene: Scene) {
  const { cluster, sleep, raw } = scene;
  const view = () => cluster.roster.view;
  const until = async (whyNot: () => string | null): Promise<void> => {
    for (let waitedMs = 0; whyNot() !== null; waitedMs += 200) {
      assert(waitedMs < 40_000, whyNot() ?? '');
      await sleep(200);
    }
  };
  const phaseOf = (id: string) => view().members.find((member) => member.id === id)?.out;
  const actionFor = (id: string, at = 'n1') =>
    (cluster.nodes.get(at)?.status['healing'] as HealingAction[]).find(({ node }) => node === id);
  return {
    ...scene,
    until,
    view,
    phaseOf,
    actionFor,
    shareOf: (id: string) => groupsIn(view()).filter((group) => group.includes(id)).length,
    replicated: () => until(() => unreplicated(cluster)),
    healed: () => until(() => unhealed(cluster)),
    inPhase: (id: string, phase?: string) => until(() => (phaseOf(id) === phase ? null : `${id} is ${phaseOf(id)}`)),
    blocked: (id: string, why: RegExp, at?: string) =>
      until(() => {
        const action = actionFor(id, at);
        return action?.state === 'blocked' && why.test(action.obstacle ?? '') ? null : `${JSON.stringify(action)}`;
      }),
    maintain: (id: string, forMs: number) =>
      raw.calls.askAny(0, (request) => [Tag.maintain, request, [id], forMs], Tag.statusIs),
    fill(usedBytes: number, ...ids: string[]) {
      for (const id of ids) cluster.world.host(id).disk.space = { usedBytes, freeBytes: 10_000 - usedBytes };
    },
    /** The node is lost after it has sent or received that message, while all keys are being written. */
    async writeAndLose(id: string, moment: string, protocol: 'dtp' | '2pc') {
      const { network } = cluster.world;
      new FrameWatch(network).once(id, moment, () => cluster.switchOff(id));
      const options = { protocol, timeoutMs: 1_000, maxAttempts: 1 };
      await scene.db.transaction((tx) => keys.forEach((key) => tx.set(key, 'last')), options).catch(() => {});
      await sleep(100);
      assert(cluster.roster.switchedOff.has(id));
    },
  };
}

export type Stage = ReturnType<typeof stageOf>;

export function script(run: (stage: Stage) => Promise<void>, more: Partial<ClusterShape> = {}): Script {
  return { shape: { ...shape, ...more }, run: (scene) => run(stageOf(scene)) };
}

export const selfHealingScripts = {
  'two machines are lost in turn, and return to their shares without a deleted key': script(async (stage) => {
    const { db, cluster, view, replicated, healed, actionFor } = stage;
    const home = groupsIn(view());
    const incarnation = () => Number(cluster.nodes.get('n3')?.status['incarnation']);
    const before = incarnation();
    await stage.writeAndLose('n3', 'receive decide', 'dtp');
    await db.transaction((tx) => keys.slice(12).forEach((key) => tx.delete(key)));
    await replicated();
    assert.equal(actionFor('n3')?.state, 'done');
    cluster.switchOff('n2');
    cluster.wipe('n2');
    await replicated();
    for (const id of ['n2', 'n3']) cluster.switchOn(id);
    await healed();
    assert.deepEqual(groupsIn(view()), home);
    assert(incarnation() > before + 1, 'n3 has not dropped its undecided vote');
    assert.deepEqual(
      await db.getMany(keys),
      keys.map((_, i) => (i < 12 ? 'last' : undefined)),
    );
  }),

  'partitions with a majority are healed while others have none': script(async (stage) => {
    const { db, cluster, view, blocked, healed } = stage;
    await stage.writeAndLose('n3', 'receive decide', 'dtp');
    cluster.switchOff('n4');
    for (const id of ['n3', 'n4']) await blocked(id, /no majority/);
    for (const group of groupsIn(view())) assert.equal(group.includes('n3'), group.includes('n4'));
    for (const id of ['n3', 'n4']) cluster.switchOn(id);
    await healed();
    assert.deepEqual(new Set(await db.getMany(keys)), new Set(['last']));
  }),

  'the other partitions are healed while that of the view’s key has no majority': script(async (stage) => {
    const { cluster, view, blocked, healed } = stage;
    const [first = '', second = '', third] = groupsIn(view())[partitionOf(viewKey, view().partitions)] ?? [];
    for (const id of [first, second]) cluster.switchOff(id);
    for (const id of [first, second]) await blocked(id, /partitions have no majority/, third);
    for (const group of groupsIn(view())) assert.equal(group.includes(first), group.includes(second));
    for (const id of [first, second]) cluster.switchOn(id);
    await healed();
  }),

  'nothing starts while most deciders have no majority': script(
    async ({ cluster, view, blocked }) => {
      // All groups have n5, so it breaks half of them with any other member.
      const holds = (id: string) => decidersOf(cluster).filter((each) => groupsIn(view())[each]?.includes(id)).length;
      const other = holds('n3') > holds('n4') ? 'n3' : 'n4';
      for (const id of ['n5', other]) cluster.switchOff(id);
      await blocked('n5', /2 of the 3 groups that store the membership/);
      assert.equal(view().epoch, 1);
    },
    { partitions: 32, zones: { n1: 'a', n2: 'a', n3: 'b', n4: 'b', n5: 'c' } },
  ),

  'too few members are left until one joins': script(
    async ({ db, cluster, blocked, inPhase }) => {
      cluster.switchOff('n2');
      await blocked('n2', /too few members/);
      await db.changeMembers({ join: [{ id: 'n4', url: 'ws://n4:7100' }] });
      await inPhase('n2', 'released');
    },
    { nodes: 3, changes: { spares: 1, operators: 0, replicasMin: 3 } },
  ),

  'full disks get no partitions': script(async ({ cluster, view, fill, blocked, replicated, shareOf }) => {
    const share = shareOf('n5');
    fill(8_000, 'n1', 'n3', 'n4', 'n5');
    cluster.switchOff('n2');
    await blocked('n2', /disk of/);
    assert.equal(view().epoch, 1);
    fill(7_000, 'n1', 'n3', 'n4');
    await replicated();
    assert.equal(shareOf('n5'), share);
    fill(8_000, 'n2');
    cluster.switchOn('n2');
    await blocked('n2', /disk of n2/);
  }),

  'zones stay apart, and an absent zone is not evacuated': script(
    async ({ db, cluster, view, blocked, replicated, healed, phaseOf }) => {
      const zones: Record<string, string> = { n1: 'a', n2: 'b', n3: 'c', n4: 'a', n5: 'b', n6: 'c' };
      await db.changeMembers({ zones });
      await healed();
      for (const id of ['n2', 'n5']) cluster.switchOff(id);
      await blocked('n2', /zone b/);
      assert.equal(phaseOf('n2'), undefined);
      cluster.switchOn('n5');
      await replicated();
      for (const group of groupsIn(view())) assert.equal(new Set(group.map((id) => zones[id])).size, 3);
    },
    { nodes: 6 },
  ),

  'a flapping node stays out': script(
    async ({ cluster, view, sleep }) => {
      for (let flap = 0; flap < 4; flap++) {
        cluster.crash('n2', 2_000);
        await sleep(7_000);
      }
      assert((view().members[1]?.healed?.evacuations ?? 0) <= 3);
      assert.notEqual(view().members[1]?.out, undefined);
    },
    { nodes: 4, partitions: 2 },
  ),

  'a node that only some reach stays as it is': script(async ({ cluster, view, sleep, inPhase, phaseOf }) => {
    const { network } = cluster.world;
    network.partition(['n1'], ['n2'], 'one-way');
    await sleep(6_000);
    assert.equal(view().epoch, 1);
    const wider = network.partition(['n1'], ['n3', 'n4'], 'one-way');
    await inPhase('n1', 'released');
    wider.heal();
    await sleep(8_000);
    assert.equal(phaseOf('n1'), 'released');
  }),

  'restarts, wrong clocks and an outage of the network move nothing': script(
    async ({ cluster, view, sleep }) => {
      const { ids, world } = cluster;
      cluster.stopNode('n2', 5_000);
      await sleep(1_000);
      for (const id of ids) world.host(id).clock.jump(3_600_000);
      await sleep(7_000);
      const last = world.network.partition(['n4'], ['n1', 'n2', 'n3']);
      const cuts = [world.network.partition(['n1'], ['n2', 'n3']), world.network.partition(['n2'], ['n3'])];
      await sleep(8_000);
      for (const cut of cuts) cut.heal();
      await sleep(2_500);
      last.heal();
      await sleep(4_000);
      assert.equal(view().epoch, 1);
    },
    { nodes: 4, healing: { replaceAfterMs: 4_500 } },
  ),

  'maintenance ends by itself, even if the clocks go back': script(async (stage) => {
    const { cluster, view, sleep, maintain, replicated } = stage;
    await maintain('n2', 6_000);
    cluster.switchOff('n2');
    for (const id of cluster.ids) cluster.world.host(id).clock.jump(-3_600_000);
    await sleep(5_000);
    assert.equal(view().epoch, 1);
    await stage.inPhase('n2', 'released');
    await replicated();
  }),

  'a paused evacuation leaves the node able to form a majority': script(
    async (stage) => {
      const { db, cluster, sleep, maintain, inPhase, shareOf } = stage;
      // At the low rate, these make the copy last several seconds.
      await db.transaction((tx) => keys.forEach((key) => tx.set(['large', key], 'x'.repeat(30_000))));
      await stage.writeAndLose('n3', 'receive decide', 'dtp');
      // Without a move there would be nothing to clean up.
      while (stage.view().moves.length === 0) await sleep(20);
      await maintain('n3', 60_000);
      await inPhase('n3', 'paused');
      await sleep(5_000);
      assert(shareOf('n3') > 0);
      cluster.switchOff('n2');
      cluster.switchOn('n3');
      await sleep(4_000);
      assert.deepEqual(new Set(await db.getMany(keys)), new Set(['last']));
    },
    { partitions: 16, healing: { ...shape.healing, bytesPerSecondMax: 32_768 } },
  ),

  'a blocked transaction is left to its coordinator': script(async (stage) => {
    const { cluster, blocked, healed, shareOf, useOnly } = stage;
    await useOnly('n1');
    await stage.writeAndLose('n1', 'receive vote', '2pc');
    await blocked('n1', /blocked transactions/, 'n2');
    assert(shareOf('n1') > 0);
    cluster.switchOn('n1');
    await healed();
  }),

  'an operator’s change takes precedence': script(
    async ({ db, cluster, view, inPhase, replicated, healed, shareOf }) => {
      cluster.switchOff('n2');
      await inPhase('n2', 'evacuating');
      await assert.rejects(db.changeMembers({ drain: ['n4', 'n5'] }), /absent n2/);
      await db.changeMembers({ drain: ['n5'] });
      await replicated();
      assert.deepEqual([shareOf('n2'), shareOf('n5')], [0, 0]);
      await db.changeMembers({ dead: ['n2'] });
      await healed();
      assert.deepEqual([cluster.ids, view().home], [['n1', 'n3', 'n4'], undefined]);
    },
    { partitions: 32 },
  ),

  'others take over from a receiver whose disk fills during the copy': script(
    async ({ db, cluster, view, fill, inPhase, replicated, shareOf }) => {
      await db.transaction((tx) => keys.forEach((key) => tx.set(['large', key], 'x'.repeat(30_000))));
      cluster.switchOff('n2');
      await inPhase('n2', 'evacuating');
      const planned = groupsIn(view().change?.to ?? view()).filter((group) => group.includes('n5')).length;
      fill(8_000, 'n5');
      await replicated();
      assert(shareOf('n5') < planned);
    },
    { partitions: 16, healing: { ...shape.healing, bytesPerSecondMax: 32_768 } },
  ),
} satisfies Record<string, Script>;

/** Runs the scripts whose names contain `words`. */
export function trySelfHealing(seed: number, words = ''): Promise<string[]> {
  const scripts = Object.entries(selfHealingScripts).flatMap(([name, each]) => (name.includes(words) ? [each] : []));
  assert(scripts.length > 0, `no script has "${words}" in its name`);
  return tryScripts(seed, scripts);
}
