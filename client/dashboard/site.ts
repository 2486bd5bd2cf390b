/**
 * The HTTP side of the dashboard, shared by the nodes and `dtp dashboard`: the page, the checks against other sites, and
 * the limits. Nodes load this module at start, so it imports nothing of the client.
 *
 * There are no cookies, and no request changes data. The page sends its login in a header.
 */
import { readFile } from 'node:fs/promises';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Problem } from './model.ts';

export const siteLimits = {
  streamsMax: 32,
  requestsMax: 16,
  /** For a request other than the stream, until its response has been read. */
  requestMsMax: 20_000,
  /** A page that is this far behind is disconnected. It reconnects when it can. */
  unsentBytesMax: 256 * 1_024,
} as const;

const apiPath = '/dashboard/';

export interface Answer {
  readonly status: number;
  readonly body: object;
}

export interface Subscriber {
  /** One update, as JSON. */
  send(line: string): void;
  end(problem: Problem): void;
}

/** Provides the data. `token` is the request's bearer token, or the empty string. */
export interface Backend {
  /** Never rejects. */
  answer(token: string, route: string, query: string): Promise<Answer>;
  /** Returns a function that ends the subscription. */
  subscribe(token: string, subscriber: Subscriber): () => void;
}

export interface Visit {
  /** Checks the login. Returns the response if the request is not to reach the backend. */
  authorize(token: string, route: string): Answer | null;
  /** Whether this name may be in `Host`. Addresses and `localhost` always may. */
  isOwnHost(name: string): boolean;
}

const commonHeaders = {
  'Cache-Control': 'no-store',
  Connection: 'close',
  // The page's own policy is in its HTML, with the hashes of its script and style.
  'Content-Security-Policy': "frame-ancestors 'none'",
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
};

export const isDashboardPath = (url = ''): boolean => /^\/(\?|$)/.test(url) || url.startsWith(apiPath);

export class Site {
  readonly #backend: Backend;
  #page: Promise<{ readonly plain: Buffer; readonly compressed: Buffer }> | null = null;
  #streams = 0;
  #requests = 0;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  handle(request: IncomingMessage, response: ServerResponse, visit: Visit): void {
    const { method, url = '', headers } = request;
    if (!isDashboardPath(url)) return refuse(response, 404, 'The dashboard is at /.');
    if (method !== 'GET') return refuse(response, 405, 'The dashboard accepts only GET.', { Allow: 'GET' });
    const isApi = url.startsWith(apiPath);
    const objection = foreignHost(request, visit) ?? foreignOrigin(request, isApi);
    if (objection !== null) return refuse(response, 403, objection);
    if (!isApi) return void this.#sendPage(request, response);
    const [, route = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(url.slice(apiPath.length)) ?? [];
    const token = /^bearer +(.*)$/i.exec(headers.authorization ?? '')?.[1] ?? '';
    const answer = visit.authorize(token, route);
    if (answer !== null) return sendJson(response, answer);
    if (route === 'live') return this.#stream(response, token);
    void this.#answer(response, token, route, query);
  }

  async #sendPage({ headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    this.#page ??= readFile(new URL('./page.html', import.meta.url)).then(async (plain) => ({
      plain,
      compressed: await promisify(gzip)(plain),
    }));
    try {
      const { plain, compressed } = await this.#page;
      const type = { 'Content-Type': 'text/html; charset=utf-8' };
      if (/\bgzip\b/.test(headers['accept-encoding'] ?? ''))
        send(response, 200, compressed, { ...type, 'Content-Encoding': 'gzip' });
      else send(response, 200, plain, type);
    } catch {
      this.#page = null;
      refuse(response, 503, 'The page is missing from this installation of dtp-cluster. Install the package again.');
    }
  }

  async #answer(response: ServerResponse, token: string, route: string, query: string): Promise<void> {
    if (this.#requests >= siteLimits.requestsMax) return refuse(response, 503, 'Too many requests are in progress.');
    this.#requests++;
    const timer = setTimeout(() => response.destroy(), siteLimits.requestMsMax).unref();
    const closed = new Promise((resolve) => response.once('close', resolve));
    sendJson(response, await this.#backend.answer(token, route, query));
    await closed;
    clearTimeout(timer);
    this.#requests--;
  }

  /** A response that does not end, with one JSON object per line. `EventSource` could not send the login. */
  #stream(response: ServerResponse, token: string): void {
    if (this.#streams >= siteLimits.streamsMax)
      return refuse(
        response,
        503,
        `${siteLimits.streamsMax} dashboards are open here already. Close one, or use another node.`,
      );
    this.#streams++;
    response.writeHead(200, { ...commonHeaders, 'Content-Type': 'application/x-ndjson', 'X-Accel-Buffering': 'no' });
    const write = (line: string): void => {
      if (response.writableLength > siteLimits.unsentBytesMax) response.destroy();
      else if (!response.writableEnded) response.write(`${line}\n`);
    };
    const unsubscribe = this.#backend.subscribe(token, {
      send: write,
      end: (problem) => {
        write(JSON.stringify(problem));
        response.end();
        setTimeout(() => response.destroy(), siteLimits.requestMsMax).unref();
      },
    });
    response.once('close', () => {
      this.#streams--;
      unsubscribe();
    });
  }
}

/** Another site can point its own name at this address (DNS rebinding), and would then count as the same origin. */
export function foreignHost(
  { headers: { host = '' } }: IncomingMessage,
  visit: Pick<Visit, 'isOwnHost'>,
): string | null {
  const name = /^(?:\[(.*)\]|([^:]*))(?::\d+)?$/.exec(host.toLowerCase())?.slice(1).join('') ?? '';
  if (isIP(name) !== 0 || name === 'localhost' || visit.isOwnHost(name)) return null;
  return 'This host name is not allowed. Use the IP address or the name in the node’s URL, or run: npx dtp dashboard';
}

/** Links from other sites may open the page, which contains no data. */
function foreignOrigin({ headers }: IncomingMessage, isApi: boolean): string | null {
  const { origin, host = '', 'sec-fetch-site': site = 'same-origin' } = headers;
  const isOwn = origin === undefined || origin.replace(/^https?:\/\//, '') === host.toLowerCase();
  if (!isOwn || (isApi && site !== 'same-origin')) return 'Requests from other sites are not allowed.';
  // Neither a link nor a server that is tricked into fetching a URL can set a header.
  return isApi && headers['x-dtp-dashboard'] === undefined ? 'The header X-Dtp-Dashboard is missing.' : null;
}

function send(response: ServerResponse, status: number, body: Buffer, headers: OutgoingHttpHeaders): void {
  response.writeHead(status, { ...commonHeaders, 'Content-Length': body.length, ...headers }).end(body);
}

function sendJson(response: ServerResponse, { status, body }: Answer, headers: OutgoingHttpHeaders = {}): void {
  const challenge = status === 401 && { 'WWW-Authenticate': 'Bearer' };
  const type = { 'Content-Type': 'application/json' };
  send(response, status, Buffer.from(`${JSON.stringify(body)}\n`), { ...type, ...challenge, ...headers });
}

function refuse(response: ServerResponse, status: number, error: string, headers?: OutgoingHttpHeaders): void {
  sendJson(response, { status, body: { error } }, headers);
}
