import { expect, it } from 'vitest';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { permissions } from '../../../node/access/permissions.ts';
import { Rights } from '../../../node/access/rights.ts';
import { WriteFence } from '../../../node/backup/write-fence.ts';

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

it('a user who may only back up cannot stop the writes', () => {
  const records = [{ report }, { report: { ...report, permit } }, { refusal: { epoch: 9, message: 'stop' } }];
  const allowed = (write: string[]) =>
    records.map((record) => {
      const message = addNames([Tag.backupTaken, 0, 0], { record: JSON.stringify({ name: 'shop', ...record }) });
      const rights = new Rights([{ read: [''], write, operate: true, admin: false }]);
      return permissions[Tag.backupTaken](message, { rights }) === null;
    });
  expect(allowed([])).toEqual([true, false, false]);
  expect(allowed([''])).toEqual([true, true, true]);
});
