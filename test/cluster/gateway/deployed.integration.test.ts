/** The gateway as `dtp init --for ... --gateway` deploys it: with TLS and required logins. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { Agent, get } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { freePorts } from '../../../bench/free-ports.ts';
import { increment, tableNamed } from '../../sim/gateway/requests.ts';
import { runTool, useProjects } from '../deploy/folders.ts';
import { validResources } from '../deploy/kubernetes-schema.ts';
import { administrator, cliProgram, useServices } from '../deploy/processes.ts';
import { eventually } from '../harness.ts';
import { awsClient, credentials, example, runClient, startGateway } from './processes.ts';

const newProject = useProjects();
const start = useServices();

it('systemd: the unit’s command serves the users of the cluster, and never uses the credentials of its environment', async () => {
  const project = newProject();
  await project.init(
    'systemd',
    '--gateway',
    '--out',
    'out',
    '--cluster',
    'shop',
    '--nodes',
    '1',
    '--port',
    `${(await freePorts(1))[0]}`,
  );
  for (const name of ['useradd', 'chown', 'systemctl']) project.write(`bin/${name}`, '#!/bin/sh\necho "$@"\n', 0o755);
  project.write('root/opt/dtp/node_modules/dtp-cluster/dist/client/cli/main.js', '');
  const env = { PATH: `${project.path('bin')}:${process.env['PATH']}`, DESTDIR: project.path('root') };
  const install = () => runTool(['sh', project.path('out/machines/127.0.0.1/install.sh')], { env });
  expect(install()).toEqual({ code: 0, output: expect.stringContaining('enable --now dtp-shop-gateway') });
  const unit = project.read('root/etc/systemd/system/dtp-shop-gateway.service');
  const cwd = project.path('root', /^WorkingDirectory=(.*)/m.exec(unit)![1]);
  expect(readdirSync(cwd)).toEqual(['authority.pem', 'gateway.key', 'gateway.pem']);

  const node = start(
    [process.execPath, cliProgram, 'node', '--id', 'n1', '--data-directory', project.path('data')],
    project.path('out'),
  );
  const { dtp, untilServing } = administrator(project, 'out');
  await untilServing(1);
  await dtp('role', 'set', 'shop', '--table', 'other', '--read-table', 'account');
  const root = (await dtp('user', 'add', 'root', '--role', 'admin')).stdout.trim();
  const ann = (await dtp('user', 'add', 'ann', '--role', 'shop')).stdout.trim();
  const own = { DTP_TOKEN: root, DTP_TLS_CERTIFICATE: project.path('out/certs/user.administrator.pem') };
  const gateway = await startGateway(cwd, /main\.js gateway (.*) \$/.exec(unit)![1].split(' '), own);
  onTestFinished(() => void gateway.child.kill('SIGKILL'));
  const agent = new Agent({ ca: project.read('out/certs/authority.pem'), maxCachedSessions: 0 });
  const page = async (path: string, headers = {}) => {
    const [response] = await once(get(gateway.url + path, { agent, headers }), 'response');
    return { serial: response.socket.getPeerCertificate().serialNumber, status: response.resume().statusCode };
  };
  expect(
    [await page('/readyz'), await page('/metrics'), await page('/metrics', { authorization: `Bearer ${ann}` })].map(
      ({ status }) => status,
    ),
  ).toEqual([200, 401, 200]);

  const variables = { AWS_SESSION_TOKEN: root, AWS_CA_BUNDLE: project.path('out/certs/authority.pem') };
  await runClient(['python3', '-c', example('python', gateway.url)], variables);
  const as = (sessionToken?: string) =>
    awsClient(gateway.url, { credentials: { ...credentials, sessionToken }, requestHandler: { httpsAgent: agent } });
  await as(root).createTable(tableNamed('other'));
  await as(ann).updateItem(increment('a', 'other'));
  expect((await as(ann).scan({ TableName: 'account' })).Count).toBe(1);
  await expect(as(ann).updateItem(increment('a'))).rejects.toMatchObject({ name: 'AccessDeniedException' });
  await expect(as(ann).deleteTable({ TableName: 'other' })).rejects.toMatchObject({ name: 'AccessDeniedException' });
  await dtp('user', 'remove', 'ann');
  for (const token of [undefined, 'of AWS', `dtp_shop_${'0'.repeat(64)}`, ann])
    await expect(as(token).scan({ TableName: 'account' })).rejects.toMatchObject({
      name: 'UnrecognizedClientException',
    });

  await dtp('certs', 'renew');
  await project.init('systemd', '--out', 'out', '--force');
  install();
  await node.stop();
  await eventually('the gateway has the new certificate', () =>
    sleep(500, gateway.stdout.includes('certificate reloaded')),
  );
  expect(await page('/readyz')).toEqual({
    status: 503,
    serial: new X509Certificate(project.read('out/certs/user.dtp-gateway.pem')).serialNumber,
  });
  expect((await page('/livez')).status).toBe(200);
  expect(gateway.stdout).not.toContain('dtp_shop');
});

it('compose and kubernetes give the gateway its own certificate, and Prometheus a job', async () => {
  const project = newProject();
  const hosts = { compose: 'gateway', kubernetes: 'shop-gateway.default.svc.cluster.local' };
  for (const [target, host] of Object.entries(hosts)) {
    await project.init(target, '--gateway', '--cluster', 'shop', '--out', target);
    expect(new X509Certificate(project.read(`${target}/certs/user.dtp-gateway.pem`)).checkHost(host)).toBe(host);
    project.write(`${target}/prometheus.token`, '');
    expect(runTool(['promtool', 'check', 'config', project.path(target, 'prometheus.yaml')])).toMatchObject({
      code: 0,
    });
    expect(parse(project.read(`${target}/prometheus.yaml`)).scrape_configs[1].job_name).toBe('gateway-dtp-shop');
  }
  const { Deployment, Service } = validResources(project.read('kubernetes/gateway.yaml'));
  expect(Deployment.spec.template.metadata.labels).toEqual(Service.spec.selector);
  expect(Service.spec.selector).not.toMatchObject(
    validResources(project.read('kubernetes/cluster.yaml')).Service.spec.selector,
  );
  const { volumes } = parse(project.read('compose/compose.yaml')).services.gateway;
  expect(volumes.map(({ target }) => target)).toEqual([
    '/etc/dtp/authority.pem',
    '/etc/dtp/gateway.pem',
    '/etc/dtp/gateway.key',
  ]);
  await project.init('compose', '--no-gateway', '--out', 'compose', '--force');
  expect(project.read('compose/compose.yaml')).not.toContain('gateway');
});

it('refuses plain HTTP beyond loopback', async () => {
  expect(await newProject().dtp('gateway', '--host', '0.0.0.0')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('--behind-proxy'),
  });
});

it('beyond loopback, serves a database without logins only with --login none', async () => {
  const project = newProject();
  const exposed = ['--host', '0.0.0.0', '--behind-proxy'];
  expect(await project.dtp('gateway', ...exposed, '--data', 'data')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('--login none'),
  });
  const errorOf = async (...words) => {
    const gateway = await startGateway(project.path(), [...exposed, ...words]);
    onTestFinished(() => void gateway.child.kill('SIGKILL'));
    const client = awsClient(gateway.url.replace('0.0.0.0', '127.0.0.1'), { maxAttempts: 1 });
    const answer = await client.listTables({}).catch((error) => error);
    gateway.child.kill('SIGKILL');
    return answer.message;
  };
  expect(await errorOf('--data', 'data', '--login', 'none')).toBeUndefined();
  // Nodes that are down cannot say whether they require logins.
  const down = `ws://127.0.0.1:${(await freePorts(1))[0]}`;
  expect(await errorOf('--nodes', down, '--timeout', '200')).toContain('This gateway requires a login');
});
