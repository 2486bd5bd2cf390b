/** Kept decisions, the recovery interval, and giving up a branch. */
import { expect, it } from 'vitest';
import { featurePrefix, queue, type Participant } from '../../client/index.ts';
import { simulate } from '../../node/testing/index.ts';

function system(options: Partial<Participant>) {
  const state = { isUp: true, asked: 0, branches: new Map<string, string>() };
  const finish = (ending: string) => async (branch: string) => {
    if (!state.isUp) throw new Error('gone');
    if (state.branches.get(branch) === 'prepared') state.branches.set(branch, ending);
  };
  const participant: Participant = {
    name: 'stock',
    begin: async (handle) => ({
      handle,
      prepare: async () => void state.branches.set(handle, 'prepared'),
      release() {},
    }),
    commit: finish('commit'),
    rollback: finish('rollback'),
    async pending() {
      state.asked++;
      if (!state.isUp) throw new Error('gone');
      return [...state.branches.keys()].filter((branch) => state.branches.get(branch) === 'prepared');
    },
    ...options,
  };
  return { state, participant: participant as Participant<string> };
}

it('finishes the branches of a restored copy as they were decided, and lets the decisions expire', async () => {
  await simulate({ nodes: 1 }, async ({ db, sleep }) => {
    const { state, participant } = system({ keepDecisionsMs: 20_000 });
    for (const delta of [1, -9, 1])
      await db.transaction((tx) => (tx.add('n', delta, { min: 0 }), tx.join(participant))).catch(() => {});
    await sleep(15_000);
    expect(await db.count(featurePrefix('participant', 'stock'))).toBe(0);
    for (const branch of state.branches.keys()) state.branches.set(branch, 'prepared');
    const { open } = await db.participants.list();
    expect(open.map((branch) => branch.state).sort()).toEqual(['aborting', 'committing', 'committing']);
    await db.participants.recover();
    expect([...state.branches.values()]).toEqual(['commit', 'rollback', 'commit']);
    await sleep(21_000);
    expect(await db.count({ startsWith: featurePrefix('participant') })).toBe(0);
    for (const branch of state.branches.keys()) state.branches.set(branch, 'prepared');
    const strict = await db.participants.recover();
    expect(strict.open.map((branch) => branch.state)).toEqual(Array(3).fill('other-timeline'));
    await sleep(15_000);
    expect([...state.branches.values()]).toEqual(Array(3).fill('prepared'));
    await db.participants.recover({ ...participant, isStrict: false });
    expect([...state.branches.values()]).toEqual(Array(3).fill('rollback'));
  });
});

it('leaves an idle participant alone for its interval, but not one with a branch of a dead client', async () => {
  await simulate({ nodes: 1 }, async ({ db, cluster, sleep }) => {
    const { state, participant } = system({ recoveryIntervalMs: 50_000 });
    expect(() => db.participants.add({ ...participant, recoveryIntervalMs: 0 })).toThrow('recoveryIntervalMs');
    db.participants.add(participant);
    await sleep(45_000);
    expect(state.asked).toBe(1);
    await sleep(20_000);
    expect(state.asked).toBe(2);
    const client = await cluster.connect();
    const branch = await client.transaction((tx) =>
      tx.join({ ...participant, commit: () => Promise.reject(new Error('lost')) }),
    );
    cluster.crashClient(client);
    await sleep(29_000);
    expect(state.branches.get(branch)).toBe('commit');
  });
});

it('gives up a decided branch, starts its jobs, and keeps its decision', async () => {
  await simulate({ nodes: 1 }, async ({ db, sleep }) => {
    const { state, participant } = system({ keepDecisionsMs: 1 });
    const jobs = queue('jobs');
    let done = 0;
    db.work(jobs, () => void done++);
    state.isUp = false;
    const branch = await db.transaction(async (tx) => {
      tx.enqueue(jobs, null);
      const name = await tx.join(participant);
      await sleep(100);
      await expect(db.participants.giveUp(name)).rejects.toThrow('cannot be given up yet');
      return name;
    });
    await sleep(2_000);
    expect(done).toBe(0);
    expect(await db.participants.giveUp(branch)).toEqual({ participant: 'stock', branch, decision: 'commit' });
    await expect(db.participants.giveUp(branch)).rejects.toThrow('has no record');
    await sleep(2_000);
    expect([done, (await db.participants.list()).open]).toEqual([1, []]);
    state.isUp = true;
    await db.participants.recover();
    expect(state.branches.get(branch)).toBe('commit');
  });
});
