/** Faults under which self-healing could wait for ever, in simulated clusters. */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { progressIn } from '../../client/admin/membership/change-wait.ts';
import { groupsIn, viewKey } from '../../client/wire/placement/full-view.ts';
import { partitionOf } from '../../client/wire/placement/placement.ts';
import { tryScripts } from './planted/blocks/scripted.ts';
import { script, type Stage } from './planted/self-healing.ts';

const failuresOf = (...given: Parameters<typeof script>) => tryScripts(1, [script(...given)]);

it('a few clean restarts move nothing, but a loop of them does', async () => {
  const run = async ({ cluster, sleep, view, inPhase }: Stage) => {
    for (let restarts = 0; restarts < 5; restarts++) {
      assert(cluster.stopNode('n2', 27_000));
      await sleep(28_500);
    }
    assert.equal(view().epoch, 1);
    cluster.stopNode('n2', 27_000);
    await inPhase('n2', 'released');
  };
  expect(await failuresOf(run, { nodes: 4 })).toEqual([]);
});

it('a return that loses a link is undone, and repeated after the repair', async () => {
  const run = async ({ cluster, sleep, shareOf, inPhase, healed }: Stage) => {
    cluster.switchOff('n2');
    await inPhase('n2', 'released');
    cluster.switchOn('n2');
    while (shareOf('n2') === 0) await sleep(0.5);
    const cut = cluster.world.network.partition(['n2'], ['n3', 'n4']);
    await inPhase('n2', 'released');
    cut.heal();
    await healed();
  };
  expect(await failuresOf(run)).toEqual([]);
});

it('a member with a broken link returns only when an evacuation needs it', async () => {
  const run = async ({ cluster, sleep, shareOf, inPhase, until, healed }: Stage) => {
    cluster.switchOff('n2');
    await inPhase('n2', 'released');
    const cut = cluster.world.network.partition(['n2'], ['n3']);
    cluster.switchOn('n2');
    await sleep(10_000);
    assert.equal(shareOf('n2'), 0);
    cluster.switchOff('n4');
    await until(() => (shareOf('n4') === 0 ? null : 'n4 keeps its partitions'));
    cut.heal();
    cluster.switchOn('n4');
    await healed();
  };
  expect(await failuresOf(run, { nodes: 6, replicationFactor: 5, partitions: 2 })).toEqual([]);
});

it('an evacuation that runs out of room takes back a member with a broken link, and keeps it', async () => {
  const run = async ({ cluster, sleep, fill, shareOf, phaseOf, inPhase, healed }: Stage) => {
    const others = ['n3', 'n5', 'n6'];
    cluster.switchOff('n2');
    await inPhase('n2', 'released');
    const cut = cluster.world.network.partition(['n2'], ['n6']);
    fill(8_000, ...others);
    cluster.switchOff('n4');
    await inPhase('n4', 'evacuating');
    await sleep(8_000);
    const stranded = shareOf('n4');
    assert(stranded > 0);
    cluster.switchOn('n2');
    await inPhase('n2', undefined);
    for (let second = 0; second < 15; second++) assert.equal(await sleep(1_000).then(() => phaseOf('n2')), undefined);
    assert(shareOf('n4') < stranded, `n4 keeps ${stranded} partitions`);
    cut.heal();
    fill(0, ...others);
    cluster.switchOn('n4');
    await healed();
  };
  expect(await failuresOf(run, { nodes: 6 })).toEqual([]);
});

it('a healthy member that is out breaks the tie when half of the others are down', async () => {
  const run = async ({ cluster, view, inPhase, replicated }: Stage) => {
    const [home] = groupsIn(view());
    cluster.switchOff(home[0]);
    await inPhase(home[0], 'released');
    for (const id of cluster.ids) if (!home.includes(id)) cluster.switchOff(id);
    cluster.switchOn(home[0]);
    await inPhase(home[0], undefined);
    await replicated();
    assert.deepEqual(groupsIn(view())[0].toSorted(), home.toSorted());
  };
  expect(await failuresOf(run, { partitions: 1 })).toEqual([]);
});

it('a member in maintenance does not break the tie between two halves of a split network', async () => {
  const run = async ({ cluster, sleep, inPhase, maintain, actionFor }: Stage) => {
    cluster.switchOff('n5');
    await inPhase('n5', 'released');
    await maintain('n5', 600_000);
    cluster.switchOn('n5');
    await sleep(2_000);
    const cut = cluster.world.network.partition(['n1', 'n2'], ['n3', 'n4']);
    await sleep(8_000);
    assert.equal(actionFor('n4')?.obstacle, 'the members that are up are no majority');
    cut.heal();
    await maintain('n5', 0);
  };
  expect(await failuresOf(run)).toEqual([]);
});

it('an evacuation that needs a hung disk names it', async () => {
  const run = async ({ cluster, view, blocked }: Stage) => {
    const [dead, hung, healthy] = groupsIn(view())[partitionOf(viewKey, view().partitions)];
    cluster.switchOff(dead);
    cluster.world.host(hung).disk.hang();
    await blocked(dead, new RegExp(`${hung}: its disk hangs`), healthy);
  };
  expect(await failuresOf(run)).toEqual([]);
});

it('an evacuation that a very slow disk holds up names it while it takes no step, and finishes', async () => {
  const run = async ({ cluster, view, sleep, actionFor }: Stage) => {
    const [dead, slow, healthy] = groupsIn(view())[partitionOf(viewKey, view().partitions)];
    cluster.switchOff(dead);
    cluster.world.host(slow).disk.faults.delayMs = 4_800;
    for (let seconds = 0, idle = 0; actionFor(dead, healthy)?.state !== 'done'; seconds++) {
      const { epoch } = view();
      await sleep(1_000);
      idle = view().epoch === epoch ? idle + 1 : 0;
      assert(idle < 63 || actionFor(dead, healthy).obstacle?.includes(`${slow}: its disk is too slow`));
      assert(seconds < 280, 'the evacuation does not finish');
    }
  };
  expect(await failuresOf(run)).toEqual([]);
});

it('a drain that needs a broken link names it', async () => {
  const run = async ({ db, cluster, sleep }: Stage) => {
    cluster.world.network.partition(['n3'], ['n1', 'n2']);
    await sleep(3_000);
    await db.changeMembers({ drain: ['n1'] });
    await sleep(4_000);
    expect(progressIn(await db.status())?.waitsFor).toContain('the link between n2 and n3, which is broken');
  };
  expect(await failuresOf(run, { partitions: 16 })).toEqual([]);
});

it('the slow disks of evacuated members do not hide another one', async () => {
  const run = async ({ cluster, sleep, inPhase, actionFor }: Stage) => {
    for (const id of ['n2', 'n4', 'n6']) {
      cluster.world.host(id).disk.faults.delayMs = 600;
      await inPhase(id, 'released');
    }
    cluster.world.host('n3').disk.faults.delayMs = 600;
    await sleep(12_000);
    assert.equal(actionFor('n3')?.reason, 'its disk is too slow');
  };
  expect(await failuresOf(run, { nodes: 6 })).toEqual([]);
});

it('a drain goes around a broken link, and the receiver gets its share from the stand-ins', async () => {
  const run = async ({ db, cluster, view, sleep, until, actionFor, healed }: Stage) => {
    const cut = cluster.world.network.partition(['n3'], ['n1', 'n2']);
    await sleep(3_000);
    const { view: begun } = await db.changeMembers({ drain: ['n1'] });
    await until(() => (/^others hold/.test(actionFor('n3', 'n4')?.reason) ? null : 'n3 has no stand-ins'));
    await until(() => ((view().home ?? view().change) === null ? null : 'moves are left'));
    cut.heal();
    await healed();
    assert.deepEqual(groupsIn(view()), groupsIn(begun.change.to));
  };
  expect(await failuresOf(run, { nodes: 6, partitions: 16 })).toEqual([]);
});

it('the partitions that fit are evacuated, and the others follow when there is room', async () => {
  const run = async ({ cluster, fill, blocked, inPhase, shareOf }: Stage) => {
    const share = shareOf('n2');
    fill(8_000, 'n3', 'n4');
    cluster.switchOff('n2');
    await blocked('n2', /disk of n3.*disk of n4/);
    expect(shareOf('n2')).toBeLessThan(share);
    fill(0, 'n3', 'n4');
    await inPhase('n2', 'released');
  };
  expect(await failuresOf(run, { nodes: 4 })).toEqual([]);
});

it('replicas that had to share a zone are separated when the obstacle is gone', async () => {
  const zones = { n1: 'a', n2: 'b', n3: 'c', n4: 'a', n5: 'b', n6: 'c' };
  const run = async ({ cluster, view, fill, until, sleep, inPhase, replicated }: Stage) => {
    const isApart = () => groupsIn(view()).every((group) => new Set(group.map((id) => zones[id])).size === 3);
    fill(8_000, 'n5');
    cluster.switchOff('n2');
    await inPhase('n2', 'released');
    assert(!isApart());
    cluster.world.host('n5').disk.space = undefined;
    await until(() => (isApart() ? null : 'replicas share a zone'));
    await replicated();
    const { epoch } = view();
    await sleep(4_000);
    assert.equal(view().epoch, epoch);
  };
  expect(await failuresOf(run, { nodes: 6, zones })).toEqual([]);
});
