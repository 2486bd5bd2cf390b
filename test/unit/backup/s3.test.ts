import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { addressOf, parseS3Url, urlOf } from '../../../client/backup/s3/address.ts';
import { Bucket } from '../../../client/backup/s3/bucket.ts';
import { startProxy } from '../../cluster/s3/proxy.ts';
import { credentials } from '../../cluster/s3/seaweedfs.ts';

afterEach(() => vi.unstubAllEnvs());

it('no URL becomes a local directory', () => {
  expect(parseS3Url(' S3://b//x/y/\n')).toEqual({ bucket: 'b', prefix: 'x/y/' });
  expect(parseS3Url('s3://b')).toEqual({ bucket: 'b', prefix: '' });
  for (const path of ['s3', 'monday-03:30/x']) expect(parseS3Url(path)).toBeNull();
  for (const url of ['s3:/b/x', 's3:b', '"s3://b"', 'gs://b', 's3://id:secret@b', 's3://host:9000/b'])
    expect(() => parseS3Url(url)).toThrow('s3://bucket/prefix');
});

it('options come before the AWS variables, and those before Amazon S3', () => {
  const url = (bucket: string, options = {}): string => urlOf(addressOf(bucket, options), 'a b/+');
  for (const name of ['AWS_REGION', 'AWS_ENDPOINT_URL', 'AWS_ENDPOINT_URL_S3']) vi.stubEnv(name, '');
  vi.stubEnv('AWS_DEFAULT_REGION', 'eu-west-1');
  expect(url('b')).toBe('https://b.s3.eu-west-1.amazonaws.com/a%20b/%2B');
  expect(url('b.c', { region: 'cn-north-1' })).toBe('https://s3.cn-north-1.amazonaws.com.cn/b.c/a%20b/%2B');
  vi.stubEnv('AWS_ENDPOINT_URL', 'http://store.invalid/s3/');
  expect(url('b')).toBe('http://store.invalid/s3/b/a%20b/%2B');
  expect(url('b', { endpoint: 'https://{bucket}.store.invalid' })).toBe('https://b.store.invalid/a%20b/%2B');
  expect(() => url('b', { endpoint: 'store.invalid:9000' })).toThrow('must be a URL');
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
