/** A handle without a backup learns that the backup's process has gone, in virtual time. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { backupApi } from '../../../client/backup/calls.ts';
import { NodeCalls } from '../../../client/backup/node-calls.ts';
import { DtpError } from '../../../client/wire/errors.ts';
import { namesOf } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { useVirtualTime } from './machine.ts';
import { Process, useNoSettings } from './process.ts';
import { production } from './production.ts';

beforeAll(useVirtualTime);
beforeAll(useNoSettings);
// A real import would bring in real time.
beforeAll(async () => void (await backupApi()));

/** The handle has made its first write while another process of the directory ran the backup. */
async function beside() {
  const scene = await production();
  const { owner, settle, world } = scene;
  await owner.close();
  await owner.boot();
  const startWriter = async () => {
    const process = await Process.start(scene, owner);
    await settle(process.open());
    return process;
  };
  const running = { writer: await startWriter() };
  const plain = await Process.start(scene, owner, { missesBackup: () => !running.writer.isUp });
  const write = () => settle(plain.db.add('a', 1, { timeoutMs: 30_000 }));
  await write();
  await world.runFor(6_000);
  return { ...scene, running, startWriter, plain, write };
}

it.each(['close', 'kill'])(
  'a handle without a backup warns of a later write, once after each %s of the backup',
  async (end) => {
    const { world, running, startWriter, plain, write } = await beside();
    for (const count of [1, 2]) {
      await running.writer[end]();
      await write();
      await world.runFor(20_000);
      expect(plain.warnings).toHaveLength(count);
      await write();
      await world.runFor(6_000);
      expect(plain.warnings).toHaveLength(count);
      running.writer = await startWriter();
      await world.runFor(6_000);
    }
    expect(plain.warnings[1]).toContain('not in its continuous backup');
  },
);

it('a handle without a backup warns of a write that a killed backup had not stored, without a further write', async () => {
  const { world, store, running, plain, write } = await beside();
  store.downFor.add(running.writer.name);
  await write();
  await world.runFor(6_000);
  expect(plain.warnings).toEqual([]);
  running.writer.kill();
  await world.runFor(20_000);
  expect(plain.warnings).toHaveLength(1);
});

it('a handle without a backup warns at a close just after the backup was killed', async () => {
  const { settle, running, plain, write } = await beside();
  running.writer.kill();
  await write();
  await settle(plain.db.close());
  expect(plain.warnings).toHaveLength(1);
});

it('close warns after one time limit if the node does not answer', async () => {
  const { world, settle, owner, running, plain, write } = await beside();
  await running.writer.close();
  await write();
  owner.host.pause(60_000);
  const beganMs = world.nowMs;
  await settle(plain.db.close());
  expect(world.nowMs - beganMs).toBeLessThan(8_000);
  expect(plain.warnings).toEqual([expect.stringContaining('could not be confirmed')]);
});

it('a handle asks for the status only once if its user may not read that', async () => {
  const { world, running, plain, write } = await beside();
  await running.writer.close();
  const asked = [];
  const spy = vi.spyOn(NodeCalls.prototype, 'askAny').mockImplementation(async (_partition, build) => {
    const isStatus = namesOf(build(1)).backup === true;
    asked.push(isStatus ? 'status' : 'flush');
    if (isStatus) throw new DtpError('not-allowed', 'The user may not read the status.');
    return [Tag.statusIs, 1, { flush: 'absent' }];
  });
  onTestFinished(() => spy.mockRestore());
  for (let round = 0; round < 2; round++) await write().then(() => world.runFor(6_000));
  expect([asked, plain.warnings]).toEqual([['status', 'flush', 'flush'], []]);
});

it('a handle whose writes were all stored does not warn, and stops asking the node', async () => {
  const { world, running, plain } = await beside();
  await running.writer.close();
  await world.runFor(20_000);
  const ask = vi.spyOn(NodeCalls.prototype, 'askAny');
  onTestFinished(() => ask.mockRestore());
  await world.runFor(20_000);
  expect([plain.warnings, ask.mock.calls]).toEqual([[], []]);
});

it.each([
  [2, 0],
  [1, 1],
])(
  'after one of %i backups without the lock of the directory has stopped, close gives %i warnings',
  async (count, warned) => {
    const scene = await production();
    const { owner, settle, world } = scene;
    await owner.close();
    await owner.boot();
    const writers = [];
    while (writers.length < count) {
      writers.push(await Process.start(scene, owner));
      await settle(writers.at(-1).open({ isEmbedded: false }));
    }
    const plain = await Process.start(scene, owner, { missesBackup: () => true });
    await world.runFor(6_000);
    await writers[0].close();
    await settle(plain.db.add('a', 1).then(() => plain.db.close()));
    expect(plain.warnings).toHaveLength(warned);
  },
);
