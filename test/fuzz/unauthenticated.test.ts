/**
 * Sends a real node everything that can precede a login, corrupted at each layer: TLS, certificates, HTTP, WebSocket
 * frames, and the handshake's bytes and fields. No connection is accepted, every connection ends, and the node keeps
 * running. A failure reports the fast-check seed.
 */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import * as fc from 'fast-check';
import { pack } from 'msgpackr';
import { expect, it } from 'vitest';
import { Tag } from '../../client/wire/messages/messages.ts';
import { preLoginLimits } from '../../node/runtime/port/login-limiter.ts';
import { eventually, untilWhole, useClusters } from '../cluster/harness.ts';
import { administer, certify, secure } from '../cluster/tls/secured.ts';
import { inputsFor } from '../effort.ts';
import { Authority, user, type Files } from '../unit/tls/authority.ts';

const makeCluster = useClusters();
const host = '127.0.0.1';

const upgrade = Buffer.from(
  'GET / HTTP/1.1\r\nHost: n1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
    `Sec-WebSocket-Key: ${'A'.repeat(22)}==\r\n\r\n`,
);

const otherRequests = [
  'GET /livez HTTP/1.1\r\nHost: n1',
  'GET /readyz HTTP/1.1\r\nHost: n1\r\nConnection: Upgrade\r\nUpgrade: h2c',
  'CONNECT n1:1 HTTP/1.1',
  'POST / HTTP/1.1\r\nHost: n1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n0',
  'HEAD / HTTP/1.0\r\nOrigin: null',
].map((text) => Buffer.from(`${text}\r\n\r\n`));

/** A binary WebSocket frame with a 64-bit length and an all-zero mask. */
function framed(payload: Buffer): Buffer {
  const head = Buffer.from([0x82, 0xff, ...new Uint8Array(12)]);
  head.writeUInt32BE(payload.length, 6);
  return Buffer.concat([head, payload]);
}

const edit = fc.record({
  at: fc.noBias(fc.nat()),
  drop: fc.constantFrom(0, 1, 1, 1, 4, 10_000),
  bytes: fc.uint8Array({ minLength: 1, maxLength: 2 }),
  times: fc.constantFrom(0, 1, 1, 1, 1, 300, 70_000),
});
const anything = fc.anything({ maxDepth: 2, withTypedArray: true, withMap: true });
/** Usually generates a valid value, so that the later checks are reached too. */
const mostly = (...right: unknown[]): fc.Arbitrary<unknown> =>
  fc.oneof({ arbitrary: fc.constantFrom(...right), weight: 12 }, anything);
const nonce = mostly(Buffer.alloc(16));
const login = fc.oneof(
  fc.record({ user: mostly('ann', 'administrator', '__proto__', ''), nonce }),
  fc.record({ tokenId: mostly('0'.repeat(16)), nonce }),
);
const names = fc.oneof(
  { arbitrary: fc.record({ level: mostly(2), clusterId: mostly('test'), login }), weight: 4 },
  fc.record({ level: mostly(2), login: anything }),
  fc.record({
    level: mostly(2),
    clusterId: mostly('test'),
    nodeId: mostly('n1', 'n2'),
    storeId: mostly('a'),
    view: anything,
    login,
  }),
);
const hello = fc.oneof(
  { arbitrary: fc.tuple(mostly(Tag.hello), mostly(2), names), weight: 6 },
  fc.tuple(...[Tag.hello, 1, 'test', null, null, 0, 0, 0, 0, null].map((right) => mostly(right))),
);
const next = fc.oneof(
  {
    arbitrary: fc.tuple(fc.constant(Tag.prove), mostly(Buffer.alloc(32), Buffer.alloc(32), Buffer.alloc(0))),
    weight: 4,
  },
  fc.tuple(fc.constantFrom(...Object.values(Tag)), mostly(1)),
  fc.tuple(fc.constant(Tag.refuse), mostly('removed'), anything, mostly(9)),
);
/** The messages with which a member makes a node stop or discard its data. */
const verdict = fc.tuple(
  fc.constant(Tag.refuse),
  fc.constantFrom('removed', 'stale-incarnation'),
  fc.string(),
  fc.integer({ min: 1 }),
);
const visits = fc.record({
  layer: fc.constantFrom('tls', 'certificate', 'http', 'pipeline', 'frames', 'bytes', 'fields', 'fields'),
  requests: fc.array(fc.constantFrom(...otherRequests), { minLength: 1, maxLength: 3 }),
  isTls: fc.boolean(),
  messages: fc.tuple(
    fc.oneof({ arbitrary: hello, weight: 10 }, verdict),
    fc.oneof({ arbitrary: next, weight: 10 }, verdict),
    next,
  ),
  edits: fc.array(edit, { minLength: 1, maxLength: 3 }),
  pauseAt: fc.nat(400),
});
type Visit = typeof visits extends fc.Arbitrary<infer T> ? T : never;

function damaged(whole: Buffer, { edits }: Visit): Buffer {
  return edits.reduce((bytes, { at, drop, bytes: put, times }) => {
    const place = at % (bytes.length + 1);
    return Buffer.concat([
      bytes.subarray(0, place),
      Buffer.alloc(put.length * times, put),
      bytes.subarray(place + drop),
    ]);
  }, whole);
}

const clientHello = await new Promise<Buffer>((resolve) =>
  connectTls({ socket: new Duplex({ read() {}, write: resolve }) }),
);

/** A TLS context with a corrupted certificate, provided that OpenSSL still accepts it. */
function forgery(forged: Files, { edits }: Visit): SecureContext {
  const ca = forged.authority;
  const { raw } = new X509Certificate(forged.certificate);
  for (const { at, bytes } of edits) raw.set(bytes, at % (raw.length - 1));
  try {
    return createSecureContext({ ca, key: forged.key, cert: String(new X509Certificate(raw)) });
  } catch {
    return createSecureContext({ ca, key: forged.key, cert: forged.certificate });
  }
}

/** Resolves to everything that the node sent, once the connection is closed. */
async function runVisit(visit: Visit, port: number, files: Files): Promise<string> {
  const { layer, isTls, messages, pauseAt } = visit;
  const at = (which: Visit['layer'], bytes: Buffer): Buffer => (layer === which ? damaged(bytes, visit) : bytes);
  const payloads = messages
    .map((message) => pack([message]))
    .map((bytes, index) => (index === pauseAt % 2 ? at('bytes', bytes) : bytes));
  const frames = at('frames', Buffer.concat(payloads.map(framed)));
  const requests = layer === 'pipeline' ? visit.requests : [];
  const sent =
    layer === 'tls' ? damaged(clientHello, visit) : Buffer.concat([...requests, at('http', upgrade), frames]);
  const socket: Socket =
    layer === 'certificate'
      ? connectTls({ host, port, secureContext: forgery(files, visit) })
      : isTls && layer !== 'tls'
        ? connectTls({ host, port, ca: files.authority })
        : connect(port, host);
  let received = '';
  socket
    .setNoDelay()
    .on('data', (bytes: Buffer) => (received += bytes.toString('latin1')))
    .on('error', () => {});
  const closed = once(socket, 'close').catch(() => {});
  socket.write(sent.subarray(0, pauseAt));
  // At a higher rate, the node would reject the connections without reading them.
  await sleep(1 + 1_000 / preLoginLimits.sharedPerSecond);
  socket.end(sent.subarray(pauseAt));
  await closed;
  return received;
}

it('no input from an unauthenticated peer opens a session or harms the node', { timeout: 1_500_000 }, async () => {
  const cluster = await makeCluster({ nodes: 1 });
  const node = cluster.node('n1');
  const ofNobody = await (await certify(cluster)).of(user('nobody'));
  const foreign = { ...(await (await Authority.make()).of(user('administrator'))), authority: ofNobody.authority };
  secure(cluster, 'required', { partitions: 4 });
  await cluster.start();
  await using db = await administer(cluster);
  await untilWhole(db);
  await db.access.addUser('ann', { password: 'correct horse' });
  const unseenReplies = new Set([
    '400 Bad Request',
    'tls-failed',
    'bad-message',
    'this node requires',
    'wrong user or secret',
  ]);
  await fc.assert(
    fc.property(visits, async (visit) => {
      const received = await runVisit(
        visit,
        Number(new URL(node.url).port),
        visit.pauseAt % 2 === 0 ? ofNobody : foreign,
      );
      for (const words of unseenReplies) if (received.includes(words)) unseenReplies.delete(words);
      // Every welcome message contains a view.
      expect(received).not.toContain('replicationFactor');
      expect(node.lines.splice(0).filter((line) => !/^\{"level":[34]0,/.test(line))).toEqual([]);
    }),
    { ...inputsFor('strangers'), endOnFailure: true },
  );
  expect([...unseenReplies]).toEqual([]);
  await eventually(
    'no unauthenticated connection is left',
    async () => (await db.status())[0]?.port?.strangers?.greeting === 0,
  );
  // The administrator's original session is still open.
  expect(await db.status()).toMatchObject([
    { clients: 1, access: { logins: 1 }, port: { strangers: { turnedAway: 0 } } },
  ]);
  await db.set('still', 'there');
});
