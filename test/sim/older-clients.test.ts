/** The rise to level 7 waits for clients of level 6, which spaces may refuse from then on. */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { describeUpgrade } from '../../client/diagnosis/upgrade-text.ts';
import { upgradeIn } from '../../client/index.ts';
import { routerOf } from '../../client/router-of.ts';
import type { Client } from '../../node/testing/client.ts';
import { SimCluster } from '../../node/testing/cluster.ts';
import { factsOn } from '../../node/testing/directory-facts.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { allOf, type ReleaseName } from '../../node/testing/plan/releases.ts';
import { Random } from '../../node/testing/world/random.ts';
import { World } from '../../node/testing/world/world.ts';

const settleMs = 6_000;

/** A cluster that was founded at level 6. */
class Stage {
  readonly world = new World({ seed: 'older clients' });
  readonly cluster: SimCluster;
  #clients = 0;

  constructor(nodes: number) {
    const releases = { ...allOf('sixth', nodes), settleMs };
    const shape = { nodes, replicationFactor: nodes, partitions: 1, timing: {}, store: {}, releases };
    this.cluster = new SimCluster(this.world, shape, goodDay);
    for (const id of this.cluster.ids) this.cluster.start(id);
  }

  static async upgraded(nodes: number): Promise<Stage> {
    const stage = new Stage(nodes);
    await stage.run('sixth', ({ db }) => db.set('key', 1));
    for (const id of stage.cluster.ids) await stage.restart(id, 'present');
    return stage;
  }

  get level(): number {
    return Math.max(...this.cluster.ids.map((id) => factsOn(this.world.host(id).disk).level));
  }

  async restart(id: string, release: ReleaseName, downMs = 10): Promise<void> {
    this.cluster.programs.exchange(id, release);
    this.cluster.stopNode(id, downMs);
    await this.world.until(() => this.cluster.nodes.has(id), downMs + 5_000);
  }

  /** Returns the client's host. */
  start(release: ReleaseName, main: (client: Client) => Promise<unknown>): string {
    const name = `client${++this.#clients}`;
    const options = { random: new Random(name), hasty: false, release };
    this.cluster.addClient(name, options, async (client) => void (await main(client)));
    return name;
  }

  async run(release: ReleaseName, main: (client: Client) => Promise<unknown>): Promise<void> {
    const name = this.start(release, main);
    await this.world.until(() => !this.cluster.isWorking(name) || this.cluster.failures.length > 0, 60_000);
    assert.deepEqual([this.cluster.failures, this.cluster.isWorking(name)], [[], false]);
  }

  async levelAfter(share: number): Promise<number> {
    await this.world.runFor(share * settleMs);
    assert.deepEqual(this.cluster.failures, []);
    return this.level;
  }
}

it('an idle client that only one node sees holds the level back, until a period after it has left', async () => {
  const stage = await Stage.upgraded(3);
  const older = stage.start('sixth', ({ sleep }) => sleep(2 * settleMs));
  stage.world.network.partition([older], ['n1', 'n2']);
  expect(await stage.levelAfter(1.5)).toBe(6);
  await stage.run('present', async ({ db, sleep }) => {
    expect(describeUpgrade(upgradeIn(await db.status()))).toEqual([
      expect.stringContaining('held back by clients of 0.7.0 or earlier, seen by n3, and rises in 6'),
    ]);
    while (stage.cluster.isWorking(older)) await sleep(100);
    await sleep(0.9 * settleMs);
    expect([stage.level, routerOf(db).level]).toEqual([6, 6]);
    await sleep(0.2 * settleMs);
    expect([stage.level, routerOf(db).level]).toEqual([7, 7]);
    expect(upgradeIn(await db.status())).toMatchObject({ level: 7, olderClientsAt: [] });
  });
});

it('the level waits for a member that is cut off, and for a period after that has restarted', async () => {
  const stage = await Stage.upgraded(3);
  await stage.levelAfter(0.3);
  const cut = stage.world.network.partition(['n3'], ['n1', 'n2']);
  expect(await stage.levelAfter(1)).toBe(6);
  await stage.restart('n3', 'present');
  cut.heal();
  expect([await stage.levelAfter(0.8), await stage.levelAfter(0.4)]).toEqual([6, 7]);
});

it('an operator can raise the level beside an older client', async () => {
  const stage = await Stage.upgraded(1);
  stage.start('sixth', ({ sleep }) => sleep(settleMs));
  await stage.levelAfter(0.2);
  await stage.run('present', async ({ db }) => {
    expect(await db.finishUpgrade()).toMatchObject({ level: 7 });
    expect(routerOf(db).level).toBe(7);
  });
});

it('a sole node continues the period across restarts, and rises as it starts', async () => {
  const stage = await Stage.upgraded(1);
  for (const level of [6, 6, 7]) {
    await stage.levelAfter(0.02);
    await stage.restart('n1', 'present', 0.35 * settleMs);
    expect(await stage.levelAfter(0.005)).toBe(level);
  }
});

it.each([
  ['a rollback', (stage: Stage) => stage.restart('n1', 'sixth')],
  ['an older client', (stage: Stage) => stage.run('sixth', ({ db }) => db.get('key'))],
])('%s makes a sole node begin the period again', async (_what, interrupt) => {
  const stage = await Stage.upgraded(1);
  await stage.levelAfter(0.5);
  await interrupt(stage);
  await stage.restart('n1', 'present', settleMs);
  expect([await stage.levelAfter(0.9), await stage.levelAfter(0.2)]).toEqual([6, 7]);
});
