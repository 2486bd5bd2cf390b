import { expect, it } from 'vitest';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { retireContinuous } from '../../../client/backup/stream/continuous.ts';
import { writeRecord } from '../../../client/backup/stream/records.ts';
import { noticesOf } from '../../../client/diagnosis/notices.ts';
import { routerOf } from '../../../client/router-of.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { WriteFence } from '../../../node/backup/write-fence.ts';
import { inCluster } from './scene.ts';

const report = { lagMs: 0, lagMsMax: 1_000, sender: 'first', isWriting: true };
const permit = { forMs: 10_000, untilMs: 10_000 };

function permitted() {
  let nowMs = 0;
  const machineClock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const fence = new WriteFence({ machineClock, topology: { partitionOf: () => 0 } });
  const client = { open: true };
  fence.renew('shop', { ...report, permit }, client);
  const writesAfter = (seconds: number): boolean => {
    for (let count = 0; count < seconds; count++) {
      nowMs += 1_000;
      fence.tick();
    }
    return !fence.withholds([Tag.committed, 1, 1, true], { send() {} });
  };
  return { fence, client, writesAfter };
}

it('does not acknowledge a commit during which the backup of its directory has stopped', () => {
  const view = { members: ['n1'] };
  const fence = new WriteFence({ machineClock: { monotonicMs: () => 0 }, topology: { view } });
  const sent = [];
  const withholds = (version: number): boolean =>
    fence.withholds([Tag.committed, 1, version, true], {
      missesBackup: true,
      send: (message) => sent.push(message[2]),
    });
  expect([withholds(0), withholds(7), sent]).toEqual([false, true, ['outcome-unknown']]);
  view.members.push('n2');
  expect(withholds(7)).toBe(false);
});

it('waits for a paused writer for as long as it is connected', () => {
  const { client, writesAfter } = permitted();
  expect([writesAfter(9), writesAfter(100)]).toEqual([true, false]);
  client.open = false;
  expect([writesAfter(1), writesAfter(4)]).toEqual([false, true]);
});

it.each([true, false])('another process withdraws the permit only if it is the writer: %s', (isWriting) => {
  const { fence, writesAfter } = permitted();
  fence.renew('shop', { ...report, sender: 'second', isWriting }, { open: true });
  expect(writesAfter(11)).toBe(isWriting);
});

it.each([
  ['unavailable', { report: { ...report, permit: { forMs: 0, untilMs: 0 } } }],
  ['unavailable', { contest: { user: 'bob' } }],
  ['backup-refused', { refusal: { epoch: 9, message: 'stop', user: 'bob' } }],
])('a user who may only back up makes all writes fail with %s, until an administrator ends that', (code, fields) =>
  inCluster(
    async ({ db, cluster }) => {
      const [ann, bob] = await Promise.all(['ann', 'bob'].map((user) => cluster.connect({ user })));
      const stop = (sender) => writeRecord(new RawCluster(routerOf(sender), {}).calls, { name: 'shop', ...fields });
      await expect(stop(bob)).rejects.toMatchObject({ code: 'not-allowed' });
      await stop(ann);
      for (const each of [bob, db]) await expect(each.set('a', 1, { timeoutMs: 500 })).rejects.toMatchObject({ code });
      const cause = async () => noticesOf(await db.status()).find(({ id }) => id === 'backup-stops-writes')?.details[0];
      expect(await cause()).toContain('user ann');
      await expect(db.access.removeUser('ann', { timeoutMs: 3_000 })).rejects.toMatchObject({
        code: 'outcome-unknown',
      });
      expect((await db.access.users()).map(({ name }) => name)).not.toContain('ann');
      await retireContinuous(new RawCluster(routerOf(db), {}));
      await bob.set('a', 1);
      expect(await cause()).toBeUndefined();
    },
    {
      roles: { backup: { read: [[]], operate: true }, shop: { read: [[]], write: [[]] } },
      users: { ann: ['backup'], bob: ['shop'] },
    },
  ),
);
