/** Releases before 0.7.0 do not read the feature level of a backup, so its format must keep them out. */
import { beforeAll, describe, expect, it } from 'vitest';
import { Machine, newSite, useVirtualTime } from '../sim/backup-life/machine.ts';
import { fifthRelease, load, released, sixthRelease } from './released.ts';

beforeAll(useVirtualTime);

/** The first backup is taken at the first level. The later changes, in another run without a backup, are made at the second. */
async function seriesOf(levels: readonly number[]) {
  const site = newSite(1);
  const owner = new Machine(site, 'owner');
  for (const level of levels) {
    owner.level = level;
    await site.settle((await owner.boot()).open());
    await site.settle(owner.db.finishUpgrade().then(() => owner.db.add('a', 1)));
    await owner.close();
  }
  return site.store.series;
}

describe.each([fifthRelease, sixthRelease])('release %s', (commit) => {
  const pick = async (levels: readonly number[]) => {
    const { pickMoment } = await load(await released(commit), 'client/backup/stream/pick.js');
    return pickMoment(await seriesOf(levels));
  };

  it('restores a series of level 6', async () => {
    expect((await pick([6, 6])).manifest.sums.keys).toBe(1);
  });

  it.each([[[7]], [[6, 7]]])('refuses a series of the levels %j', async (levels) => {
    await expect(pick(levels)).rejects.toThrow('written by a later release');
  });
});
