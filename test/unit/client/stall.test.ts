/** Administrative calls after the caller's event loop has stalled, and the nodes have cut its sessions. */
import { describe, expect, it } from 'vitest';
import { routerOf } from '../../../client/router-of.ts';
import { simulate } from '../../../node/testing/index.ts';

const calls = {
  status: async (db) => (await db.status()).every(({ reachable }) => reachable),
  recoveryPoints: async (db) => (await db.recoveryPoints()).every(({ reachable }) => reachable),
  members: async (db) => (await db.members()).view.members.length === 3,
  verify: async (db) => (await db.verify()).identical,
  checkpoint: async (db) => (await db.checkpoint('n2', 'point')).name === 'point',
};

describe('an administrative call after a stall', () => {
  it.each(Object.keys(calls))('waits for the new sessions: %s', async (name) => {
    await simulate({}, async ({ cluster, sleep }) => {
      const db = await cluster.connect({ name: 'stalled' });
      await sleep(6_000);
      const { members } = routerOf(db);
      const sessions = members.map(({ peer }) => peer.session);
      // Nodes take up to 16 s to give up an idle client.
      cluster.pause('stalled', 17_000);
      await sleep(17_000);
      expect(await calls[name](db)).toBe(true);
      expect(members[1].peer.session).not.toBe(sessions[1]);
    });
  });
});
