/** `DTP_CLUSTER_LIVES=1-1000` selects the seeds. */
import { beforeAll, expect, it } from 'vitest';
import { livesFor } from '../../effort.ts';
import { Life } from './life.ts';
import { useVirtualTime } from './machine.ts';
import { useNoSettings } from './process.ts';

beforeAll(useVirtualTime);
beforeAll(useNoSettings);

it.each(livesFor('lives of a backup series'))('a series keeps its promises: seed %i', async (seed) => {
  await expect(new Life(seed).run()).resolves.toBeUndefined();
});

it('a run that loses its only file still passes over its predecessor’s late upload', async () => {
  await expect(new Life(49_046_457).run()).resolves.toBeUndefined();
});

it('a copy with an undecided record of its backup reports its lag in time', async () => {
  await expect(new Life(729_334_781).run()).resolves.toBeUndefined();
});

it('an empty owner may release the lock during a deployment, before its first write', async () => {
  await expect(new Life(519_418_123).run()).resolves.toBeUndefined();
});

it('a restarted drill with paused work counts its lag from its first write', async () => {
  await expect(new Life(105).run()).resolves.toBeUndefined();
});

it('a visitor that has only restored a job, and taken a backup, locks nobody out', async () => {
  await expect(new Life(294).run()).resolves.toBeUndefined();
});
