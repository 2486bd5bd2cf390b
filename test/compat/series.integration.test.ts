/** A series with ancestry, as releases since 0.5.0 write it, passes between such a release and the current package. */
import { describe, expect, it, onTestFinished } from 'vitest';
import * as present from '../../client/index.ts';
import { newPath } from '../unit/embedded/helpers.ts';
import { fifthRelease, load, released, seventhRelease, sixthRelease } from './released.ts';
import { testedReleases } from './tested-releases.ts';

async function opened(release, location, options = {}) {
  const db = await release.open(location, { timeoutMs: 60_000, ...options });
  onTestFinished(() => db.close());
  return db;
}

async function restored(release, target, at) {
  const db = await opened(release, ':memory:');
  await db.restore(target, { at, drill: true });
  return db.get('starts');
}

/** Runs the application once for each entry, and resolves to the version of each write. */
async function deploy(target, starts) {
  const versions = [];
  for (const [release, location] of starts) {
    const db = await opened(release, location, { backup: { target, onNote() {} } });
    const { value, version } = await db.add('starts', 1);
    expect(value).toBe(versions.push(version));
    await db.close();
  }
  return versions;
}

describe.each(testedReleases(fifthRelease, sixthRelease, seventhRelease))('beside %s', async (commit) => {
  const former = await load(await released(commit), 'client/index.js');

  // A new database has the current level, and so have its backups.
  it('machines without a volume are upgraded, and a rollback is refused without harm to the series', async () => {
    const target = newPath();
    const starts = [former, former, present, present].map((release) => [release, ':memory:']);
    const versions = await deploy(target, starts);
    await expect(opened(former, ':memory:', { backup: { target, onNote() {} } })).rejects.toThrow(/level 7|format 3/);
    for (const [i, version] of versions.entries()) expect(await restored(present, target, version)).toBe(i + 1);
    await present.verifyBackups(target);
  });

  it('a directory continues its series after an upgrade and a rollback, without another backup', async () => {
    const target = newPath();
    const data = newPath();
    const starts = [former, present, former, present].map((release) => [release, data]);
    const versions = await deploy(target, starts);
    for (const [i, version] of versions.entries()) expect(await restored(present, target, version)).toBe(i + 1);
    expect(await present.verifyBackups(target)).toHaveLength(1);
  });

  it('an outdated directory of that release does not get its series back', async () => {
    const target = newPath();
    const data = newPath();
    await deploy(target, [
      [former, data],
      [present, ':memory:'],
    ]);
    await expect(opened(present, data, { backup: { target } })).rejects.toMatchObject({
      details: { reason: 'not-owner' },
    });
    await expect(opened(former, data, { backup: { target } })).rejects.toThrow();
    expect(await restored(present, target)).toBe(2);
  });
});
