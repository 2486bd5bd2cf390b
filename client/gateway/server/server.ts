/** The HTTP side of the gateway: the headers that AWS clients need, the limits, the probes and the graceful stop. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import https from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { crc32 } from 'node:zlib';
import { answer } from '../../../node/http/probes.ts';
import { expositionType } from '../../../node/metrics/exposition.ts';
import type { Log, WebAnswer } from '../../../node/runtime/runtime.ts';
import { foreignHost } from '../../dashboard/site.ts';
import { ApiError } from '../api-error.ts';
import { isRepeated, responseTo, throttled } from '../errors.ts';
import { failure, type Handler, type Request, type Response } from '../handler/handler.ts';
import { loginIn } from '../handler/logins.ts';
import { Bodies, serverLimits, type ServerLimits } from './bodies.ts';
import { keepRenewed, readCertificate, type CertificateFiles } from './certificate.ts';
import { Monitor } from './monitor.ts';

export interface ServerOptions {
  readonly handler: Handler;
  readonly log: Log;
  readonly reachesCluster: () => Promise<boolean>;
  readonly tls?: CertificateFiles | undefined;
  readonly isBehindProxy?: boolean | undefined;
  readonly limits?: Partial<ServerLimits>;
}

/** Load balancers keep idle connections for up to ten minutes. If the gateway closed first, they would now and then answer 502. */
const keepAliveTimeout = 620_000;

export class GatewayServer {
  readonly #options: ServerOptions;
  readonly #limits: ServerLimits;
  readonly #server: http.Server;
  readonly #bodies: Bodies;
  readonly #monitor: Monitor;
  readonly #sockets = new Set<Socket>();
  #allowedHost: string | undefined = 'localhost';
  #requests = 0;
  #isStopping = false;

  /** @throws DtpError `tls-failed`. */
  constructor(options: ServerOptions) {
    const { tls, log } = options;
    this.#options = options;
    this.#limits = { ...serverLimits, ...options.limits };
    this.#bodies = new Bodies(this.#limits);
    this.#monitor = new Monitor(log);
    const { headersMs: headersTimeout, transferMs: requestTimeout, connections } = this.#limits;
    const timeouts = {
      headersTimeout,
      requestTimeout,
      keepAliveTimeout,
      connectionsCheckingInterval: headersTimeout / 10,
    };
    if (tls === undefined) this.#server = http.createServer(timeouts);
    else {
      const certificate = readCertificate(tls);
      const server = https.createServer({ ...timeouts, ...certificate, handshakeTimeout: headersTimeout });
      keepRenewed(server, tls, certificate, log);
      this.#server = server;
    }
    this.#server.maxConnections = connections;
    this.#server
      .on('connection', (socket) => this.#sockets.add(socket.on('close', () => this.#sockets.delete(socket))))
      .on('request', (request, response) => this.#accept(request, response, false))
      .on('checkContinue', (request, response) => this.#accept(request, response, true));
  }

  /** Resolves to the port. */
  async listen(port: number, host: string): Promise<number> {
    await once(this.#server.listen({ port, host, backlog: this.#limits.connections }), 'listening');
    this.#server.on('error', ({ message: why }) => this.#options.log.warn({ why }, 'cannot accept a connection'));
    return (this.#server.address() as AddressInfo).port;
  }

  /** Accepts no more connections, and lets running requests finish for up to `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    const untilMs = performance.now() + graceMs;
    const timer = setInterval(() => {
      this.#server.closeIdleConnections();
      for (const socket of this.#sockets) if (socket.bytesRead === 0 || performance.now() > untilMs) socket.destroy();
    }, 100);
    await new Promise((resolve) => this.#server.close(resolve));
    clearInterval(timer);
  }

  #accept(request: IncomingMessage, response: ServerResponse, awaitsContinue: boolean): void {
    this.#serve(request, response, awaitsContinue).catch((error: unknown) => {
      response.destroy();
      this.#options.log.error({ err: error }, 'request failed');
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse, awaitsContinue: boolean): Promise<void> {
    const startMs = performance.now();
    const claim = { bytes: 0 };
    let result: Response;
    try {
      this.#checkSender(request);
      if (request.method !== 'POST') {
        const { status, text, headers } = await this.#page(request);
        return void response
          .writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8', ...headers })
          .end(`${text}\n`);
      }
      this.#bodies.check(request);
      if (awaitsContinue) response.writeContinue();
      const body = await this.#bodies.read(request, claim);
      if (body === null) return;
      if (this.#requests >= this.#limits.requests)
        throw throttled(`${this.#requests} requests are in progress. Try again, or run more gateways.`);
      this.#requests++;
      result = await this.#options.handler.handle({ headers: request.headers as Request['headers'], body });
      this.#requests--;
    } catch (cause) {
      result = { ...failure(responseTo(cause)), cause };
    } finally {
      this.#bodies.release(claim);
    }
    const id = randomUUID();
    this.#monitor.record(result, id, request.socket.remoteAddress, performance.now() - startMs);
    this.#send(response, result, id);
  }

  /** Responses are never compressed: clients disagree on whether the checksum covers the compressed bytes. */
  #send(response: ServerResponse, { status, body }: Response, id: string): void {
    const bytes = Buffer.byteLength(body);
    if (this.#isStopping) response.shouldKeepAlive = false;
    response.writeHead(status, {
      'Content-Type': 'application/x-amz-json-1.0',
      'Content-Length': bytes,
      'x-amz-crc32': crc32(body),
      'x-amzn-RequestId': id,
    });
    this.#bodies.write(response, body, bytes);
  }

  /** Any web page can reach ports on the browser's machine, also under the page's own host name. */
  #checkSender(request: IncomingMessage): void {
    const denied = (message: string): ApiError => new ApiError('AccessDeniedException', message, {}, 403);
    const { origin, host } = request.headers;
    if (origin !== undefined) throw denied('Requests from web pages are not allowed.');
    if (host === this.#allowedHost || this.#options.tls !== undefined || this.#options.isBehindProxy === true) return;
    if (foreignHost(request, { isOwnHost: () => false }) !== null)
      throw denied(
        'This host name is not allowed. Use localhost or an IP address, or start the gateway with --behind-proxy.',
      );
    this.#allowedHost = host;
  }

  async #page({ method = '', url = '', headers }: IncomingMessage): Promise<WebAnswer> {
    const [path = ''] = url.split('?');
    if (!['/livez', '/readyz', '/metrics'].includes(path))
      return {
        status: path === '/' ? 200 : 404,
        text: 'dtp gateway: POST for the DynamoDB API; GET /livez, /readyz and /metrics',
      };
    const isCutOff = path === '/readyz' && !(await this.#options.reachesCluster());
    const notReady = (): string | null => (this.#isStopping ? 'stopping' : isCutOff ? 'no node can be reached' : null);
    const metrics = path === '/metrics' ? await this.#metrics(headers.authorization) : undefined;
    return answer({ method, path, origin: undefined }, notReady, 'none', metrics && (() => metrics));
  }

  /** As on a node, any login will do. */
  async #metrics(authorization = ''): Promise<WebAnswer> {
    const { logins } = this.#options.handler;
    const denial = await logins
      .use(loginIn(authorization.replace(/^bearer +/i, '')), async () => null)
      .catch(responseTo);
    if (denial !== null && isRepeated(denial)) return { status: 503, text: 'the login cannot be checked now' };
    if (denial !== null)
      return { status: 401, text: 'a valid bearer token is required', headers: { 'WWW-Authenticate': 'Bearer' } };
    const { receivedBytes: received, unsentBytes: unsent } = this.#bodies;
    const text = this.#monitor.metrics({ requests: this.#requests, logins: logins.handles.length, received, unsent });
    return { status: 200, text, headers: { 'Content-Type': expositionType } };
  }
}
