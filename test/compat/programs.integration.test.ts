/**
 * Programs written against a release use every function and option of its manual. They must run with the current
 * package.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../client/index.ts';
import { Dtp, eventually, untilWhole, useClusters } from '../cluster/harness.ts';
import { presentPackage, programsOf, releases, run } from './installed.ts';
import { firstRelease } from './released.ts';
import { testedReleases } from './tested-releases.ts';

const makeCluster = useClusters();

describe.each(testedReleases(...releases))('the programs of %s', (release) => {
  let urls: readonly string[] = [];
  beforeAll(async () => {
    // Programs of later releases change the membership, which is slow with many partitions, and restart nodes, which
    // needs dtp up.
    const cluster = await makeCluster({ config: release === firstRelease ? {} : { partitions: 16 } });
    const up = new Dtp(['up', '--json'], cluster.directory);
    await eventually('the cluster is up', () => up.stdout.includes('"event":"up"'));
    await using db = await connect({ nodes: cluster.urls });
    await untilWhole(db);
    urls = cluster.urls;
    return async () => {
      up.child.kill('SIGTERM');
      await up.ended;
    };
  });

  it.each(programsOf(release))('%s', async (program) =>
    expect(await run(release, program, presentPackage, urls)).toBe(''),
  );
});
