import { expect, it } from 'vitest';
import { simulate } from '../../node/testing/index.ts';

it('a slow clock does not keep the expired keys of other replicas', () =>
  simulate({ seed: 1, nodes: 3, replicationFactor: 2 }, async ({ db, cluster, sleep, date }) => {
    const expired = async () => (await db.status()).reduce((sum, { history }) => sum + history.expired, 0);
    const writeExpired = async (name: string, agoMs: number) => {
      const expireAt = new Date(date().getTime() - agoMs);
      await db.transaction((tx) => {
        for (let n = 0; n < 20; n++) tx.set([name, n], n, { expireAt });
      });
      await sleep(10_000);
    };
    cluster.shiftClock('n3', -60_000);
    await writeExpired('by two clocks', 5_000);
    const before = await expired();
    await writeExpired('by all clocks', 120_000);
    expect((await expired()) - before).toBeGreaterThanOrEqual(20);
  }));
