/** Members that are connected but useless, and links that break, in simulated clusters. */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { failuresTolerated } from '../../client/diagnosis/diagnose.ts';
import { ReplicaGroups } from '../../client/diagnosis/replicas.ts';
import { groupsIn } from '../../client/wire/placement/full-view.ts';
import { simulate } from '../../node/testing/index.ts';
import type { DiskFaults } from '../../node/testing/world/disk.ts';
import { tryScripts } from './planted/blocks/scripted.ts';
import { script, type Stage } from './planted/self-healing.ts';

const failuresOf = (...given: Parameters<typeof script>) => tryScripts(1, [script(...given)]);

const onDisk = (faults: Partial<DiskFaults>) => (stage: Stage) => {
  const { disk } = stage.cluster.world.host('n1');
  const before = { ...disk.faults };
  Object.assign(disk.faults, faults);
  return () => Object.assign(disk.faults, before);
};

const sicknesses = {
  'a read-only disk': onDisk({ readOnly: true }),
  'a slow disk': onDisk({ delayMs: 900 }),
  pauses: ({ cluster }: Stage) => cluster.world.host('n1').stutter(600, 700),
  'a crash loop': ({ cluster, sleep }: Stage) => {
    let isOver = false;
    void (async () => {
      for (; !isOver; await sleep(4_000)) cluster.crash('n1', 2_500);
    })();
    return () => (isOver = true);
  },
};

async function toleratedIn({ db, view }: Stage) {
  const groups = groupsIn(view());
  return failuresTolerated(await db.status({ timeoutMs: 2_000 }), new ReplicaGroups(view(), (each) => groups[each]));
}

it.each(Object.entries(sicknesses))('an idle member with %s is evacuated until it is healthy', async (_name, begin) => {
  const run = async (stage: Stage) => {
    await stage.useOnly('n2');
    const end = begin(stage);
    await stage.inPhase('n1', 'released');
    await stage.sleep(8_000);
    assert.equal(stage.shareOf('n1'), 0);
    end();
    await stage.healed();
  };
  expect(await failuresOf(run, { nodes: 4, healing: { replaceAfterMs: 6_000 } })).toEqual([]);
});

it('timely answers between pauses do not restart the wait, however short replaceAfterMs is', async () => {
  const run = async (stage: Stage) => {
    await stage.useOnly('n2');
    stage.cluster.world.host('n1').stutter(600, 900);
    await stage.inPhase('n1', 'released');
  };
  expect(await failuresOf(run, { nodes: 4, healing: { replaceAfterMs: 300 } })).toEqual([]);
});

it('a short delay and a later short outage do not add up to an evacuation', async () => {
  const run = async ({ cluster, sleep, view }: Stage) => {
    const end = cluster.world.host('n1').stutter(600, 610);
    await sleep(3_000);
    end();
    await sleep(1_500);
    cluster.crash('n1', 500);
    await sleep(3_000);
    assert.equal(view().epoch, 1);
  };
  expect(await failuresOf(run, { nodes: 4, healing: { replaceAfterMs: 1_500 } })).toEqual([]);
});

it('a sick member in maintenance stays, is no spare, and holds back the restart of another', async () => {
  const run = async (stage: Stage) => {
    await stage.maintain('n1', 60_000);
    sicknesses['a slow disk'](stage);
    await stage.sleep(7_000);
    assert.equal(await toleratedIn(stage), 0);
    await assert.rejects(stage.db.restartAndWait('n2', { timeoutMs: 500 }), /n1 is unhealthy: its disk is too slow/);
    assert.equal(stage.view().epoch, 1);
  };
  expect(await failuresOf(run, { nodes: 4 })).toEqual([]);
});

it('nothing is evacuated if all members are slow', async () => {
  const run = async ({ cluster, sleep, view }: Stage) => {
    for (const [at, id] of cluster.ids.entries()) {
      cluster.world.host(id).disk.faults.delayMs = 300 + 100 * at;
      cluster.world.host(id).stutter(300 + 30 * at, 500);
    }
    await sleep(20_000);
    assert.equal(view().epoch, 1);
  };
  expect(await failuresOf(run, { healing: { replaceAfterMs: 8_000 } })).toEqual([]);
});

it.each([
  ['hung', (disk) => disk.hang()],
  [
    'rejected writes',
    ({ faults }) => {
      faults.readOnly = true;
      return () => (faults.readOnly = false);
    },
  ],
])('after all disks have %s, only one that takes far longer to recover is evacuated', async (_name, begin) => {
  const run = async ({ cluster, sleep, view, inPhase, useOnly }: Stage) => {
    await useOnly('n2');
    const [endFirst, ...endOthers] = cluster.ids.map((id) => begin(cluster.world.host(id).disk));
    await sleep(11_000);
    for (const end of endOthers) end();
    await sleep(11_000);
    assert.equal(view().epoch, 1);
    await inPhase('n1', 'released');
    endFirst();
  };
  expect(await failuresOf(run, { nodes: 4, healing: { replaceAfterMs: 3_000 } })).toEqual([]);
});

it('nothing is evacuated while all processors are overloaded', async () => {
  await simulate({ seed: 1, nodes: 4, healing: { replaceAfterMs: 3_000 } }, async ({ db, cluster, sleep }) => {
    const limit = cluster.limit(['n1', 'n2', 'n3', 'n4'], { processorSpeed: 0.005 });
    const calls = [];
    for (; calls.length < 2_400; await sleep(5))
      calls.push(
        db.set(['key', calls.length], 1, { timeoutMs: 2_000 }).then(
          () => true,
          () => false,
        ),
      );
    const failed = (await Promise.all(calls)).filter((isDone) => !isDone);
    expect(failed.length).toBeGreaterThan(calls.length / 4);
    limit.heal();
    await sleep(3_000);
    expect((await db.members()).view.epoch).toBe(1);
  });
});

it.each([
  ['disks', (cluster, id) => cluster.slowDisk(id, 1_500)],
  ['links', (cluster, id) => cluster.slow([id], 700)],
])('two replicas with slow %s are evacuated, although requests queue because of them', async (_name, slow) => {
  await simulate({ seed: 1, nodes: 5, healing: { replaceAfterMs: 15_000 } }, async ({ db, cluster, sleep }) => {
    const faults = ['n1', 'n2'].map((id) => slow(cluster, id));
    const calls = [];
    for (; calls.length < 700; await sleep(50)) calls.push(db.set(['key', calls.length], 1).catch(() => {}));
    const { members } = (await db.members()).view;
    expect(members.filter(({ out }) => out).map(({ id }) => id)).toEqual(['n1', 'n2']);
    for (const fault of faults) fault.heal();
    await Promise.all(calls);
  });
});

it('healthy members send each other nothing about their health', async () => {
  const run = async ({ cluster, sleep }: Stage) => {
    const sent = () =>
      [...cluster.nodes.values()].map(({ status }) => JSON.stringify(status.messages, ['condition', 'health']));
    await sleep(2_000);
    const before = sent();
    await sleep(6_000);
    assert.deepEqual(sent(), before);
  };
  expect(await failuresOf(run)).toEqual([]);
});

it('a new replica that loses the link to a source is replaced', async () => {
  const run = async ({ cluster, view, sleep, inPhase }: Stage) => {
    cluster.switchOff('n2');
    while (view().moves.length === 0) await sleep(0.2);
    const [{ partition, added }] = view().moves;
    const source = groupsIn(view())[partition].find((id) => id !== added)!;
    cluster.world.network.partition([added!], [source]);
    await inPhase('n2', 'released');
    assert(!groupsIn(view())[partition].includes(added!));
  };
  expect(await failuresOf(run)).toEqual([]);
});

it('an evacuation that needs a broken link names it, and continues after the repair', async () => {
  const run = async (stage: Stage) => {
    const cut = stage.cluster.world.network.partition(['n3'], ['n4']);
    await stage.sleep(2_000);
    assert.equal(await toleratedIn(stage), 0);
    stage.cluster.switchOff('n2');
    await stage.blocked('n2', /the link between n3 and n4 is broken/);
    cut.heal();
    await stage.replicated();
  };
  expect(await failuresOf(run, { nodes: 4 })).toEqual([]);
});

it('an absent zone is evacuated after replaceZoneAfterMs, and a machine at once', async () => {
  const domains = { n1: 'a', n2: 'b', n3: 'c', n4: 'a', n5: 'b', n6: 'c' };
  const lose = (isZone: boolean) => async (stage: Stage) => {
    for (const id of ['n2', 'n5']) stage.cluster.switchOff(id);
    if (isZone) await stage.blocked('n2', /zone b/);
    for (const id of ['n2', 'n5']) await stage.inPhase(id, 'released');
  };
  const healing = { replaceAfterMs: 1_000, replaceZoneAfterMs: 4_000 };
  expect(await failuresOf(lose(true), { nodes: 6, zones: domains, healing })).toEqual([]);
  expect(await failuresOf(lose(false), { nodes: 6, zones: domains, machines: domains })).toEqual([]);
});

it('simulate evacuates a node if healing is on, and comes to rest', async () => {
  await simulate({ nodes: 4, healing: { replaceAfterMs: 1_000 } }, async ({ db, cluster, sleep }) => {
    await db.set('stock', 10);
    const [first] = cluster.replicasOf('stock');
    cluster.crash(first);
    while (cluster.replicasOf('stock').includes(first)) await sleep(500);
    expect(await db.get('stock')).toBe(10);
  });
  await expect(simulate({ healing: { replaceAfterMs: 5 } }, () => {})).rejects.toThrow('at least 1000');
});
