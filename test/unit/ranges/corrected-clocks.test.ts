import { describe, expect, it } from 'vitest';
import { wallMsOf } from '../../../client/wire/instants.ts';
import { simulate, type Simulation } from '../../../node/testing/index.ts';

const hourMs = 3_600_000;
const yearMs = 365 * 24 * hourMs;

/** The clocks of these nodes are off during a write and a list, and are then corrected. */
async function misleadClocks({ db, cluster, sleep }: Simulation, nodes: readonly string[], byMs: number) {
  await db.set('before', 1);
  await sleep(200);
  for (const node of nodes) cluster.shiftClock(node, byMs);
  await sleep(200);
  await db.set('during', 1);
  await db.count([]);
  for (const node of nodes) cluster.shiftClock(node, -byMs);
  await sleep(200);
}

describe.each([
  [1, yearMs],
  [3, 2 * hourMs],
])('after the clocks of all %i nodes were %i ms ahead', (nodes, aheadMs) => {
  it('keys expire on time, also after a restart', () =>
    simulate({ nodes }, async (simulation) => {
      const { db, cluster, sleep, date } = simulation;
      await misleadClocks(simulation, cluster.nodes, aheadMs);
      for (const node of cluster.nodes) await cluster.restart(node);
      await sleep(200);
      await db.set(['ttl', 'set'], 1, { expireInMs: 2_000 });
      await db.add(['ttl', 'added'], 1, { expireInMs: 2_000 });
      const inMs = Number((await db.entry(['ttl', 'set']))?.expiresAt) - Number(date());
      expect(inMs).toBeGreaterThan(1_800);
      expect(inMs).toBeLessThanOrEqual(2_000);
      await sleep(1_500);
      expect(await db.count(['ttl'])).toBe(2);
      await sleep(600);
      expect(await db.count(['ttl'])).toBe(0);
    }));

  it('dates select the right state, versions measure durations, and history is discarded', () =>
    simulate({ nodes, history: { windowMs: 4_000 } }, async (simulation) => {
      const { db, cluster, sleep, date } = simulation;
      await misleadClocks(simulation, cluster.nodes, aheadMs);
      const first = await db.set(['row', 1], 'old');
      await sleep(500);
      const between = date();
      await sleep(500);
      const second = await db.set(['row', 1], 'new');
      expect(wallMsOf(second.version) - wallMsOf(first.version)).toBeGreaterThan(850);
      expect(wallMsOf(second.version) - wallMsOf(first.version)).toBeLessThan(1_100);

      const past = await db.snapshot({ at: between });
      expect(await past.get(['row', 1])).toBe('old');
      expect(Math.abs(Number(past.time) - Number(between))).toBeLessThan(50);
      await past.close();
      const watch = db.watch(['row'], { from: between });
      expect((await watch.next()).value?.changes).toMatchObject([{ value: 'new' }]);
      await watch.close();
      await expect(db.count([], { at: new Date(Number(date()) + 60_000) })).rejects.toThrow('in the future');

      await sleep(10_500);
      await expect(db.count([], { at: first.version })).rejects.toMatchObject({ code: 'history-gone' });
    }));
});

it.each([yearMs, -yearMs, 80 * yearMs])('a coordinator whose clock is off by %i ms misleads no other node', (byMs) =>
  simulate({}, async ({ db, cluster, sleep, date }) => {
    await db.set('before', 1);
    await sleep(1_500);
    cluster.shiftClock(cluster.replicasOf('session')[0] as string, byMs);
    await sleep(200);
    const { version } = await db.set('session', 1, { expireInMs: 2_000 });
    expect(Math.abs(wallMsOf(version) - Number(date()))).toBeLessThan(200);
    await sleep(1_500);
    expect(await db.get('session')).toBe(1);
    await sleep(600);
    expect(await db.get('session')).toBeUndefined();
  }),
);

it.each([1, 3])('%i nodes whose clocks are past 2090 refuse writes, expire nothing, and recover', (nodes) =>
  simulate({ nodes }, async ({ db, cluster, sleep, date }) => {
    await db.set('session', 1, { expireInMs: hourMs });
    for (const node of cluster.nodes) cluster.shiftClock(node, 75 * yearMs);
    await sleep(200);
    await expect(db.set('during', 1, { timeoutMs: 500 })).rejects.toThrow(/clock shows the year 2099/);
    expect(await db.count([])).toBe(1);
    for (const node of cluster.nodes) cluster.shiftClock(node, -75 * yearMs);
    await sleep(200);
    const { version } = await db.set('after', 1);
    expect(Math.abs(wallMsOf(version) - Number(date()))).toBeLessThan(1_000);
    expect(await db.count([])).toBe(2);
  }),
);
