import { expect, it } from 'vitest';
import { deploy } from '../../client/cli/deploy/deploy.ts';
import { useProjects } from '../cluster/deploy/folders.ts';
import { load, released, seventhRelease, sixthRelease } from './released.ts';
import { testedReleases } from './tested-releases.ts';

const newProject = useProjects();

it.each(testedReleases(sixthRelease, seventhRelease))(
  'dtp init --force replaces the unedited files of %s',
  async (commit) => {
    const earlier = await load(await released(commit), 'client/cli/deploy/deploy.js');
    for (const target of ['compose', 'kubernetes']) {
      const out = newProject().folder;
      await earlier.deploy(target, { out, cluster: 'shop' });
      expect((await deploy(target, { out, force: true })).files).toContain('update.sh');
    }
  },
);
