/** The age of an unstored write after a restart, if the clock was set back. Versions then stand still while the database is stopped. */
import { beforeAll, expect, it } from 'vitest';
import { useVirtualTime } from './machine.ts';
import { production } from './production.ts';

beforeAll(useVirtualTime);

it.each([
  'write stop boot',
  'back:3600000 write stop boot',
  'back:20000 write stop boot',
  'write back:3600000 stop boot stop boot',
  'write stop back:10000 boot',
  'back:3600000 stop boot write stop reboot boot',
  'cluster back:3600000 write stop boot',
  'cluster back:20000 write stop boot',
  'back:3600000 stop boot stop boot write',
  'back:20000 stop boot write',
  'cluster back:20000 stop boot write',
  'back:3600000 stop boot stop boot write stop boot',
  'stop reboot boot write stop boot stop reboot boot',
  'back:3600000 back:-3600000 write',
  'write stop boot unreadable',
])('the lag is the age of the write: %s', async (story) => {
  const { world, store, owner, settle } = await production();
  let writtenMs;
  const steps = {
    write: () => settle(owner.db.set('a', 2)).then(() => (writtenMs = world.nowMs)),
    back: (ms) => owner.host.clock.jump(-ms),
    stop: () => (owner.host.crash(), world.runFor(30_000)),
    boot: () => owner.boot(3_600_000),
    reboot: () => (owner.bootId += ' again'),
    unreadable: () => Object.assign(owner.job.target.options, { clockNotes: () => Promise.reject(new Error('EIO')) }),
    cluster: () => (owner.hasClockFile = false),
  };
  store.downFor.add('all');
  for (const [name, argument] of story.split(' ').map((step) => step.split(':'))) {
    await steps[name](argument);
    await world.runFor(1_000);
  }
  owner.protect();
  await world.runFor(2_000);
  const [{ lagMs }] = await settle(owner.raw.backupStatus());
  expect(owner.messages.join()).not.toContain('EIO');
  expect(Math.abs(lagMs - (world.nowMs - writtenMs))).toBeLessThan(2_500);
});
