/**
 * A node's port: accepts websockets at an address, and nowhere else, for the address given is the interface bound; and answers plain HTTP
 * requests.
 *
 * A request with an `Origin` header comes from a web page, and pages of any site can reach the ports of the machine
 * that their reader sits at. So such requests are refused, unless the page is the node's own dashboard.
 *
 * A connection carries one HTTP request, which is limited in time and size (first-request.ts).
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTcpServer, type AddressInfo, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { isDashboardPath } from '../../../client/dashboard/site.ts';
import { socketOptions, WebSocketConnection } from '../../../client/wire/transport/websocket-connection.ts';
import type { Connection } from '../../../client/wire/environment.ts';
import { encodeFrame } from '../../../client/wire/messages/codec.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { channelOf } from '../../../client/wire/tls/peer.ts';
import type { NodeDashboard } from './dashboard.ts';
import { FirstRequest } from './first-request.ts';
import { GuardedPort, type Guard, type GuardedConnection } from './guarded-port.ts';
import { isLoopback, parseListenAddress, type ListenAddress } from './listen-address.ts';
import type { Listener, Log, PortOptions, WebAnswer } from '../runtime.ts';

/** Connections that have not become WebSockets. The value is undefined on a port without TLS and logins. */
type Requests = Map<Duplex, GuardedConnection | undefined>;

const websocketsOnly: PortOptions = {
  connectionsMax: Number.POSITIVE_INFINITY,
  answer: () => ({ status: 404, text: 'there is nothing here' }),
};

const noTls = 'other machines may reach this port, and there is no TLS: none of them can log in';

/** `at` is a text only where nobody has looked at it before. `guard`: of a node with TLS or logins. */
export function listen(
  at: ListenAddress | string,
  log: Log,
  onConnection: (connection: Connection) => void,
  done: (error?: Error) => void,
  port: PortOptions = websocketsOnly,
  guard?: Guard,
  dashboard?: NodeDashboard,
): Listener {
  let address: ListenAddress;
  try {
    address = typeof at === 'string' ? parseListenAddress(at) : at;
  } catch (error) {
    setImmediate(() => done(error instanceof Error ? error : new Error(String(error))));
    return { close() {} };
  }
  const requests: Requests = new Map();
  const web = webServer(port, requests, onConnection, dashboard, log);
  const serve = (socket: Socket, connection?: GuardedConnection): void => {
    const request = new FirstRequest(socket, port.requestMsMax);
    requests.set(request.once('close', () => requests.delete(request)), connection);
    web.emit('connection', request);
  };
  const guarded = guard && new GuardedPort(guard, port.connectionsMax, log, serve);
  const server = guarded?.server ?? createTcpServer({ noDelay: true, allowHalfOpen: true }, serve);
  if (port.connectionsMax < Number.POSITIVE_INFINITY) server.maxConnections = port.connectionsMax;
  let state: 'opening' | 'open' | 'failed' = 'opening';
  let isExposed = false;
  server.on('listening', () => {
    state = 'open';
    const { address: host } = server.address() as AddressInfo;
    isExposed = !isLoopback(host);
    if (isExposed && guard?.credentials === null) log.warn({ address: host, port: address.port }, noTls);
    done();
  });
  server.on('error', (error) => {
    if (state === 'opening') {
      state = 'failed';
      done(new Error(`cannot listen on ${address.text}: ${explain(error)}`, { cause: error }));
    } else log.error({ address: address.text, error: error.message }, 'listener failed');
  });
  server.listen({ host: address.host, port: address.port });
  return {
    status: () => ({ isExposed, tls: null, strangers: null, ...guarded?.status }),
    close() {
      (guarded ?? server).close();
      for (const request of requests.keys()) request.destroy();
    },
  };
}

function webServer(
  port: PortOptions, requests: Requests, onConnection: (connection: Connection) => void, dashboard: NodeDashboard | undefined, log: Log,
): Server {
  const portFor = (stream: Duplex): PortOptions => {
    const certificate = requests.get(stream)?.certificate ?? null;
    if (typeof certificate === 'string') return { ...port, answer: () => ({ status: 403, text: certificate }) };
    return { ...port, answer: (request) => port.answer({ ...request, channel: channelOf((stream as FirstRequest).socket, certificate) }) };
  };
  const route = (request: IncomingMessage, response: ServerResponse): void => {
    const stream = request.socket as Duplex as FirstRequest;
    const { certificate = null, admit } = requests.get(stream) ?? {};
    if (!dashboard || !isDashboardPath(request.url) || typeof certificate === 'string') return respond(request, response, portFor(stream));
    // The dashboard logs in to the other nodes as the user, which it cannot do with a browser's certificate.
    const login = { channel: channelOf(stream.socket, null), authorization: request.headers.authorization };
    dashboard.handle(request, response, {
      channel: login.channel,
      denial: () => port.denial?.(login) ?? null,
      admit() {
        admit?.();
        stream.keepOpen();
      },
    });
  };
  const server = createServer({ shouldUpgradeCallback: asksForWebSocket }, (request, response) => {
    try {
      route(request, response);
    } catch (error) {
      response.destroy();
      log.error({ err: error }, 'request failed');
    }
  });
  const sockets = new WebSocketServer({ ...socketOptions, noServer: true, clientTracking: false, verifyClient: isNoBrowser });
  return server.on('upgrade', (request: IncomingMessage, _stream: Duplex, head: Buffer) => {
    const stream = request.socket as Duplex as FirstRequest;
    const { certificate = null, admit, upgraded } = requests.get(stream) ?? {};
    const socket = stream.detach();
    sockets.handleUpgrade(request, socket, head, (opened) => {
      upgraded?.();
      socket.resume();
      if (typeof certificate !== 'string') {
        return onConnection(WebSocketConnection.accepted(opened, socket, channelOf(socket, certificate), admit));
      }
      // An alert of TLS would not say what is wrong with it. The node never hears of this connection.
      opened.on('error', () => {}).send(encodeFrame([[Tag.refuse, 'tls-failed', certificate, 0]]));
      opened.close();
      port.certificateRefused?.(channelOf(socket, null), certificate);
    });
  });
}

const commonHeaders = {
  'Content-Type': 'text/plain; charset=utf-8', 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff', 'Connection': 'close',
};

function respond(request: IncomingMessage, response: ServerResponse, port: PortOptions): void {
  const { method = '', url = '', headers: { origin, authorization } } = request;
  const [path = '', query] = url.split('?');
  const { status, text, headers }: WebAnswer = port.answer({ method, path, query, origin, authorization });
  const body = Buffer.from(`${text}\n`);
  response.writeHead(status, { ...commonHeaders, 'Content-Length': body.length, ...headers }).end(body);
}

/**
 * Any other upgrade is answered as a plain request, which clients that ask for HTTP/2 accept. So is one that announces a body: the server
 * would wait for that, and never gets it.
 */
function asksForWebSocket({ headers }: IncomingMessage): boolean {
  const hasBody = headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) !== 0;
  return headers.upgrade?.toLowerCase() === 'websocket' && !hasBody;
}

function isNoBrowser({ req }: { req: IncomingMessage }): boolean {
  return req.headers.origin === undefined;
}

const explanations: Record<string, string> = {
  EADDRINUSE: 'another process listens there already',
  EADDRNOTAVAIL: 'this machine has no such address',
  EACCES: 'the system does not allow it (ports below 1024 need a privilege)',
  ENOTFOUND: 'the host name is unknown',
};

function explain(error: NodeJS.ErrnoException): string {
  return explanations[error.code ?? ''] ?? error.message;
}
