/** Odd requests to every server of the product. An uncaught exception fails the run, and each server must answer afterwards. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import path from 'node:path';
import { connect as connectTls } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { LocalServer } from '../../client/dashboard/local-server.ts';
import { Handler } from '../../client/gateway/handler/handler.ts';
import { GatewayServer } from '../../client/gateway/server/server.ts';
import { tccService } from '../../client/joins/participants/http/service.ts';
import { Credentials } from '../../client/wire/tls/credentials.ts';
import { realEnvironment } from '../../client/wire/real-environment.ts';
import { nodeDirectoryOf } from '../../node/embedded/layout.ts';
import { socketName } from '../../node/embedded/socket-address.ts';
import { answer } from '../../node/http/probes.ts';
import { NodeDashboard } from '../../node/runtime/port/dashboard.ts';
import type { Guard } from '../../node/runtime/port/guarded-port.ts';
import { parseListenAddress } from '../../node/runtime/port/listen-address.ts';
import { listen } from '../../node/runtime/port/listener.ts';
import { preLoginLimits } from '../../node/runtime/port/login-limiter.ts';
import type { Listener, Log, PortOptions } from '../../node/runtime/runtime.ts';
import { Random } from '../../node/testing/world/random.ts';
import { newPath, opened } from '../unit/embedded/helpers.ts';
import { freePort } from '../unit/runtime/bench.ts';
import { Authority, node } from '../unit/tls/authority.ts';

const host = '127.0.0.1';
const requests = Number(process.env['DTP_CLUSTER_ODD_REQUESTS'] ?? 120);
const n1 = await (await Authority.make()).of(node('n1'));

const methods = ['GET', 'GET', 'GET', 'POST', 'POST', 'HEAD', 'OPTIONS', 'CONNECT', 'PRI', 'get'];
const targets = ['/', '/', '/livez', '/readyz?%', '/metrics', '/dashboard/live', '/dashboard/%ff', '/try', '*', '//['];
const versions = ['HTTP/1.1', 'HTTP/1.1', 'HTTP/1.1', 'HTTP/1.1', 'HTTP/1.0', 'HTTP/2.0'];
const upgrade = 'Connection: Upgrade\r\nUpgrade: ';
const webSocket = `${upgrade}websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==`;
/** A request has at most one of each row. */
const headers = [
  [webSocket, webSocket, `${upgrade}websocket`, `${upgrade}h2c`, upgrade, 'Upgrade: websocket'],
  ['Content-Length: 0', 'Content-Length: 2', 'Content-Length: 99999999999', 'Transfer-Encoding: chunked'],
  ['Expect: 100-continue', 'Expect: more', 'Content-Encoding: gzip', 'Origin: null', 'Sec-WebSocket-Protocol: ,'],
  ['Authorization: Bearer', 'Authorization: Bearer \xff', 'X-Dtp-Dashboard: 1', `Cookie: ${'a'.repeat(17_000)}`],
  ['X-Amz-Target: DynamoDB_20120810.ListTables', 'X-Amz-Target: __proto__', 'X-Amz-Target: .constructor'],
];
const bodies = ['', '', '{}', 'null', '2\r\n{}\r\n0\r\n\r\n', 'z\r\n', '\x82\x81\0\0\0\0\xc1', '\x82\xff\xff\xff\xff'];

function oddRequest(random: Random): Buffer {
  const head = [
    `${random.pick(methods)} ${random.pick(targets)} ${random.pick(versions)}`,
    `Host: ${random.chance(0.9) ? host : '['}`,
    ...headers.filter(() => random.chance(0.5)).map((row) => random.pick(row)),
  ];
  const text = `${head.join('\r\n')}\r\n\r\n${random.pick(bodies)}`;
  const bytes = Buffer.from(text.repeat(random.chance(0.1) ? 3 : 1), 'latin1');
  if (random.chance(0.1)) bytes[random.below(bytes.length)] = random.below(256);
  return random.chance(0.1) ? bytes.subarray(0, random.below(bytes.length)) : bytes;
}

interface Dialled {
  readonly stream: Socket;
  readonly reset: () => void;
}

async function dialPort(port: number, isTls = false): Promise<Dialled> {
  const socket = connect(port, host).on('error', () => {});
  const stream = isTls ? connectTls({ socket, rejectUnauthorized: false }).on('error', () => {}) : socket;
  await once(stream, isTls ? 'secureConnect' : 'connect');
  return { stream, reset: () => void socket.resetAndDestroy() };
}

async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise(setImmediate);
}

/** Each is sent in two parts. Its connection ends in order or by a reset, before or after the server has had its turns. */
async function sendOddRequests(
  dial: (random: Random, seed: number) => Promise<Dialled>,
  make = oddRequest,
): Promise<void> {
  for (let seed = 0; seed < requests; seed++) {
    const random = new Random(`odd request ${seed}`);
    const bytes = make(random);
    const { stream, reset } = await dial(random, seed);
    const cut = random.below(bytes.length + 1);
    stream.resume().write(bytes.subarray(0, cut));
    await turns(1);
    stream.write(bytes.subarray(cut));
    await turns(random.pick([0, 3, 3]));
    if (random.chance(0.5)) reset();
    else stream.end();
    await turns(3);
    stream.destroy();
  }
}

const statusOf = async (port: number, target: string): Promise<number> =>
  (await fetch(`http://${host}:${port}${target}`, { headers: { connection: 'close' } })).status;

function logInto(errors: unknown[]): Log {
  return { debug() {}, info() {}, warn() {}, error: (details) => void errors.push(details) };
}

async function nodePort(guard: Guard | undefined, errors: unknown[], respond: PortOptions['answer']): Promise<number> {
  const port = await freePort();
  const url = `ws://${host}:${port}`;
  const log = logInto(errors);
  const options = { connectionsMax: 1_000, answer: respond, denial: () => ({ status: 401, text: 'log in' }) };
  const dashboard = new NodeDashboard({ url, listenAt: parseListenAddress(url), cluster: 'c', login: 'none', log });
  const listener = await new Promise<Listener>((resolve) => {
    const made = listen(
      url,
      log,
      (connection) => connection.admit?.(),
      () => resolve(made),
      options,
      guard,
      dashboard,
    );
  });
  onTestFinished(() => listener.close());
  return port;
}

it.each([
  ['without TLS', undefined],
  ['with TLS', { credentials: new Credentials(n1, node('n1')), allowPlain: false }],
])('the port of a node %s', async (_what, guard) => {
  const errors: unknown[] = [];
  const newPort = (): Promise<number> => nodePort(guard, errors, (request) => answer(request, () => null));
  let port = await newPort();
  for (const body of ['Content-Length: 2', 'Transfer-Encoding: chunked']) {
    const { stream } = await dialPort(port, guard !== undefined);
    stream.write(`GET /other HTTP/1.1\r\nHost: ${host}\r\n${webSocket}\r\n${body}\r\n\r\n`);
    expect(String(await stream.toArray())).toMatch(/^HTTP\/1.1 404/);
  }
  await sendOddRequests(async (random, seed) => {
    // The port would turn away the further connections of an address that never logs in.
    if (seed % preLoginLimits.pendingPerAddressMax === 0) port = await newPort();
    return dialPort(port, guard !== undefined && random.chance(0.3));
  });
  expect([await statusOf(port, '/livez'), errors]).toEqual([200, []]);
});

it('a page of a node that throws ends only its connection', async () => {
  const errors: unknown[] = [];
  const port = await nodePort(undefined, errors, () => JSON.parse('') as never);
  await expect(statusOf(port, '/livez')).rejects.toThrow('fetch failed');
  expect(errors).toEqual([{ err: expect.any(SyntaxError) }]);
});

it('the gateway', async () => {
  const errors: unknown[] = [];
  const handler = new Handler(realEnvironment(), () => opened(':memory:'));
  const server = new GatewayServer({ handler, log: logInto(errors), reachesCluster: async () => true });
  const port = await server.listen(0, host);
  onTestFinished(() => server.stop(0));
  await sendOddRequests(() => dialPort(port));
  expect([await statusOf(port, '/livez'), errors]).toEqual([200, []]);
});

it('the server of dtp dashboard', async () => {
  const server = new LocalServer(await opened(':memory:'));
  await server.listen(0);
  onTestFinished(() => server.close());
  const port = Number(new URL(server.newLink()).port);
  await sendOddRequests(() => dialPort(port));
  expect(await statusOf(port, '/other')).toBe(404);
});

it('the listener of a service', async () => {
  const errors: unknown[] = [];
  const store = { update: async () => undefined, pending: async () => [] };
  const { listener } = tccService(store, {
    token: 'secret',
    try() {},
    confirm() {},
    cancel() {},
    onError: (error) => errors.push(error),
  });
  await using server = createServer(listener).listen(0, host);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await sendOddRequests(() => dialPort(port));
  expect([await statusOf(port, '/try'), errors]).toEqual([405, []]);
});

it('the socket of an embedded database', async () => {
  const errors: unknown[] = [];
  const location = newPath();
  const db = await opened(location, { onLog: (event) => event.level === 'error' && errors.push(event) });
  const dial = async (): Promise<Dialled> => {
    const stream = connect(path.join(nodeDirectoryOf(location), socketName)).on('error', () => {});
    // This byte asks for a session.
    await once(
      stream.once('connect', () => stream.write('\x01')),
      'data',
    );
    return { stream, reset: () => void stream.destroy() };
  };
  await sendOddRequests(dial, (random) => {
    const frame = Array.from({ length: random.below(12) }, () =>
      random.pick([0x91, 0x93, 0x80, 1, 2, random.below(256)]),
    );
    return Buffer.from([random.chance(0.1) ? 0xff : 0, 0, 0, frame.length + random.below(2), ...frame]);
  });
  await db.set('key', 1);
  expect(errors).toEqual([]);
});
