/** The dashboard's HTTP side: other sites, logins and limits. */
import { once } from 'node:events';
import { createServer, request as httpRequest, type IncomingMessage, type Server } from 'node:http';
import { connect } from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { LocalServer } from '../../../client/dashboard/local-server.ts';
import { Site, siteLimits, type Subscriber } from '../../../client/dashboard/site.ts';
import { open, type Database } from '../../../client/index.ts';

const own = { 'x-dtp-dashboard': '1' };
const until = (check: () => void) => vi.waitFor(check, { timeout: 120_000, interval: 5 });

async function get(port: number, path: string, headers: object = own, method = 'GET'): Promise<IncomingMessage> {
  const [response] = await once(
    httpRequest({ host: '127.0.0.1', port, path, headers, method, agent: false }).end(),
    'response',
  );
  return response.on('error', () => {});
}

const statusOf = async (...request: Parameters<typeof get>) => (await get(...request)).resume().statusCode;

describe('the site', () => {
  let subscribers: Set<Subscriber>;
  let held: (() => void)[];
  let server: Server;
  let port: number;

  beforeEach(async () => {
    held = [];
    subscribers = new Set();
    const site = new Site({
      async answer(_token, route) {
        if (route === 'slow') await new Promise<void>((resolve) => held.push(resolve));
        return { status: 200, body: {} };
      },
      subscribe(_token, subscriber) {
        subscribers.add(subscriber);
        subscriber.send('{}');
        return () => void subscribers.delete(subscriber);
      },
    });
    const visit = { authorize: () => null, isOwnHost: (name: string) => name === 'db1.example' };
    server = createServer((request, response) => site.handle(request, response, visit));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    ({ port } = server.address());
  });

  afterEach(() => server.close().closeAllConnections());

  it.each([
    [{}, 200],
    [{ host: 'LOCALHOST:7101' }, 200],
    [{ host: '[::1]:7101', origin: 'http://[::1]:7101' }, 200],
    [{ host: 'db1.example:7101', 'sec-fetch-site': 'same-origin' }, 200],
    [{ host: 'other.example:7101' }, 403],
    [{ host: '127.0.0.1.other.example' }, 403],
    [{ host: '127.0.0.1:7101', origin: 'http://127.0.0.1:7102' }, 403],
    [{ origin: 'null' }, 403],
    [{ 'sec-fetch-site': 'same-site' }, 403],
    [{ 'sec-fetch-site': 'cross-site' }, 403],
  ])('answers a request with %j by %i', async (headers, status) => {
    expect(await statusOf(port, '/dashboard/spaces', { ...own, ...headers })).toBe(status);
  });

  it('gives no data to a plain link, and accepts only GET', async () => {
    expect(await statusOf(port, '/dashboard/spaces', {})).toBe(403);
    for (const method of ['POST', 'OPTIONS']) expect(await statusOf(port, '/dashboard/spaces', own, method)).toBe(405);
  });

  it('limits the streams, and frees the place of one that ends', async () => {
    const streams = await Promise.all(
      Array.from({ length: siteLimits.streamsMax }, () => get(port, '/dashboard/live')),
    );
    expect(await statusOf(port, '/dashboard/live')).toBe(503);
    streams[0].destroy();
    await until(() => expect(subscribers.size).toBe(siteLimits.streamsMax - 1));
    expect(await statusOf(port, '/dashboard/live')).toBe(200);
  });

  it('limits the requests in progress', async () => {
    const slow = Array.from({ length: siteLimits.requestsMax }, () => statusOf(port, '/dashboard/slow'));
    await until(() => expect(held).toHaveLength(siteLimits.requestsMax));
    expect(await statusOf(port, '/dashboard/spaces')).toBe(503);
    for (const release of held) release();
    expect(new Set(await Promise.all(slow))).toEqual(new Set([200]));
    expect(await statusOf(port, '/dashboard/spaces')).toBe(200);
  });

  it('disconnects a page that does not read', async () => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.write('GET /dashboard/live HTTP/1.1\r\nHost: localhost\r\nX-Dtp-Dashboard: 1\r\n\r\n');
    await until(() => expect(subscribers.size).toBe(1));
    // The system's socket buffers take a few megabytes.
    for (let lines = 0; lines < 1_000 && subscribers.size > 0; lines++) {
      for (const subscriber of subscribers) subscriber.send('x'.repeat(64 * 1_024));
      await new Promise(setImmediate);
    }
    expect(subscribers.size).toBe(0);
    socket.destroy();
  });
});

describe('the server of dtp dashboard', () => {
  let db: Database;
  let server: LocalServer;

  beforeAll(async () => {
    db = await open(':memory:');
    server = new LocalServer(db);
    await server.listen(0);
  });

  afterAll(async () => {
    vi.restoreAllMocks();
    server.close();
    await db.close();
  });

  const ask = (link: URL, route: string, token = link.hash.slice(1)) =>
    fetch(new URL(`dashboard/${route}`, link), { headers: { ...own, authorization: `Bearer ${token}` } });

  it('accepts a token once, and only to start a session', async () => {
    const link = new URL(server.newLink());
    expect((await ask(link, 'spaces')).status).toBe(401);
    const { session } = await (await ask(link, 'session')).json();
    expect((await ask(link, 'session')).status).toBe(401);
    expect((await ask(link, 'session', session)).status).toBe(401);
    expect([(await ask(link, 'spaces', session)).status, (await ask(link, 'spaces', '')).status]).toEqual([200, 401]);
  });

  it('refuses a token after five minutes', async () => {
    const link = new URL(server.newLink());
    vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 300_000);
    expect((await ask(link, 'session')).status).toBe(401);
  });
});
