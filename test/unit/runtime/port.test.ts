/** A node's port as plain HTTP clients see it. */
import { request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Connection } from '../../../client/wire/environment.ts';
import { WebSocketConnection } from '../../../client/wire/transport/websocket-connection.ts';
import { answer } from '../../../node/http/probes.ts';
import { listen } from '../../../node/runtime/port/listener.ts';
import type { Listener, WebRequest } from '../../../node/runtime/runtime.ts';
import { freePort, until } from './bench.ts';

const connectionsMax = 20;
let port: number;
let listener: Listener;
let accepted: Connection[];
let requests: number;

beforeEach(async () => {
  port = await freePort();
  await open(`ws://127.0.0.1:${port}`);
});
afterEach(() => {
  listener.close();
  for (const connection of accepted) connection.abort('the test is over');
});

/** By default no request runs out of time, so a connection that ends has ended for another reason. */
async function open(url: string, requestMsMax = 3_600_000): Promise<void> {
  accepted = [];
  requests = 0;
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  const error = await new Promise<Error | undefined>((done) => {
    const counting = (asked: WebRequest) => {
      requests++;
      return answer(asked, (needsMajority) => (needsMajority ? 'alone' : 'not yet'));
    };
    const options = { connectionsMax, requestMsMax, answer: counting };
    listener = listen(url, log, (connection) => accepted.push(connection), done, options);
  });
  expect(error).toBeUndefined();
}

/** Resolves to everything received until the node closes the connection. */
function exchange(text: string, more: (socket: Socket) => void = () => {}): Promise<string> {
  return new Promise((resolve) => {
    let received = '';
    const socket = connect(port, '127.0.0.1', () => {
      socket.write(text);
      more(socket);
    });
    socket
      .on('data', (data) => void (received += data))
      .on('error', () => {})
      .on('close', () => resolve(received));
  });
}

const head = (line: string, ...headers: string[]): string => [line, 'Host: n1', ...headers, '', ''].join('\r\n');

it('answers probes, and closes their connection', async () => {
  const get = await exchange(head('GET /livez?verbose HTTP/1.1', 'Connection: keep-alive'));
  expect(get).toMatch(/^HTTP\/1\.1 200 OK\r\n.*\r\n\r\nalive\n$/s);
  expect(get).toMatch(/connection: close/i);
  expect(await exchange(head('HEAD /readyz HTTP/1.1'))).toMatch(
    /^HTTP\/1\.1 503 .*content-length: 19\r\n.*\r\n\r\n$/is,
  );
  expect(await exchange(head('GET /readyz?majority HTTP/1.0'))).toMatch(/not ready: alone\n$/);
  expect(await exchange(head('GET /readyz HTTP/1.0'))).toMatch(/not ready: not yet\n$/);
});

it('handles only the first of many pipelined requests', async () => {
  expect(await exchange(head('GET /livez HTTP/1.1').repeat(1_000))).toMatch(/^HTTP\/1\.1 200 OK\r\n[^]*?alive\n$/);
  expect(requests).toBe(1);
});

it('finds the end of a request that spans two reads', async () => {
  const text = head('GET /livez HTTP/1.1');
  const rest = (socket: Socket): void => void setTimeout(() => socket.write(`\n${text.repeat(9)}`), 50);
  expect(await exchange(text.slice(0, -1), rest)).toMatch(/alive\n$/);
  expect(requests).toBe(1);
});

it('answers a client that requests an HTTP/2 upgrade', async () => {
  const headers = ['Connection: Upgrade, HTTP2-Settings', 'Upgrade: h2c', 'HTTP2-Settings: AAMAAABkAAQAAP__'];
  const text = await exchange(head('GET /livez HTTP/1.1', ...headers));
  expect(text).toMatch(/^HTTP\/1\.1 200 OK\r\n.*alive\n$/s);
});

it('limits the size of headers and bodies', async () => {
  const [long, body] = await Promise.all([
    exchange(head('GET /livez HTTP/1.1', `Cookie: ${'x'.repeat(100_000)}`)),
    // A body that never ends.
    exchange(head('POST /livez HTTP/1.1', 'Transfer-Encoding: chunked'), (socket) => {
      const timer = setInterval(() => socket.write('5\r\nhello\r\n'), 5);
      socket.on('close', () => clearInterval(timer));
    }),
  ]);
  expect(long).toMatch(/^(HTTP\/1\.1 431 .*)?$/s);
  expect(body).toMatch(/^HTTP\/1\.1 405 /);
});

it('limits the time to send a request', async () => {
  listener.close();
  port = await freePort();
  await open(`ws://127.0.0.1:${port}`, 20);
  for (const text of ['GET /livez HTTP/1.1\r\nHost', ''])
    expect(await exchange(text)).toMatch(/^(HTTP\/1\.1 408 .*)?$/s);
});

it('immediately closes connections beyond its limit, and keeps serving the existing ones', async () => {
  const dialled = Array.from({ length: connectionsMax }, () => WebSocketConnection.dial(`ws://127.0.0.1:${port}`));
  await until(() => accepted.length === connectionsMax);
  expect(await exchange(head('GET /livez HTTP/1.1'))).toBe('');
  let heard = 0;
  for (const connection of accepted) connection.onFrame = () => heard++;
  for (const connection of dialled) connection.send(Buffer.from('hello'));
  await until(() => heard === connectionsMax);
  dialled.pop()!.close('one less');
  await until(() => accepted.length === connectionsMax);
  let text = '';
  while (text === '') text = await exchange(head('GET /livez HTTP/1.1'));
  expect(text).toMatch(/alive\n$/);
  for (const connection of dialled) connection.abort('the test is over');
});

it('ends plain requests in progress when it closes', async () => {
  const ended = exchange('GET /livez HTTP/1.1\r\nHost');
  await exchange(head('GET /livez HTTP/1.1'));
  listener.close();
  expect(await ended).toBe('');
  await new Promise<void>((refused) =>
    request({ port, host: '127.0.0.1', path: '/livez' })
      .on('error', () => refused())
      .end(),
  );
});
