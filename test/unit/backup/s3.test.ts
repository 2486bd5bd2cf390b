import * as fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { addressOf, parseS3Url, urlOf } from '../../../client/backup/s3/address.ts';
import { Bucket } from '../../../client/backup/s3/bucket.ts';
import { isSibling, lockWriter } from '../../../client/backup/s3/local-writers.ts';
import { Pace } from '../../../client/backup/s3/pace.ts';
import { Route } from '../../../client/backup/s3/route.ts';
import { lockDirectory } from '../../../node/runtime/directory-lock.ts';
import { failure, startProxy, type Reply } from '../../cluster/s3/proxy.ts';
import { credentials } from '../../cluster/s3/seaweedfs.ts';

afterEach(() => vi.unstubAllEnvs());

it('no URL becomes a local directory', () => {
  expect(parseS3Url(' S3://b//x/y/\n')).toEqual({ bucket: 'b', prefix: 'x/y/' });
  expect(parseS3Url('s3://b')).toEqual({ bucket: 'b', prefix: '' });
  for (const name of ['s3', 'monday-03:30/x']) expect(parseS3Url(name)).toBeNull();
  for (const url of [
    's3:/b/x',
    's3:b',
    '"s3://b"',
    'gs://b',
    's3://id:secret@b',
    's3://host:9000/b',
    's3://b/x?secret-key=y',
  ])
    expect(() => parseS3Url(url)).toThrow('s3://bucket/prefix');
});

it('options come before the AWS variables, and those before Amazon S3', () => {
  const url = (bucket: string, options = {}): string => urlOf(addressOf(bucket, options), 'a b/+');
  for (const name of ['AWS_REGION', 'AWS_ENDPOINT_URL', 'AWS_ENDPOINT_URL_S3', 'AWS_CA_BUNDLE']) vi.stubEnv(name, '');
  vi.stubEnv('AWS_DEFAULT_REGION', 'eu-west-1');
  expect(url('b')).toBe('https://b.s3.eu-west-1.amazonaws.com/a%20b/%2B');
  expect(url('b.c', { region: 'cn-north-1' })).toBe('https://s3.cn-north-1.amazonaws.com.cn/b.c/a%20b/%2B');
  vi.stubEnv('AWS_ENDPOINT_URL', 'http://store.invalid/s3/');
  expect(url('b')).toBe('http://store.invalid/s3/b/a%20b/%2B');
  expect(url('b', { endpoint: 'https://{bucket}.store.invalid' })).toBe('https://b.store.invalid/a%20b/%2B');
  expect(() => url('b', { endpoint: 'store.invalid:9000' })).toThrow('must be a URL');
  vi.stubEnv('AWS_CA_BUNDLE', 'absent.pem');
  expect(() => url('b', { endpoint: 'https://store.invalid' })).toThrow('AWS_CA_BUNDLE');
});

it('the keys of a full page stay text, with any number of XML references', async () => {
  const proxy = await startProxy('http://unused.invalid');
  onTestFinished(() => proxy.close());
  const keys = ['007', 'true', ' x ', ...Array<string>(997).fill('&amp;lt;&#39;&#x27;&quot;')];
  const contents = keys.map((key) => `<Contents><Key>${key}</Key><ETag>&quot;1&#34;</ETag></Contents>`);
  proxy.handle = () => ({ status: 200, body: `<ListBucketResult>${contents.join('\n')}</ListBucketResult>` });
  const bucket = new Bucket(addressOf('b', proxy), { credentials }, 3_000);
  const names = (await bucket.list('', new AbortController().signal)).map(({ name }) => name);
  expect(names).toEqual(['007', 'true', ' x ', ...Array<string>(997).fill(`&lt;''"`)]);
});

it('outlasts the 404 of a reverse proxy, and does not repeat a session token', async () => {
  const proxy = await startProxy('http://unused.invalid');
  onTestFinished(() => proxy.close());
  const replies: Reply[] = [200, 404, 404, 404, 200].map((status) => ({ status, body: 'text' }));
  proxy.handle = () => replies.shift() ?? failure(400, 'InvalidToken');
  const options = { credentials: { ...credentials, sessionToken: 'injected' } };
  const bucket = new Bucket(addressOf('b', proxy), options, 60_000);
  const get = () => bucket.send('GET', 'key', { signal: new AbortController().signal });
  expect([await get(), await get()]).toMatchObject([{ status: 200 }, { status: 200 }]);
  await expect(get()).rejects.toThrow('InvalidToken (<session token>)');
});

it('repeats a silent request after two seconds, and later if the store has been slow or the body is large', () => {
  const pace = new Pace();
  expect([pace.silenceMsMax(0, 0), pace.silenceMsMax(0, 2), pace.silenceMsMax(2e6, 0)]).toEqual([2_000, 8_000, 6_000]);
  pace.answered('GET a', 0, 3_000);
  expect(pace.silenceMsMax(0, 0)).toBe(6_000);
  for (let count = 0; count < 5; count++) pace.answered('GET a', 0, 50);
  expect(pace.silenceMsMax(0, 0)).toBe(2_000);
});

it('the first attempt of a request has the short limit, and only silence raises it', async () => {
  const outcomes = [new Error('the connection has stalled'), 503, 200];
  const exchange = vi.spyOn(Route.prototype, 'exchange').mockImplementation(async () => {
    const outcome = outcomes.pop() ?? 200;
    if (outcome instanceof Error) throw outcome;
    return { status: outcome, headers: {}, body: Buffer.alloc(0) };
  });
  onTestFinished(() => exchange.mockRestore());
  const bucket = new Bucket(
    addressOf('b', { endpoint: 'http://store.invalid' }),
    { credentials, proxy: false },
    60_000,
  );
  for (const key of ['a', 'b']) await bucket.send('GET', key, { signal: new AbortController().signal });
  expect(exchange.mock.calls.map(([, { timeout }]) => timeout)).toEqual([2_000, 2_000, 2_000, 4_000]);
});

it('takes the late answer to a silent attempt, and then closes the repeated one', async () => {
  const proxy = await startProxy('http://unused.invalid');
  onTestFinished(() => proxy.close());
  const replies: ((reply: Reply) => void)[] = [];
  proxy.handle = () =>
    new Promise((reply) => {
      if (replies.push(reply) === 2) replies[0]({ status: 200, body: 'late' });
    });
  const exchange = vi.spyOn(Route.prototype, 'exchange');
  onTestFinished(() => exchange.mockRestore());
  const bucket = new Bucket(addressOf('b', proxy), { credentials }, 60_000);
  bucket.pace.silenceMsMax = (_bytes, stalls) => (stalls === 0 ? 200 : 60_000);
  const { body } = await bucket.send('GET', 'key', { signal: new AbortController().signal });
  expect(body.toString()).toBe('late');
  await expect(exchange.mock.results[1].value).rejects.toThrow('aborted');
});

it('a writer counts as dead only if it has left its own directory unlocked', async () => {
  const [dataDirectory, copy] = [1, 2].map(() => fs.mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-')));
  onTestFinished(() => [dataDirectory, copy].forEach((each) => fs.rmSync(each, { recursive: true })));
  const options = { dataDirectory, lockDirectory: vi.fn(lockDirectory) };
  await lockWriter('new', 'a', options);
  fs.cpSync(dataDirectory, copy, { recursive: true });
  for (const id of ['a', 'unknown']) expect(await lockWriter('dead', id, options)).toBeNull();
  expect(await lockWriter('dead', 'a', { ...options, dataDirectory: copy })).toBeNull();
  expect([await isSibling('a', options), await isSibling('unknown', options)]).toEqual([true, false]);
  expect(await isSibling('a', { ...options, dataDirectory: copy })).toBe(false);
  await (await options.lockDirectory.mock.results[0].value).release();
  for (const isEntryGone of [false, true]) await (await lockWriter('dead', 'a', options))(isEntryGone);
  expect(fs.readdirSync(dataDirectory)).toEqual([]);
});

it.each([
  [2, 'answered'],
  [3, 'output'],
])('a request with three attempts that fails %i times is %s', async (failures, outcome) => {
  const proxy = await startProxy('http://unused.invalid');
  onTestFinished(() => proxy.close());
  proxy.handle = () => (proxy.requests.length > failures ? { status: 200, body: '' } : failure(503, 'SlowDown'));
  const options = { endpoint: proxy.endpoint, credentials, proxy: false as const };
  const sending = new Bucket(addressOf('b', options), options, 60_000).send('PUT', 'key', {
    signal: new AbortController().signal,
    attemptsMax: 3,
  });
  const ending = await sending.then(
    () => 'answered',
    (error) => error.ending,
  );
  expect([ending, proxy.requests.length]).toEqual([outcome, 3]);
});
