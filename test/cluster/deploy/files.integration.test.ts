/** What `dtp init --for` writes, and what it refuses. running.long.test.ts starts the clusters. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { ClusterFile } from '../../../client/config/cluster-file.ts';
import { Placement } from '../../../client/wire/placement/placement.ts';
import { configOf } from '../../../node/config.ts';
import { chainOf } from '../../../node/membership/chain.ts';
import { runTool, useProjects } from './folders.ts';
import { validResources } from './kubernetes-schema.ts';

const newProject = useProjects();

it('systemd: no machine gets two replicas of a partition, or a key of another machine', async () => {
  const project = newProject();
  const { warnings } = await project.init(
    'systemd',
    '--machines',
    'A.example, b.example,[2001:db8::1],d',
    '--nodes',
    '12',
    '--regions',
    'EU, us,asia,africa',
  );
  expect(warnings).toEqual([]);
  const machine = 'deploy/systemd/machines/b.example';
  const { view, login } = configOf(new ClusterFile(project.path(machine, 'cluster.config.json')));
  expect(login).toBe('required');
  const inEurope = view.members.filter(({ region }) => region === 'eu');
  expect(inEurope.map(({ id }) => id)).toEqual(['n1', 'n5', 'n9']);
  const hosts = new Map(view.members.map(({ id, url }) => [id, new URL(url).hostname]));
  for (const placement of [new Placement(view), new Placement({ ...view, replicas: chainOf(view)! })]) {
    const spread = (partition: number) => new Set(placement.groupOf(partition).map((id) => hosts.get(id))).size;
    expect(new Set(Array.from({ length: view.partitions }, (_, partition) => spread(partition)))).toEqual(new Set([3]));
  }
  expect(readdirSync(project.path(machine, 'certs')).sort().join(' ')).toBe(
    'authority.pem n10.key n10.pem n2.key n2.pem n6.key n6.pem',
  );
  expect(statSync(project.path(machine, 'certs/n2.key')).mode & 0o077).toBe(0);
  project.write('deploy/systemd/prometheus.token', 'token');
  expect(runTool(['promtool', 'check', 'config', project.path('deploy/systemd/prometheus.yaml')])).toMatchObject({
    code: 0,
  });
});

it('systemd: an existing cluster keeps its nodes and settings, and gets warnings about them', async () => {
  const project = newProject();
  const nodes = ['a:1', 'a:2', 'b:1', 'c:1'].map((address, at) => ({ id: `x${at}`, url: `ws://${address}` }));
  project.write('cluster.config.json', JSON.stringify({ cluster: 'shop', nodes, partitions: 64 }));
  expect(await project.dtp('init', '--for', 'systemd')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('has no "login"'),
  });
  project.write('cluster.config.json', JSON.stringify({ cluster: 'shop', nodes, partitions: 64, login: 'none' }));
  const { isNew, warnings } = await project.init('systemd');
  expect(isNew).toBe(false);
  expect(warnings).toEqual([
    expect.stringContaining('x0 and x1 on a can hold replicas of the same key'),
    expect.stringContaining('move its folder to /var/lib/dtp/shop'),
  ]);
  const installed = new ClusterFile(project.path('deploy/systemd/machines/a/cluster.config.json'));
  expect(installed.document.content).toMatchObject({
    nodes,
    partitions: 64,
    login: 'none',
    dataDirectory: '/var/lib/dtp/shop',
  });
  expect(project.read('deploy/systemd/machines/a/install.sh')).toContain('--now dtp-shop@x0 dtp-shop@x1\n');
  expect(project.read('deploy/systemd/prometheus.yaml')).not.toMatch(/https|authorization/);
});

it('kubernetes: the manifests fit the API schemas, and the Secret has no key of the CA or a user', async () => {
  const project = newProject();
  const nodes = [{ id: 'n1', url: 'ws://127.0.0.1:7101' }];
  project.write('cluster.config.json', JSON.stringify({ cluster: 'No', nodes, partitions: 64 }));
  await project.init('kubernetes', '--nodes', '5', '--namespace', '2024');
  const manifests = project.read('deploy/kubernetes/cluster.yaml');
  expect(validResources(manifests)).toMatchObject({
    Service: { metadata: { name: 'no' } },
    PodDisruptionBudget: { spec: { maxUnavailable: 1 } },
    StatefulSet: { spec: { replicas: 5, serviceName: 'no', updateStrategy: { type: 'OnDelete' } } },
  });
  expect(project.read('deploy/kubernetes/prometheus-alerts.yaml')).toContain('absent(up{job="dtp-No"})');
  expect(() => validResources(manifests.replace('replicas: 5', 'replicas: five'))).toThrow(/replicas/);
  const { namespace, secretGenerator } = parse(project.read('deploy/kubernetes/kustomization.yaml'));
  expect(namespace).toBe('2024');
  expect(secretGenerator[0].files.filter((name) => name.endsWith('.key'))).toEqual(
    [0, 1, 2, 3, 4].map((at) => `certs/no-${at}.key`),
  );
  const { view } = configOf(new ClusterFile(project.path('deploy/kubernetes/cluster.config.json')));
  expect(view).toMatchObject({ cluster: 'No', partitions: 64, replicationFactor: 3 });
  expect(view.members[4]?.url).toBe('ws://no-4.no.2024.svc.cluster.local:7101');
});

it('the image has the manual, and installs the locked dependencies', async () => {
  const project = newProject();
  await project.init('compose');
  const dockerfile = project.read('deploy/compose/Dockerfile');
  const copies = Object.fromEntries(
    [...dockerfile.matchAll(/^COPY \S+ (\S+) (\S+)/gm)].map(([, from, to]) => [to, from]),
  );
  expect(readdirSync(copies['./docs'])).toContain('runbook.md');
  const lockIn = (file: string) => JSON.parse(readFileSync(file, 'utf8'));
  expect(lockIn(copies['./package-lock.json'])).toEqual(lockIn('package-lock.json'));
  expect(dockerfile).toContain('npm ci --omit=dev');
});

it('a second run follows the configuration, keeps the keys, and replaces outdated files only with --force', async () => {
  const project = newProject();
  await project.init('compose');
  const key = project.read('deploy/compose/certs/n1.key');
  const config = project.read('deploy/compose/cluster.config.json');
  project.write('deploy/compose/cluster.config.json', config.replace('n3:7101', 'n3:7200'));
  const before = project.read('deploy/compose/compose.yaml');
  expect(await project.dtp('init', '--for', 'compose')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('compose.yaml, update.sh, prometheus.yaml. None was written'),
  });
  expect(project.read('deploy/compose/compose.yaml')).toBe(before);
  await project.init('compose', '--force');
  expect(parse(project.read('deploy/compose/compose.yaml')).services.n3.ports).toEqual(['127.0.0.1:7103:7200']);
  expect(project.read('deploy/compose/certs/n1.key')).toBe(key);
  expect((await project.dtp('init', '--for', 'compose', '--nodes', '5')).code).toBe(5);
});

it.each([
  ['--for systemd --machines a,b,c --nodes 4', 'cannot be spread evenly'],
  ['--for systemd --machines a:7101', 'without scheme or port'],
  ['--for compose --machines a,b', '--machines needs --for systemd'],
  ['--for kubernetes --cluster 1shop', 'must start with a letter'],
  ['--out here', '--out needs --for'],
])('dtp init %s is refused and writes nothing', async (words, reason) => {
  const project = newProject();
  expect(await project.dtp('init', ...words.split(' '))).toMatchObject({
    code: 64,
    stderr: expect.stringContaining(reason),
  });
  expect(readdirSync(project.folder)).toEqual(['package.json']);
});

it('--processes gives each machine several members, also in existing pods', async () => {
  const project = newProject();
  const tooMany = await project.dtp('init', '--for', 'compose', '--processes', '22');
  expect(tooMany).toMatchObject({ code: 5, stderr: expect.stringContaining('66 members') });
  await project.init('compose', '--nodes', '2', '--processes', '2');
  expect(Object.keys(parse(project.read('deploy/compose/compose.yaml')).services)).toEqual([
    'n1',
    'n1-2',
    'n2',
    'n2-2',
  ]);

  await project.init('kubernetes', '--cluster', 'shop', '--processes', '2');
  const grow = ['kubernetes', '--processes', '3', '--force'];
  expect((await project.dtp('init', '--for', ...grow)).stderr).toContain('dtp certs node shop-2-3 --host shop-2.shop');
  await project.dtp(
    'certs',
    'node',
    'shop-0-3',
    'shop-1-3',
    'shop-2-3',
    '--config',
    'deploy/kubernetes/cluster.config.json',
  );
  await project.init(...grow);
  const { replicas, template } = validResources(project.read('deploy/kubernetes/cluster.yaml')).StatefulSet.spec;
  const [{ command, resources, readinessProbe }] = template.spec.containers;
  expect(replicas).toBe(3);
  expect(command.at(-1)).toMatch(/shop-0\|shop-1\|shop-2\) .* --processes 3/);
  expect(resources.requests).toEqual({ cpu: '3', memory: '3Gi' });
  expect(readinessProbe.exec.command.at(-1)).toContain('127.0.0.1/7103');
  expect(project.read('deploy/kubernetes/kustomization.yaml')).toContain('certs/shop-2-3.key');
});
