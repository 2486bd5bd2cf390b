/** Later runs of `dtp init --for compose` and `kubernetes`, in this process. */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { deploy } from '../../../client/cli/deploy/deploy.ts';
import { useProjects } from './folders.ts';
import { validResources } from './kubernetes-schema.ts';

const newProject = useProjects();

/** `first` has the options of the first run. */
async function generated(target: string, first = {}) {
  const project = newProject();
  const again = (options = {}) => deploy(target, { out: project.folder, force: true, ...options });
  await deploy(target, { out: project.folder, cluster: 'shop', ...first });
  const edit = (name: string, from: string | RegExp, to: string) =>
    project.write(name, project.read(name).replace(from, to));
  return {
    again,
    edit,
    folder: project.folder,
    read: project.read,
    resources: () => validResources(project.read('cluster.yaml')),
  };
}

it('settings and additions to kustomization.yaml survive', async () => {
  const settings = {
    storage: '1Ti',
    storageClass: 'fast',
    memory: '512Mi',
    cpus: '0.5',
    image: 'dtp:1',
    backup: 's3://a/b',
  };
  const { again, edit, read, resources } = await generated('kubernetes', settings);
  edit('kustomization.yaml', 'resources:', 'patches: [{ path: mine.yaml }]\nresources:\n  - policy.yaml');
  await again();
  await again({ force: false });
  expect(resources().StatefulSet.spec).toMatchObject({
    volumeClaimTemplates: [{ spec: { storageClassName: 'fast', resources: { requests: { storage: '1Ti' } } } }],
    template: { spec: { containers: [{ image: 'dtp:1', resources: { requests: { cpu: '0.5', memory: '512Mi' } } }] } },
  });
  expect(validResources(read('backup.yaml')).StatefulSet.spec.template.spec.containers[0].command).toContain(
    's3://a/b',
  );
  await again({ backup: false });
  expect(parse(read('kustomization.yaml'))).toMatchObject({
    patches: [{ path: 'mine.yaml' }],
    resources: ['cluster.yaml', 'policy.yaml'],
  });
});

it.each([{}, { processes: 2, namespace: 'other', gateway: true }])(
  'edits are refused with the difference, after %j',
  async (first) => {
    const { again, edit, read } = await generated('kubernetes', first);
    const edits = [
      ['cluster.yaml', 'minReadySeconds: 5', 'minReadySeconds: 20', '+ StatefulSet.spec.minReadySeconds: 20'],
      ['cluster.yaml', /.*enableServiceLinks.*\n/, '', '- StatefulSet.spec.template.spec.enableServiceLinks'],
      ['cluster.yaml', '--json', '--json --weight 2', '--weight 2'],
      ['cluster.yaml', /$/, '# Ask Ann first.\n', '+ # Ask Ann first.'],
      ['Dockerfile', /node:\d+/, 'node:28', '+ FROM node:28'],
      ['update.sh', 'sleep 2', 'sleep 9', 'sleep 9'],
      ['prometheus-alerts.yaml', /for: \w+/, 'for: 77m', 'for: 77m'],
    ];
    for (const [name, from, to, shown] of edits) {
      edit(name, from, to);
      await expect(again()).rejects.toThrow(shown);
      expect(read(name)).toContain(to);
    }
    await again({ discardEdits: true });
    expect(read('Dockerfile')).toContain('node:26');
  },
);

it.each(['compose', 'kubernetes'])('files for %s without their settings are left as they are', async (target) => {
  const { again, folder, read } = await generated(target, { memory: '9Gi' });
  const name = target === 'compose' ? 'compose.yaml' : 'cluster.yaml';
  const before = read(name);
  rmSync(path.join(folder, 'deployment.json'));
  await expect(again({ discardEdits: true })).rejects.toThrow('has no deployment.json');
  expect(read(name)).toBe(before);
});

it('regenerated files ask for a majority, and for enough memory unless the nodes already run with less', async () => {
  const { again, edit, read } = await generated('kubernetes', { memory: '1Gi' });
  edit('deployment.json', '1Gi', '256Mi');
  await again();
  expect(read('cluster.yaml')).toContain('/readyz?majority');
  expect(read('Dockerfile')).toContain('DTP_REQUIRE_MEMORY=0');
  await again({ memory: '512Mi' });
  expect(read('Dockerfile')).toContain('DTP_REQUIRE_MEMORY=1');
});

it('an image and a backup location stay text', async () => {
  const { again, read } = await generated('kubernetes', { backup: 's3://a/$(TMPDIR)' });
  expect(read('backup.yaml')).toContain('s3://a/$$(TMPDIR)');
  expect((await again({ image: 'dtp:${TAG}' })).steps).toContain("docker push 'dtp:${TAG}'");
});

it('a changed file changes the services that mount it', async () => {
  const { again, edit, read } = await generated('compose', { backup: true });
  const changedBy = async (name: string) => {
    const services = () => Object.entries(parse(read('compose.yaml')).services);
    const before = JSON.stringify(services());
    edit(name, /$/, '\n');
    await again();
    return services().flatMap((each) => (before.includes(JSON.stringify(each)) ? [] : each[0]));
  };
  expect(await changedBy('cluster.config.json')).toEqual(['n1', 'n2', 'n3', 'backup']);
  expect(await changedBy('certs/n2.pem')).toEqual(['n2']);
});

it('a pod that returns has a new member, and no other pod is replaced for it', async () => {
  const { again, read, resources } = await generated('kubernetes', { processes: 2 });
  const { template } = resources().StatefulSet.spec;
  for (const id of ['shop-3', 'shop-3v2', 'shop-3v3']) {
    await again({ scale: 4 });
    await again();
    expect(resources()).toMatchObject({
      ConfigMap: { data: { 'shop-3': id } },
      StatefulSet: { spec: { replicas: 4, template } },
    });
    expect(read('kustomization.yaml')).toContain(`certs/${id}-2.key`);
    expect((await again({ scale: 3 })).warnings.join()).toContain(`do not run ${id}.`);
  }
  await expect(again({ scale: 2 })).rejects.toThrow('dtp drain');
});

it.each([
  [{ memory: '256Mi' }, 'needs at least 384 MiB'],
  [{ memory: '512m' }, '--memory must be a size such as 512Mi'],
  [{ storage: '20' }, '--storage must be a size'],
  [{ cpus: '0' }, '--cpus must be a number of cores'],
  [{ backup: './backups' }, '--backup must be s3://'],
  [{ scale: 4 }, 'pass --nodes'],
])('%j is refused', async (options, reason) => {
  await expect(generated('kubernetes', options)).rejects.toThrow(reason);
});

it.each([
  ['s3://a/b', true],
  [true, false],
])('a backup to %s gets the variables in .env and the providers of roles: %s', async (backup, usesS3) => {
  const { read } = await generated('compose', { backup });
  const { services } = parse(read('compose.yaml'));
  expect(services.backup.env_file).toEqual(usesS3 ? [{ path: '.env', required: false }] : undefined);
  expect(services.n1.env_file).toBeUndefined();
  expect(read('Dockerfile').includes('@aws-sdk/credential-provider-node')).toBe(usesS3);
});
