/** Later runs of `dtp init --for compose` and `kubernetes`, in this process. */
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { deploy } from '../../../client/cli/deploy/deploy.ts';
import { fifthRelease, load, released, sixthRelease } from '../../compat/released.ts';
import { useProjects } from './folders.ts';
import { validResources } from './kubernetes-schema.ts';

const newProject = useProjects();

/** `first` has the options of the first run. With `isEarlier`, 0.5.0 makes that run. */
async function generated(target: string, { isEarlier = false, ...first } = {}) {
  const project = newProject();
  const again = (options = {}) => deploy(target, { out: project.folder, force: true, ...options });
  const release = isEarlier ? await load(await released(fifthRelease), 'client/cli/deploy/deploy.js') : { deploy };
  await release.deploy(target, { out: project.folder, cluster: 'shop', ...first });
  const edit = (name: string, from: string | RegExp, to: string) =>
    project.write(name, project.read(name).replace(from, to));
  return { again, edit, read: project.read, resources: () => validResources(project.read('cluster.yaml')) };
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

it.each([fifthRelease, sixthRelease])('the older Node.js in the Dockerfile of %s is no edit', async (commit) => {
  const project = newProject();
  const earlier = await load(await released(commit), 'client/cli/deploy/deploy.js');
  await earlier.deploy('compose', { out: project.folder, cluster: 'shop' });
  expect(project.read('Dockerfile')).toContain('FROM node:22-');
  await deploy('compose', { out: project.folder, force: true });
  expect(project.read('Dockerfile')).toContain('FROM node:26-');
});

it.each([{}, { isEarlier: true, processes: 2, namespace: 'other', gateway: true }])(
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

it('the files of 0.5.0 keep their volume, resources, image and port', async () => {
  const { again, edit, resources } = await generated('kubernetes', {
    isEarlier: true,
    image: 'dtp:1',
    processes: 2,
    namespace: 'x',
    gateway: true,
    encrypt: true,
  });
  edit('cluster.yaml', 'storage: 20Gi', 'storage: 100Gi\n        storageClassName: fast');
  edit('cluster.yaml', 'memory: 4Gi', 'memory: 9Gi');
  edit('cluster.yaml', /\n/g, '\r\n');
  const kept = ({ volumeClaimTemplates, template } = resources().StatefulSet.spec) => [
    volumeClaimTemplates,
    template.spec.containers[0].resources,
  ];
  const before = kept();
  expect((await again()).warnings.join()).toContain('The image is still dtp:1');
  await again({ image: 'dtp:2' });
  expect(kept()).toEqual(before);

  const compose = await generated('compose', { isEarlier: true, port: 8101, gateway: true });
  await compose.again();
  expect(compose.read('compose.yaml')).toContain('127.0.0.1:8103:7101');
});

it.each([
  ['compose', 'compose.yaml', 'n'],
  ['kubernetes', 'kustomization.yaml', 'shop-'],
])('other members are no edit of the files of 0.5.0 for %s', async (target, file, prefix) => {
  const [last, next] = (target === 'compose' ? [4, 5] : [3, 4]).map((number) => prefix + number);
  const entry = new RegExp(`\\{\\s*"id": "${last}"[^}]*\\}`);
  const smaller = await generated(target, { isEarlier: true, nodes: 4 });
  const larger = await generated(target, { isEarlier: true, nodes: 4 });
  smaller.edit('cluster.config.json', new RegExp(`,\\s*${entry.source}`), '');
  await smaller.again();
  expect(smaller.read(file)).not.toContain(`${last}.pem`);
  larger.edit('cluster.config.json', entry, (text) => `${text}, ${text.replaceAll(last, next)}`);
  await larger.again();
  expect(larger.read(file)).toContain(`${next}.pem`);
});

it('regenerated files ask for a majority, and for enough memory unless 0.5.0 ran with less', async () => {
  const { again, edit, read } = await generated('kubernetes', { isEarlier: true });
  edit('cluster.yaml', /memory: \dGi/g, 'memory: 256Mi');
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
