import { expect, it, vi } from 'vitest';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { writeRecord } from '../../../client/backup/stream/records.ts';
import { routerOf } from '../../../client/router-of.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { WriteFence } from '../../../node/backup/write-fence.ts';
import { inCluster } from './scene.ts';

const report = { lagMs: 0, lagMsMax: 1_000, sender: 'first', isWriting: true };
const permit = { forMs: 10_000, untilMs: 10_000 };

function permitted() {
  let nowMs = 0;
  const machineClock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const [fence, client] = [new WriteFence({ machineClock, topology: { partitionOf: () => 0 } }), { open: true }];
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

it('a user who may not write all keys stops only its own writes', () =>
  inCluster(
    async ({ db, cluster }) => {
      const [ann, bob] = await Promise.all(['ann', 'bob'].map((user) => cluster.connect({ user })));
      const onLimited = vi.fn();
      const writersAfter = async (sender, fields) => {
        await writeRecord(new RawCluster(routerOf(sender), {}).calls, { name: 'shop', ...fields }, onLimited);
        const write = (each, i) =>
          each.set(['shop', i], 1, { timeoutMs: 500 }).then(
            () => 'done',
            ({ code }) => code,
          );
        return (await Promise.all([ann, bob, db].map(write))).join(' ');
      };
      const lapsed = { ...report, permit: { forMs: 0, untilMs: 0, user: 'bob' } };
      const refusal = { epoch: 9, message: 'stop', users: ['bob'] };
      expect(await writersAfter(ann, { report: lapsed })).toBe('unavailable done done');
      expect(await writersAfter(ann, { refusal })).toBe('backup-refused done done');
      expect(await writersAfter(bob, { refusal })).toBe('backup-refused backup-refused done');
      for (const sender of [db, ann]) expect(await writersAfter(sender, { refusal })).not.toContain('done');
      expect(onLimited).toHaveBeenCalledOnce();
    },
    { roles: { shop: { read: [[]], write: [['shop']], operate: true } }, users: { ann: ['shop'], bob: ['shop'] } },
  ));
