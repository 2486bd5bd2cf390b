/**
 * The files of `dtp init --for`, read by their own ecosystems' tools and then run. It needs systemd-analyze, prometheus,
 * docker-compose and kubectl. No service manager or container is involved: the commands in the files run on loopback,
 * with their absolute paths moved below a temporary folder.
 */
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { freePorts } from '../../../bench/free-ports.ts';
import { connect, queue, saga } from '../../../client/index.ts';
import { eventually } from '../harness.ts';
import { grafanaQueries, runTool, useProjects, type Project } from './folders.ts';
import { validResources } from './kubernetes-schema.ts';
import { administrator, cliProgram, useServices } from './processes.ts';

const newProject = useProjects();
const start = useServices();

/** Returns a PATH that has these shell scripts. */
function pathWith(project: Project, scripts: Record<string, string>): string {
  for (const [name, text] of Object.entries(scripts)) project.write(`bin/${name}`, `#!/bin/sh\n${text}\n`, 0o755);
  return `${project.path('bin')}${path.delimiter}${process.env['PATH']}`;
}

/** Runs a machine's install script, and starts the units that it enables. */
function install(project: Project, host: string, ...words: string[]) {
  const root = project.path('hosts', host);
  mkdirSync(`${root}/opt/dtp/node_modules`, { recursive: true });
  symlinkSync(process.cwd(), `${root}/opt/dtp/node_modules/dtp-cluster`);
  const PATH = pathWith(project, { useradd: '', chown: '', systemctl: 'echo "$@"' });
  const script = project.path('deploy/systemd/machines', host, 'install.sh');
  const { code, output } = runTool(['sh', script, ...words], { env: { PATH, DESTDIR: root } });
  expect([code, output]).toEqual([0, expect.stringMatching(/^daemon-reload\nenable --now .*\n$/)]);
  const moved = (name: string): string =>
    project.read(`hosts/${host}/${name}`).replaceAll(/\/(opt|etc|var\/lib)\/dtp/g, `${root}$&`);
  project.write(`hosts/${host}/etc/dtp/shop/cluster.config.json`, moved('etc/dtp/shop/cluster.config.json'));
  const ids = [...output.matchAll(/@(\S+)/g)].map(([, id]) => id);
  return ids.map((id) => {
    const unit = moved('etc/systemd/system/dtp-shop@.service').replaceAll('%i', id);
    const setting = (name: string): string => new RegExp(`^${name}=-?(.*)`, 'm').exec(unit)?.[1] ?? '';
    const variables = words.length === 0 ? '' : project.read(`hosts/${host}/etc/dtp/shop/${id}.join`);
    const command = setting('ExecStart').replace(
      '$NODE_ARGUMENTS $JOIN_ARGUMENTS',
      variables.replace('JOIN_ARGUMENTS=', ''),
    );
    return () => start(command.trim().split(' '), setting('WorkingDirectory'));
  });
}

/** Queues, sagas and the ledger have series only in a cluster that uses them. */
async function addWaitingWork(project: Project, url: string): Promise<void> {
  const certificate = project.path('deploy/systemd/certs/user.administrator.pem');
  await using db = await connect({ nodes: [url], tls: { certificate }, connectTimeoutMs: 60_000, timeoutMs: 60_000 });
  await db.ledger.add(['account']);
  await db.transaction((tx) => {
    tx.enqueue(queue('mails'), 1);
    tx.startSaga(saga('order', [{ name: 'step', action: () => {} }]), 1);
    tx.startWorkflow('order', 1);
  });
}

it('systemd: two nodes per machine survive the loss of one, Prometheus raises the alert, and a machine joins', async () => {
  const project = newProject();
  const [port, webPort] = await freePorts(2);
  const hosts = ['127.0.0.2', '127.0.0.3', '127.0.0.4'];
  await project.init('systemd', '--cluster', 'shop', '--machines', hosts.join(), '--nodes', '6', '--port', `${port}`);
  // The tool exits with 0 after most faults, so its output counts.
  const unit = 'deploy/systemd/machines/127.0.0.2/dtp-shop@.service';
  expect(runTool(['systemd-analyze', 'verify', project.path(unit)])).toEqual({ code: 0, output: '' });
  project.write('wrong/dtp-shop@.service', project.read(unit).replace('KillMode=mixed', 'KillMode=mix'));
  expect(runTool(['systemd-analyze', 'verify', project.path('wrong/dtp-shop@.service')]).output).toMatch(/mix/);

  const units = hosts.map((host) => install(project, host));
  const machines = units.map((own) => own.map((startUnit) => startUnit()));
  const { dtp, untilServing } = administrator(project, 'deploy/systemd');
  await untilServing(6);
  await addWaitingWork(project, `wss://127.0.0.2:${port}`);
  project.write('deploy/systemd/prometheus.token', (await dtp('user', 'add', 'prometheus')).stdout);
  const flags = [`--web.listen-address=127.0.0.1:${webPort}`, `--storage.tsdb.path=${project.path('tsdb')}`];
  start(['prometheus', '--config.file=prometheus.yaml', ...flags], project.path('deploy/systemd'));
  const query = async (expr: string) => {
    const response = await fetch(`http://127.0.0.1:${webPort}/api/v1/query?query=${encodeURIComponent(expr)}`);
    return response.ok ? (await response.json()).data.result : [];
  };
  const until = (expr: string) =>
    eventually(expr, () => sleep(1_000).then(async () => (await query(expr).catch(() => [])).length > 0), 240_000);
  await until('sum(dtp_node_ready{cluster="shop"}) == 6');
  expect(await query('ALERTS{severity="page"}')).toEqual([]);

  await Promise.all(machines[1].map((service) => service.kill()));
  const pairs = Array.from({ length: 200 }, (_, at) => [`key-${at}`, `${at}`]).flat();
  expect(await dtp('set', ...pairs)).toMatchObject({ code: 0 });
  await until('count(ALERTS{alertstate="firing"}) >= 2');
  expect(
    (await query('ALERTS{severity="page"}')).map(({ metric }) => `${metric.alertname} ${metric.peer}`).sort(),
  ).toEqual(['DtpNodeDown n2', 'DtpNodeDown n5']);
  for (const expr of grafanaQueries('shop')) await until(expr);
  for (const startUnit of units[1]) startUnit();
  await until('absent(ALERTS{severity="page"})');

  const config = 'deploy/systemd/cluster.config.json';
  const added = `{ "id": "n7", "url": "wss://127.0.0.5:${port}", "zone": "machine-4" },\n  ],`;
  project.write(config, project.read(config).replace('],', added));
  expect(await dtp('certs')).toMatchObject({ code: 0 });
  await project.init('systemd', '--force');
  install(project, '127.0.0.5', '--join', `wss://127.0.0.2:${port}`)[0]();
  await untilServing(7);
  await until('count(dtp_peer_up{peer="n7"} == 1) == 6 and max(dtp_replica_moves_pending) == 0');
  expect(await query('ALERTS{alertstate="firing"}')).toEqual([]);
  expect((await dtp('get', 'key-199')).stdout).toContain('199');
  expect(await machines[0][0].stop()).toBe(0);
});

it('compose: docker-compose accepts the file, and its services become healthy with only their mounts', async () => {
  const project = newProject();
  await project.init('compose');
  const cwd = project.path('deploy/compose');
  const { code, output } = runTool(['docker-compose', 'config', '--format', 'json'], { cwd });
  expect(code).toBe(0);
  const wrong = project.read('deploy/compose/compose.yaml').replace('stop_grace_period', 'stop_period');
  expect(runTool(['docker-compose', '--file', '-', 'config'], { cwd, input: wrong }).code).not.toBe(0);

  const ports = await freePorts(3);
  const services = Object.values(JSON.parse(output).services).map((service, at) => {
    expect(service.build.additional_contexts).toEqual({ 'dtp-cluster': process.cwd() });
    const root = `containers/${at}`;
    for (const { source, target } of service.volumes.filter(({ type }) => type === 'bind'))
      cpSync(source, project.path(root, target));
    const config = `${root}/etc/dtp/cluster.config.json`;
    project.write(
      config,
      project.read(config).replaceAll(/n(\d):7101/g, (_, n) => `127.0.0.1:${ports[n - 1]}`),
    );
    const moved = (word: string): string =>
      word.replace(/(127\.0\.0\.1)?:7101/, `127.0.0.1:${ports[at]}`).replace(/^\/data$/, project.path(root, 'data'));
    const isHealthy = () =>
      runTool(service.healthcheck.test.slice(1).map((word) => word.replace('7101', ports[at]))).code === 0;
    expect(isHealthy()).toBe(false);
    return {
      isHealthy,
      process: start(['node', cliProgram, ...service.command.map(moved)], project.path(root, 'etc/dtp')),
    };
  });
  const { dtp, untilServing } = administrator(
    project,
    'deploy/compose',
    ports.map((port) => `wss://127.0.0.1:${port}`),
  );
  await untilServing(3);
  for (const { isHealthy } of services) await eventually('a service is healthy', () => sleep(500).then(isHealthy));
  expect(await dtp('set', 'a', '1')).toMatchObject({ code: 0 });
  expect((await fetch(`http://127.0.0.1:${ports[0]}/metrics`)).status).toBe(401);
  expect(await Promise.all(services.map((service) => service.process.stop()))).toEqual([0, 0, 0]);
});

it('kubernetes: the pods of kubectl kustomize form a cluster, and a further pod joins it', async () => {
  const project = newProject();
  await project.init('kubernetes', '--cluster', 'shop');
  const ports = await freePorts(4);
  const { dtp, untilServing } = administrator(project, 'deploy/kubernetes', [`wss://127.0.0.1:${ports[0]}`]);
  const PATH = pathWith(project, { dtp: `exec node '${cliProgram}' "$@"` });
  const onLoopback = (text: string): string =>
    text.replaceAll(/shop-(\d)\.shop\.default\.svc\.cluster\.local:7101/g, (_, n) => `127.0.0.1:${ports[n]}`);
  const startPod = (at: number) => {
    const documents = runTool(['kubectl', 'kustomize', project.path('deploy/kubernetes')]).output.split('---\n');
    const built = validResources(documents.filter((each) => !each.includes('\n  name: shop-members')).join('---\n'));
    const { containers, volumes } = built.StatefulSet.spec.template.spec;
    expect(volumes.map(({ configMap, secret }) => configMap?.name ?? secret.secretName)).toEqual([
      built.ConfigMap.metadata.name,
      built.Secret.metadata.name,
      'shop-members',
    ]);
    const mount = (name: string) =>
      `pods/${at}${containers[0].volumeMounts.find((each) => each.name === name).mountPath}`;
    project.write(mount('config'), onLoopback(built.ConfigMap.data['cluster.config.json']));
    for (const [name, data] of Object.entries(built.Secret.data))
      project.write(`${mount('certs')}/${name}`, Buffer.from(data, 'base64'), 0o440);
    const command = containers[0].command.map((word) =>
      onLoopback(word.replace('$POD.', `shop-${at}.`))
        .replaceAll(' :7101', ` 127.0.0.1:${ports[at]}`)
        .replaceAll(' /data', ` ${project.path(mount('data'))}`),
    );
    start(command, project.path(`pods/${at}/etc/dtp`), { PATH, POD: `shop-${at}` });
    return `http://127.0.0.1:${ports[at]}${containers[0].readinessProbe.httpGet.path}`;
  };
  [0, 1, 2].forEach(startPod);
  await untilServing(3);
  expect(await dtp('set', 'a', '1')).toMatchObject({ code: 0 });

  expect(await dtp('certs', 'node', 'shop-3', '--host', 'shop-3.shop.default.svc.cluster.local')).toMatchObject({
    code: 0,
  });
  const listed = 'deploy/kubernetes/kustomization.yaml';
  const entries = ['pem', 'key'].map((ending) => `\n      - certs/shop-3.${ending}`).join('');
  project.write(listed, project.read(listed).replace('certs/shop-2.key', `$&${entries}`));
  const probe = startPod(3);
  await untilServing(4);
  await eventually('the new pod is ready', () => sleep(500).then(async () => (await fetch(probe)).ok));
});
