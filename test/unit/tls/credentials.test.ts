/** Certificate and key files: each error is one line that names the file and the cause. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { inspect } from 'node:util';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { describePorts } from '../../../client/diagnosis/port-text.ts';
import { ClusterFile } from '../../../client/config/cluster-file.ts';
import { completeTls, dialingBy } from '../../../client/config/tls-options.ts';
import { connect, type TlsOptions } from '../../../client/index.ts';
import { clock } from '../../../client/wire/real-clock.ts';
import { dayMs, subjectOf } from '../../../client/wire/tls/certificate.ts';
import { Credentials, usages } from '../../../client/wire/tls/credentials.ts';
import { configOf } from '../../../node/config.ts';
import { CertificateReloader } from '../../../node/runtime/port/certificate-reloader.ts';
import { Authority, days, node, user, type Files } from './authority.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-Schlüssel und so-'));
afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => void vi.unstubAllEnvs().restoreAllMocks());

const ours = await Authority.make();
const good = await ours.of(node('n1'));
const other = await ours.of(node('n2'));
const foreign = await Promise.all(Array.from({ length: 19 }, async () => (await Authority.make()).own.certificate));
const fileOf = (name: string): string => path.join(directory, name);
const paths = { authority: fileOf('authority.pem'), certificate: fileOf('n1.pem'), key: fileOf('n1.key') };

type Content = Partial<Record<keyof Files, string | Buffer>>;

function write(content: Content): void {
  for (const [name, text] of Object.entries({ ...good, ...content })) writeFileSync(paths[name as keyof Files], text);
}

function load(content: Content): Credentials {
  write(content);
  return new Credentials(paths, node('n1'));
}

const each = (change: (text: string) => string | Buffer): Content => ({
  authority: change(good.authority),
  certificate: change(good.certificate),
  key: change(good.key),
});

const locked = createPrivateKey(good.key).export({
  type: 'pkcs8',
  format: 'pem',
  cipher: 'aes-128-cbc',
  passphrase: 'word',
});

/** Corrupts the length of the URI so that it extends beyond the extension. */
function withDamagedName({ certificate }: Files): Content {
  const { raw } = new X509Certificate(certificate);
  raw[raw.indexOf('dtp://') - 1] = 0x7f;
  return { certificate: String(new X509Certificate(raw)) };
}

it.each<[string, Content, keyof Files, RegExp]>([
  [
    'expired',
    await ours.of(node('n1'), days(-3, -1)),
    'certificate',
    /expired at .* UTC, and the clock .* says .*dtp certs renew/,
  ],
  [
    'issued by a clock that is a day ahead',
    await ours.of(node('n1'), days(1, 9)),
    'certificate',
    /not valid before .* the clock/,
  ],
  ['of another node', other, 'certificate', /belongs to node n2 of cluster test, but this is node n1/],
  ['of a user of that name', await ours.of(user('n1')), 'certificate', /belongs to user n1/],
  ['of another cluster', await ours.of(node('n1', 'shop')), 'certificate', /belongs to node n1 of cluster shop/],
  ['without a name', await ours.naming([]), 'certificate', /has 0 alternative names/],
  ['with a damaged name', withDamagedName(good), 'certificate', /has 0 alternative names/],
  [
    'with two names',
    await ours.naming(['dtp://test/node/n1', 'dtp://test/node/n2']),
    'certificate',
    /has 2 alternative names/,
  ],
  [
    'with a name inside another',
    await ours.naming(['x://y, URI:dtp://test/node/n1']),
    'certificate',
    /has 0 alternative names/,
  ],
  ['with a bare space', await ours.naming(['dtp://test/user/a b']), 'certificate', /percent-encoded/],
  ['with a line end in its name', await ours.naming(['dtp://test/user/a%0Ab']), 'certificate', /expected dtp:/],
  [
    'for servers only',
    await ours.naming(['dtp://test/node/n1'], [usages.serverAuth]),
    'certificate',
    /lacks clientAuth/,
  ],
  [
    'of none of 19 authorities',
    { authority: foreign.join('') },
    'authority',
    /lacks "CN=dtp authority \w+ of test", which issued/,
  ],
  [
    'of an expired authority',
    await (await Authority.make(days(-9, -1))).of(node('n1')),
    'authority',
    /CA certificate .* expired/,
  ],
  ['in place of the authority', { authority: good.certificate }, 'authority', /but no CA certificate/],
  [
    'with a damaged authority',
    { authority: good.authority + good.authority.slice(0, 200) },
    'authority',
    /number 2 is damaged/,
  ],
  ['with the key of another', { key: other.key }, 'key', /is not the key of tls.certificate/],
  ['swapped with its key', { certificate: good.key, key: good.certificate }, 'certificate', /swapped/],
  ['with a locked key', { key: locked }, 'key', /passphrase/],
  ['with half a key', { key: good.key.slice(0, 100) }, 'key', /truncated/],
  ['with an empty key', { key: '' }, 'key', /is empty/],
])('a node’s certificate %s', (_what, content, file, why) => {
  for (const words of [`tls.${file} ${paths[file]}: `, why, /^[^\n]*$/]) expect(() => load(content)).toThrow(words);
});

it('a file that is missing, or a folder', () => {
  expect(() => new Credentials({ authority: fileOf('none') })).toThrow(/none: there is no such file/);
  expect(() => new Credentials({ authority: directory })).toThrow(/not a regular file/);
});

it.each<[string, Content]>([
  ['Windows line ends', each((text) => text.replaceAll('\n', '\r\n'))],
  ['UTF-16', each((text) => Buffer.from(`\ufeff${text}`, 'utf16le'))],
  ['a byte order mark, remarks and indentation', each((text) => `\ufeffmade today\n${text.replaceAll('\n', '\n  ')}`)],
  ['line ends that are spelled out', each((text) => text.replaceAll('\n', '\\n'))],
  [
    'the last of 20 authorities, without line ends between',
    { authority: [...foreign, good.authority].map((pem) => pem.trim()).join('') },
  ],
  ['a key of SEC 1', { key: createPrivateKey(good.key).export({ type: 'sec1', format: 'pem' }) }],
])('is accepted: %s', (_what, content) =>
  expect(load(content).endsAtMs).toBe(Date.parse(new X509Certificate(good.certificate).validTo)),
);

it.each(['Jörg Müller', "o'brien, jr", 'a/b%20c', '李'])('the name %s round-trips unchanged', async (name) => {
  expect(subjectOf(new X509Certificate((await ours.of(user(name))).certificate))).toEqual(user(name));
});

describe('a running node', () => {
  const watch = (credentials: Credentials): [CertificateReloader, string[]] => {
    const lines: string[] = [];
    const note = (_details: object, event: string): void => void lines.push(event);
    return [new CertificateReloader(credentials, { debug: note, info: note, warn: note, error: note }), lines];
  };

  it('keeps its certificate while the new files are invalid, and logs that once', async () => {
    const [certificates, lines] = watch(load({}));
    const renewed = await ours.of(node('n1'), days(0, 500.5));
    for (const content of [{}, { key: renewed.key }, { key: renewed.key }]) {
      write(content);
      await certificates.poll();
    }
    const port = { isExposed: true, strangers: null, tls: certificates.status };
    const nodes = [port, { ...port, tls: null }].map((told, index) => ({
      id: `n${index + 1}`,
      url: '',
      reachable: true,
      port: told,
    }));
    expect(describePorts(nodes).join('\n')).toMatch(
      /^n1: the former .* is not the key .*\nn2: other machines .* no TLS/,
    );
    expect(certificates.status.daysLeft).toBe(364);
    write(renewed);
    await certificates.poll();
    expect(certificates.status).toMatchObject({ daysLeft: 500, fault: null, warning: null });
    expect(lines).toEqual(['the former certificates stay in use', 'certificates renewed']);
  });

  it('warns when a renewal changes the root CA', async () => {
    const [certificates, lines] = watch(load({}));
    write(await (await Authority.make()).of(node('n1')));
    await certificates.poll();
    expect(lines).toEqual(['certificates renewed', expect.stringMatching(/new root CA/)]);
  });

  it('warns once a day in the 30 days before its certificate expires', async () => {
    const [certificates, lines] = watch(load({}));
    const told = [];
    for (const left of [30.1, 29.9, 29.1, 28.9, -0.1]) {
      await certificates.poll(certificates.status.endsAtMs - left * dayMs);
      told.push(lines.pop());
    }
    const soon = 'a certificate ends soon';
    expect(told).toEqual([undefined, soon, undefined, soon, 'a certificate has expired: new connections fail']);
  });

  it('also warns before its authority expires', async () => {
    const [certificates] = watch(load(await (await Authority.make(days(-1, 5))).of(node('n1'))));
    expect(certificates.status.warning).toMatch(/CA certificate .* expires within 5 days.*authority --new/);
  });
});

describe('a client', () => {
  it('prefers options to variables, and variables to the configuration', () => {
    expect(completeTls(undefined)).toBeUndefined();
    vi.stubEnv('DTP_TLS_CERTIFICATE', paths.certificate).stubEnv('DTP_TLS_KEY', 'its');
    expect(completeTls(undefined)).toEqual({ ...paths, key: 'its' });
    expect(completeTls({ certificate: 'given' }, { authority: 'written' })).toEqual({
      certificate: 'given',
      authority: 'written',
    });
    vi.stubEnv('DTP_TLS_AUTHORITY', 'set');
    expect(completeTls({ allowPlain: false }, { authority: 'a', allowPlain: true })).toMatchObject({
      authority: 'set',
      allowPlain: false,
    });
  });

  it('reloads its files, and warns before they expire', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    write(await ours.of(user('ann'), days(0, 3)));
    const dialing = dialingBy({ ...paths, key: undefined });
    const before = dialing.context();
    write(await ours.of(user('ann')));
    vi.spyOn(clock, 'monotonicMs').mockReturnValue(performance.now() + 1_000);
    expect(dialing.context()).not.toBe(before);
    expect(warn.mock.calls).toEqual([
      [expect.stringMatching(/user ann .* expires within 3 days/), 'DtpWarning', 'DTP_CERTIFICATE'],
    ]);
  });

  const bare = other.key.split('\n').slice(1, -2).join('');
  it.each<[unknown, RegExp]>([
    [other.key, /an object expected/],
    [{ cert: other.key }, /no option cert/],
    [{ key: [other.key] }, /tls.key: the path/],
    [{ key: other.key }, /tls.certificate: it is missing/],
    [{}, /tls.authority: it is missing/],
    [{ ...good, key: other.key }, /is not the key/],
    [{ ...good, key: bare }, /is not the key/],
  ])('shows no key in an error (%#)', async (tls, why) => {
    const shown = inspect(
      await connect({ nodes: ['wss://127.0.0.1:1'], tls: tls as TlsOptions }).catch((error: unknown) => error),
    );
    expect(shown).toMatch(why);
    expect(shown).not.toContain(bare.slice(0, 20));
  });
});

describe('the configuration', () => {
  const fileWith = (schemes: readonly string[], content: object): ClusterFile => {
    const nodes = schemes.map((scheme, index) => ({ id: `n${index}`, url: `${scheme}://host:${index + 1}` }));
    writeFileSync(fileOf('config.json'), JSON.stringify({ cluster: 'test', nodes, ...content }));
    return new ClusterFile(fileOf('config.json'));
  };
  const tls = { certificate: '{id}.pem', key: '{id}.key', authority: 'authority.pem' };

  it.each([
    ['none', 'ws', false],
    ['none', 'wss', true],
    ['optional', 'wss', false],
    ['required', 'ws', true],
  ])('with login %s and %s:// requires TLS: %s', (login, scheme, isRequired) => {
    const file = fileWith([scheme], { tls, login });
    expect(configOf(file)).toMatchObject({ tls: { isRequired }, view: { members: [{ url: 'ws://host:1' }] } });
    expect(file.tlsOf('n1')).toEqual({ ...paths, minVersion: 'TLSv1.3', allowPlain: !isRequired });
  });

  it.each<[string[], object, string]>([
    [['ws', 'wss'], {}, 'nodes[1].url: wss:// needs "tls"'],
    [['wss', 'ws'], { tls }, 'nodes[1].url: must begin as'],
    [['ws', 'ws'], { login: 'required' }, 'login: "required" needs "tls"'],
    [['ws'], { tls: { ...tls, key: 1 } }, 'tls.key: must be'],
  ])('refuses %j with %j', (schemes, content, why) => expect(() => configOf(fileWith(schemes, content))).toThrow(why));
});
