/** Roles, server-side encryption and proxies, against mocks on loopback. */
import { execFile, execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Route } from '../../../client/backup/s3/route.ts';
import { listBackups, verifyBackups } from '../../../client/index.ts';
import { newPath, opened } from '../../unit/embedded/helpers.ts';
import { listening, startMockStore } from './mock-store.ts';

const target = 's3://bucket/shop';
const inRepository = (file) => fileURLToPath(new URL(`../../../${file}`, import.meta.url));

beforeEach(() => {
  for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) vi.stubEnv(name, '');
});
afterEach(() => vi.unstubAllEnvs());

const role = {
  AccessKeyId: 'ROLE',
  SecretAccessKey: 'secret',
  Token: 'token',
  SessionToken: 'token',
  Expiration: '2099-01-01T00:00:00Z',
};
const element = (name, content) => `<${name}>${content}</${name}>`;
const roles = {
  ECS: { answer: JSON.stringify(role), variables: (url) => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: url }) },
  EKS: {
    answer: ['AssumeRoleWithWebIdentityResponse', 'AssumeRoleWithWebIdentityResult', 'Credentials'].reduceRight(
      (content, name) => element(name, content),
      Object.entries(role)
        .map((entry) => element(...entry))
        .join(''),
    ),
    variables: (url, file) => ({
      AWS_ENDPOINT_URL_STS: url,
      AWS_ROLE_ARN: 'arn:aws:iam::000000000000:role/backup',
      AWS_WEB_IDENTITY_TOKEN_FILE: file,
    }),
  },
};

/** `serve` answers for the role. The metadata service is switched off unless `variables` name a mock of it. */
async function commandWithRole(serve, variables) {
  const store = await startMockStore();
  const directory = newPath();
  const file = newPath();
  await (await opened(directory)).set('key', 1);
  writeFileSync(file, 'token');
  store.refuses = ({ headers }) => !headers.authorization.includes('=ROLE/') && 'AccessDenied';
  const url = await listening(http.createServer(serve));
  const env = {
    HOME: newPath(),
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_ENDPOINT_URL: store.s3.endpoint,
    ...variables(url, file),
  };
  const backUp = (cwd = inRepository('.ci/libraries')) =>
    promisify(execFile)(
      process.execPath,
      [inRepository('dist/client/cli/main.js'), 'backup', target, '--data', directory],
      { cwd, env },
    );
  return { backUp, directory, hasBackup: () => store.objects.has('shop/manifest.json') };
}

it('a command uses the role of ECS, and names the package that it needs for that', async () => {
  const { answer, variables } = roles.ECS;
  const { backUp, directory, hasBackup } = await commandWithRole(
    (_request, response) => response.end(answer),
    variables,
  );
  await expect(backUp(directory)).rejects.toThrow('npm install @aws-sdk/credential-provider-node');
  await backUp();
  expect(hasBackup()).toBe(true);
});

it.each([
  ['through the proxy', 200, ['proxy']],
  ['directly if the proxy refuses', 403, ['proxy', 'sts']],
  ['directly without a proxy', undefined, ['sts']],
])('a command asks STS for the role of EKS %s', async (_name, status, route) => {
  const { answer, variables } = roles.EKS;
  const asked = [];
  const serve = (name, code) => (_request, response) => {
    asked.push(name);
    response.writeHead(code).end(code === 200 ? answer : '');
  };
  const proxy = status && (await listening(http.createServer(serve('proxy', status))));
  const { backUp, hasBackup } = await commandWithRole(serve('sts', 200), (url, file) => ({
    // Only STS has this name, so the store is exempt.
    ...variables(url.replace('127.0.0.1', 'localhost'), file),
    ...(proxy && { HTTP_PROXY: proxy, NO_PROXY: '127.0.0.1' }),
  }));
  await backUp();
  expect([hasBackup(), asked]).toEqual([true, route]);
});

it('a command asks for the role of an SSO profile in the region of that profile', async () => {
  const home = newPath();
  const startUrl = 'https://portal.invalid/start';
  mkdirSync(`${home}/.aws/sso/cache`, { recursive: true });
  const token = { accessToken: 'token', expiresAt: role.Expiration };
  writeFileSync(`${home}/.aws/sso/cache/${hash('sha1', startUrl)}.json`, JSON.stringify(token));
  const profile = `[default]\nsso_start_url = ${startUrl}\nsso_account_id = 1\nsso_role_name = backup\n`;
  const roleCredentials = { accessKeyId: 'ROLE', secretAccessKey: 'secret', sessionToken: 'token', expiration: 4e12 };
  const { backUp, hasBackup } = await commandWithRole(
    (_request, response) => response.end(JSON.stringify({ roleCredentials })),
    (url) => ({ HOME: home, AWS_ENDPOINT_URL_SSO: url }),
  );
  // A mock cannot see the region, so an invalid one must show which is used.
  writeFileSync(`${home}/.aws/config`, `${profile}sso_region = not/valid\n`);
  await expect(backUp()).rejects.toThrow('not/valid');
  writeFileSync(`${home}/.aws/config`, `${profile}sso_region = eu-west-1\n`);
  await backUp();
  expect(hasBackup()).toBe(true);
});

it('a command outlasts a metadata service that is silent at first', async () => {
  let silences = 2;
  const serve = ({ url, headers }, response) => {
    if (silences-- > 0) return;
    if (url.endsWith('/api/token')) return response.end('token');
    if (headers['x-aws-ec2-metadata-token'] === undefined) return response.writeHead(401).end();
    response.end(url.endsWith('/') ? 'backup' : roles.ECS.answer);
  };
  const { backUp, hasBackup } = await commandWithRole(serve, (url) => ({
    AWS_EC2_METADATA_DISABLED: 'false',
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
  }));
  await backUp();
  expect(hasBackup()).toBe(true);
});

it.each([
  ['example.com', true],
  ['other.org, Example.COM:443', true],
  ['.example.com', true],
  ['ample.com', false],
  ['example.com:9000', false],
])('NO_PROXY=%s exempts s3.example.com: %s', (value, isExempt) => {
  vi.stubEnv('HTTPS_PROXY', 'http://127.0.0.1:3128');
  vi.stubEnv('NO_PROXY', value);
  // This only plans the routes.
  expect(Route.allTo('https://s3.example.com/bucket', {})).toHaveLength(isExempt ? 1 : 2);
});

it('works with a store that denies access to absent keys, and still reports a real denial', async () => {
  const store = await startMockStore();
  const backup = { target, s3: store.s3, onError() {} };
  let denied = /^$/;
  store.refuses = ({ method, key }) =>
    method === 'GET' && key !== '' && (!store.objects.has(key) || denied.test(key)) && 'AccessDenied';
  for (const starts of [1, 2]) {
    const db = await opened(':memory:', { backup });
    await db.add('starts', 1);
    expect(await db.get('starts')).toBe(starts);
    await db.close();
  }
  denied = /manifest/;
  await expect(listBackups(target, { s3: store.s3 })).rejects.toMatchObject({ details: { reason: 'denied' } });
});

it('every upload asks for server-side encryption, and an archived object is named as such', async () => {
  const store = await startMockStore();
  const db = await opened(':memory:');
  await db.set('key', 1);
  const header = 'x-amz-server-side-encryption';
  store.refuses = ({ method, headers }) =>
    (method === 'PUT') !== (headers[header] === 'aws:kms' && headers[`${header}-aws-kms-key-id`] === 'alias/a') &&
    'AccessDenied';
  await expect(db.backup(target, { s3: store.s3 })).rejects.toThrow('DTP_S3_SERVER_SIDE_ENCRYPTION');
  await expect(db.backup(target, { s3: { ...store.s3, serverSideEncryption: 'yes' } })).rejects.toThrow(
    'one of AES256',
  );
  await db.backup(target, { s3: { ...store.s3, kmsKeyId: 'alias/a' }, keep: 2 });
  vi.stubEnv('DTP_S3_KMS_KEY_ID', 'alias/a\n');
  await db.backup(target, { s3: store.s3, keep: 2 });
  store.refuses = ({ key }) => key.endsWith('.blocks') && 'InvalidObjectState';
  await expect(verifyBackups(target, { s3: store.s3 })).rejects.toThrow('The object is archived');
});

it('uses the proxy of the environment, unless it is exempt or cannot reach the store', async () => {
  const store = await startMockStore();
  const behindProxy = await startMockStore();
  const db = await opened(':memory:');
  await db.set('key', 1);
  vi.stubEnv('HTTP_PROXY', behindProxy.s3.endpoint);
  await db.backup(target, { s3: store.s3 });
  expect(store.requests).toEqual([]);
  expect(await listBackups(target, { s3: { ...store.s3, proxy: false } })).toEqual([]);
  vi.stubEnv('NO_PROXY', 'localhost, 127.0.0.1');
  expect(await listBackups(target, { s3: store.s3 })).toEqual([]);
  expect(await listBackups(target, { s3: { ...store.s3, proxy: behindProxy.s3.endpoint } })).toHaveLength(1);
  vi.stubEnv('NO_PROXY', '');
  vi.stubEnv('HTTP_PROXY', await listening(http.createServer((_request, response) => response.writeHead(502).end())));
  expect(await listBackups(target, { s3: store.s3 })).toEqual([]);
});

it('tunnels TLS, checks the name of the store, and gives up on a silent proxy', async () => {
  const store = await startMockStore();
  const bundle = newPath();
  const logins = new Set();
  const request = 'req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=store -addext subjectAltName=IP:127.0.0.1';
  const pem = execFileSync('openssl', request.split(' '), { stdio: 'pipe' });
  writeFileSync(bundle, pem);
  vi.stubEnv('AWS_CA_BUNDLE', bundle);
  const endpoint = await listening(https.createServer({ key: pem, cert: pem }, store.handle), 'https');
  const tunnel = http.createServer().on('connect', ({ headers }, socket) => {
    logins.add(headers['proxy-authorization']);
    socket.on('error', () => {}).write('HTTP/1.1 200 OK\r\n\r\n');
    socket.pipe(net.connect(+new URL(endpoint).port, '127.0.0.1').on('error', () => {})).pipe(socket);
  });
  const proxy = (await listening(tunnel)).replace('//', '//ann:p%40ss@');
  vi.stubEnv('HTTPS_PROXY', proxy.replace('http://', ''));
  expect(await listBackups(target, { s3: { ...store.s3, endpoint } })).toEqual([]);
  expect([...logins]).toEqual([`Basic ${btoa('ann:p@ss')}`]);
  const misnamed = { ...store.s3, proxy, endpoint: endpoint.replace('127.0.0.1', '127.0.0.2') };
  await expect(listBackups(target, { s3: misnamed })).rejects.toThrow(/through the proxy http:..127.*certificate/);
  const silent = { ...store.s3, endpoint, proxy: await listening(net.createServer()) };
  await expect(listBackups(target, { s3: silent, timeoutMs: 100 })).rejects.toThrow(
    /through the proxy .*(stalled|timed out)/,
  );
});
