/** Scripted runs in which a deciding database commits and is then unreachable, so that keys stay held through other events. */
import assert from 'node:assert/strict';
import type { Database, Decision, Participant, Transaction } from '../../../client/index.ts';
import { unhealed } from '../../../node/testing/healing.ts';
import { unreplicated } from '../../../node/testing/replication.ts';
import { tryScripts, type Scene, type Script } from './blocks/scripted.ts';

const briefly = { timeoutMs: 900 };
const keys = Array.from({ length: 6 }, (_, i) => ['written', i]);

export interface Stranded {
  readonly branch: string;
  /** The database returns, and reports this outcome. */
  report(decision: Decision): ReturnType<Database['participants']['recover']>;
}

/** Leaves the keys of a transaction held, because the answer to its deciding commit is lost. */
export async function strand(db: Database, work: (tx: Transaction) => unknown, name = 'billing'): Promise<Stranded> {
  let branch = '';
  let outcome: Decision | undefined;
  const ask = (): Promise<Decision> => (outcome ? Promise.resolve(outcome) : Promise.reject(new Error('it is down')));
  const participant: Participant = {
    ...{ name, decides: true, outcome: ask, commit: ask, rollback: ask, pending: () => Promise.resolve([]) },
    begin(given) {
      branch = given;
      return Promise.resolve({ handle: null, prepare: () => Promise.resolve(), finish: ask, release() {} });
    },
  };
  const transaction = db.transaction((tx) => tx.join(participant).then(() => work(tx)), briefly);
  await assert.rejects(transaction, { code: 'outcome-unknown' });
  return {
    branch,
    report(decision) {
      outcome = decision;
      return db.participants.recover(participant);
    },
  };
}

async function touchAll(tx: Transaction): Promise<void> {
  await tx.get('read');
  await tx.list(['listed']).toArray();
  for (const key of keys) tx.add(key, 1);
}

async function assertHeld(db: Database): Promise<void> {
  const calls = [
    ...[...keys, 'read', ['listed', 1], ['listed', 2]].map((key) => db.set(key, 9, briefly)),
    ...keys.map((key) => db.get(key, briefly)),
    db.getMany(keys, briefly),
    db.list(['written'], briefly).toArray(),
    db.transaction(async (tx) => tx.set('copy', await tx.has(['written', 0])), briefly),
  ];
  const results = await Promise.allSettled(calls);
  assert.deepEqual(
    results.flatMap(({ status }, i) => (status === 'fulfilled' ? [i] : [])),
    [],
    'calls passed a hold',
  );
  assert.equal(await db.get('read'), undefined);
  await db.add('unrelated', 1);
}

async function until({ sleep }: Scene, whyNot: () => string | null): Promise<void> {
  await sleep(200);
  for (let waitedMs = 0; whyNot() !== null; waitedMs += 200) {
    assert(waitedMs < 40_000, whyNot() ?? '');
    await sleep(200);
  }
}

/** The keys must be held before and after the events, and then commit. */
function through(events: (scene: Scene) => Promise<void>, shape: Script['shape'] = {}): Script {
  const timing = { tickIntervalMs: 30, outcomeRetentionMs: 4_000, tombstoneCollectionIntervalMs: 1_000 };
  return {
    shape: { partitions: 8, timing, history: { windowMs: 2_000, bytesMax: 2 ** 24 }, ...shape },
    async run(scene) {
      const { db } = scene;
      // Its tombstone is collected while the read is held.
      await db.delete('read');
      const stranded = await strand(db, touchAll);
      await assertHeld(db);
      await events(scene);
      await assertHeld(db);
      assert.deepEqual((await stranded.report('commit')).failures, []);
      assert.deepEqual(await db.getMany(keys), [1, 1, 1, 1, 1, 1]);
      await db.transaction((tx) => [...keys, 'read', ['listed', 1]].forEach((key) => tx.set(key, 2)));
    },
  };
}

const healed = (scene: Scene): Promise<void> => until(scene, () => unhealed(scene.cluster));

export const heldKeyScripts = {
  'a coordinator that is no replica': through(
    async ({ db }) => {
      // One coordinator cannot have all these keys, so only the votes of the replicas stop some of the transactions.
      const writes = [...keys, 'read', ...keys.map((_, i) => ['listed', i])].map(
        (key) => (tx: Transaction) => tx.set(key, 9),
      );
      const reads = keys.map((key) => (tx: Transaction) => tx.get(key));
      for (const work of [...writes, ...reads]) {
        const run = async (tx: Transaction): Promise<void> => {
          await Promise.resolve(work(tx));
          for (let i = 0; i < 12; i++) tx.set(['other', i], 1);
        };
        await assert.rejects(db.transaction(run, { maxAttempts: 1, timeoutMs: 200 }));
      }
    },
    { nodes: 3, replicationFactor: 1 },
  ),

  'a crash of all nodes, a graceful stop of each, and the collection of tombstones': through(async (scene) => {
    const { cluster, sleep } = scene;
    for (const id of cluster.ids) cluster.crash(id, 100);
    await healed(scene);
    for (const id of cluster.ids) {
      assert(cluster.stopNode(id, 100));
      await sleep(1_000);
    }
    await healed(scene);
  }),

  'the loss of every disk in turn': through(async (scene) => {
    for (const id of scene.cluster.ids) {
      scene.cluster.switchOff(id);
      scene.cluster.wipe(id);
      scene.cluster.switchOn(id);
      await healed(scene);
    }
  }),

  'the evacuation of two nodes and their return': through(
    async (scene) => {
      const { cluster, db } = scene;
      for (const id of ['n2', 'n3']) {
        cluster.switchOff(id);
        await until(scene, () => unreplicated(cluster));
      }
      await assertHeld(db);
      for (const id of ['n2', 'n3']) cluster.switchOn(id);
      await healed(scene);
    },
    { nodes: 5, healing: { replaceAfterMs: 1_000 } },
  ),

  'a move of the only replica': through(
    async (scene) => {
      await scene.db.changeMembers({ drain: ['n1'] });
      await until(scene, () => (scene.cluster.roster.view.members.length === 1 ? null : 'n1 has not left'));
    },
    { nodes: 2, replicationFactor: 1, changes: { spares: 0, operators: 0, replicasMin: 1 } },
  ),
} satisfies Record<string, Script>;

export const tryHeldKeys = (seed: number): Promise<string[]> => tryScripts(seed, Object.values(heldKeyScripts));
