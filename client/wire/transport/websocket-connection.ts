/**
 * A `Connection` over one WebSocket: frames are binary messages, so the stream arrives already cut into frames and
 * any WebSocket tool can look at it.
 *
 * The settings are measured ones. Compression is off (it costs twelve times the throughput). The mask is all zeros,
 * which makes masking free: the random mask that RFC 6455 asks of clients protects the caches of HTTP proxies
 * against browsers, and neither is here. The largest frame is bounded, so a peer can't make us allocate without end.
 *
 * After `close` or `abort` the owner hears nothing but `onClose`: a frame that was already on its way is dropped, so
 * nobody has to handle messages of a connection that it gave up.
 */
import type { ClientRequest } from 'node:http';
import type { LookupFunction, Socket } from 'node:net';
import { WebSocket, type ClientOptions } from 'ws';
import type { Channel, PeerCertificate } from './channel.ts';
import type { Connection } from '../environment.ts';
import type { ErrorCode } from '../errors.ts';
import { limits } from '../limits.ts';
import { runLater, startTimer } from '../real-clock.ts';
import { dialTls, describeTlsError, type TlsDialing } from '../tls/dial.ts';
import { channelOf } from '../tls/peer.ts';

/** How long a peer may take to answer a dial or a close before the connection is cut. */
export const handshakeTimeoutMs = 5_000;

/** The timer with which ws waits for the answer to a close frame keeps the process alive. A client has no use for that answer. */
const idleCloseTimeoutMs = 250;

/** Settings that both ends of a WebSocket share. */
export const socketOptions = { perMessageDeflate: false, maxPayload: limits.frameBytesMax, closeTimeout: handshakeTimeoutMs } as const;

/** RFC 6455's close codes, those used here. */
const closeCodes = { normal: 1_000, unsupportedData: 1_003 } as const;
/** A close frame's reason is at most this long (RFC 6455, 5.5). */
const closeReasonBytesMax = 123;

type State = 'connecting' | 'open' | 'closing' | 'closed';

export interface DialOptions {
  readonly timeoutMs?: number;
  /** The connection keeps no process from ending. */
  readonly isIdle?: boolean;
  /** With it every address is dialled by TLS. Without, those of `wss://` are, as a proxy that the system's authorities vouch for. */
  readonly tls?: TlsDialing | undefined;
  readonly lookup?: LookupFunction | undefined;
}

export class WebSocketConnection implements Connection {
  onOpen: () => void = nothing;
  onFrame: (frame: Uint8Array) => void = nothing;
  onClose: Connection['onClose'] = nothing;
  channel: Channel | undefined;
  admit = nothing;

  readonly #socket: WebSocket;
  /** The TCP or TLS socket below it, once it is upgraded. */
  #stream: Socket | undefined;
  #state: State = 'connecting';
  /** Why it ends; the first cause counts. */
  #reason: string | null = null;
  #code: ErrorCode | undefined;
  /** Frames sent before the connection was open. */
  #early: Uint8Array[] = [];
  #earlyBytes = 0;
  #stopDialTimer = nothing;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('message', (data, isBinary) => this.#received(data, isBinary));
    socket.on('error', (error) => {
      const fault = this.#state === 'connecting' ? describeTlsError(error) : null;
      if (fault !== null) this.#code = 'tls-failed';
      this.#reason ??= fault ?? describe(error);
    });
    socket.on('close', (code, text) => this.#closed(code, text));
  }

  /** Throws a SyntaxError if it is no WebSocket address. */
  static dial(url: string, { timeoutMs = handshakeTimeoutMs, isIdle = false, tls, lookup }: DialOptions = {}): WebSocketConnection {
    let certificate: PeerCertificate | null = null;
    let endHandshake = nothing;
    // Node's HTTP client takes a socket by callback too, which the types of ws don't know.
    const createConnection = tls && ((to: { host: string; port: number }, done: (error: Error | null, socket?: Socket) => void) => {
      const opened = (socket: Socket, shown: PeerCertificate | null): void => {
        certificate = shown;
        done(null, socket);
      };
      endHandshake = dialTls(tls, to, isIdle, { opened, failed: done });
    }) as unknown as ClientOptions['createConnection'];
    const idleOptions = isIdle && { finishRequest: sendFromIdleSocket, closeTimeout: idleCloseTimeoutMs };
    const options = { ...socketOptions, generateMask: zeroMask, ...idleOptions, ...(lookup && { lookup }) };
    const connection = new WebSocketConnection(new WebSocket(url, { ...options, ...(createConnection && { createConnection }) }));
    connection.#socket.on('upgrade', ({ socket }) => {
      connection.#stream = socket;
      connection.channel = channelOf(socket, certificate);
    });
    connection.#socket.on('open', () => connection.#opened()).on('close', () => endHandshake());
    connection.#stopDialTimer = startTimer(() => connection.abort(`no answer from ${url} within ${timeoutMs} ms`), timeoutMs, isIdle);
    return connection;
  }

  /** Takes over a socket that a server accepted and that is open already. */
  static accepted(socket: WebSocket, stream: Socket, channel: Channel, admit = nothing): WebSocketConnection {
    const connection = new WebSocketConnection(socket);
    connection.#stream = stream;
    connection.channel = channel;
    connection.admit = admit;
    runLater(() => connection.#opened());
    return connection;
  }

  send(frame: Uint8Array): void {
    if (this.#state === 'open') this.#socket.send(frame);
    else if (this.#state === 'connecting') {
      this.#early.push(frame);
      this.#earlyBytes += frame.byteLength;
    }
  }

  get bufferedBytes(): number {
    return this.#state === 'closed' ? 0 : this.#earlyBytes + this.#socket.bufferedAmount;
  }

  get receivedBytes(): number {
    return this.#stream?.bytesRead ?? 0;
  }

  close(reason: string): void {
    if (this.#state === 'connecting') return this.abort(reason);
    if (this.#state === 'open') this.#leave(reason, closeCodes.normal);
  }

  abort(reason: string): void {
    if (this.#state === 'closed') return;
    this.#state = 'closing';
    this.#reason ??= reason;
    this.#dropEarly();
    this.#socket.terminate();
  }

  #opened(): void {
    if (this.#state !== 'connecting') return;
    this.#stopDialTimer();
    this.#state = 'open';
    const early = this.#early;
    this.#dropEarly();
    for (const frame of early) this.#socket.send(frame);
    this.onOpen();
  }

  #received(data: unknown, isBinary: boolean): void {
    // An accepted socket's first frame can overtake the turn in which it is declared open.
    if (this.#state === 'connecting') this.#opened();
    if (this.#state !== 'open') return;
    if (isBinary && data instanceof Uint8Array) this.onFrame(data);
    else this.#leave('the peer sent text; frames are binary', closeCodes.unsupportedData);
  }

  #leave(reason: string, code: number): void {
    this.#state = 'closing';
    this.#reason ??= reason;
    // Encodes whole characters only, as many as there is room for: the peer would take half a one for a fault of ours.
    const bytes = new Uint8Array(closeReasonBytesMax);
    const { written } = new TextEncoder().encodeInto(reason, bytes);
    this.#socket.close(code, Buffer.from(bytes.buffer, 0, written));
  }

  #closed(code: number, text: Buffer): void {
    if (this.#state === 'closed') return;
    this.#stopDialTimer();
    this.#state = 'closed';
    this.#dropEarly();
    const reason = this.#reason ?? (text.length > 0 ? `closed by the peer: ${text.toString()}` : `closed by the peer (code ${code})`);
    this.onClose(reason, this.#code);
  }

  #dropEarly(): void {
    this.#early = [];
    this.#earlyBytes = 0;
  }
}

/** Fills nothing: the mask stays the zeros that the library hands in. */
function zeroMask(): void {}

function nothing(): void {}

function sendFromIdleSocket(request: ClientRequest): void {
  request.on('socket', (socket) => socket.unref());
  request.end();
}

/** Each connection takes a file descriptor. */
const exhausted: Readonly<Record<string, string>> = {
  EMFILE: 'this process may not open more files (ulimit -n); share one client in the whole program',
  ENFILE: 'the system’s limit on open files is reached',
};

/** An error's message; a name that resolves to several addresses gives an AggregateError, which has none of its own. */
function describe(error: Error): string {
  const words = exhausted[(error as NodeJS.ErrnoException).code ?? ''];
  if (words !== undefined) return words;
  if (error.message !== '') return error.message;
  const first: unknown = error instanceof AggregateError ? error.errors[0] : undefined;
  return first instanceof Error ? first.message : String(error);
}
