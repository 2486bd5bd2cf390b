/**
 * A minimal gRPC client: calls and streams as HTTP/2 frames (RFC 9113) on a plain socket. The benchmark's client shares
 * the processors with the servers, so a library's per-call cost for streams and headers would count against them.
 *
 * All calls of one event-loop tick are sent in one write. Response headers are not decoded: a call has succeeded if a
 * message arrived.
 */
import { connect, type Socket } from 'node:net';

const types = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const;
const endStream = 1;
const acknowledgement = 1;
const endHeaders = 4;
const initialWindowSetting = 4;
const frameHeadBytes = 9;
const frameBytesMax = 16_384;
/** The message prefix: a compression flag and the length. */
const messageHeadBytes = 5;
const defaultWindowBytes = 65_535;
const ownWindowBytes = 2 ** 30;
/** The size of the HPACK static table (RFC 7541). */
const staticTableEntries = 61;

interface Call {
  readonly stream: number;
  readonly path: string;
  unsent: Buffer;
  /** Bytes that the server has added to the stream's initial window, minus the bytes sent. */
  creditBytes: number;
  readonly received: Buffer[];
  /** Set for a streaming call, which stays open. */
  readonly onMessage: ((message: Buffer) => void) | undefined;
  readonly resolve: (message: Buffer) => void;
  readonly reject: (error: Error) => void;
}

export class GrpcConnection {
  readonly #host: string;
  readonly #timeoutMs: number | undefined;
  readonly #socket: Socket;
  readonly #calls = new Map<number, Call>();
  /** Calls that are waiting for space in a flow-control window. */
  readonly #blocked = new Set<Call>();
  /** Header values in the server's dynamic table, newest first. There are too few for any to be evicted. */
  readonly #indexed: string[] = [];
  #output: Buffer[] = [];
  #input: Buffer = Buffer.alloc(0);
  #nextStream = 1;
  #windowBytes = defaultWindowBytes;
  #initialWindowBytes = defaultWindowBytes;
  #receivedBytes = 0;

  /** With `timeoutMs`, the server gives up each call after that time. */
  constructor(url: string, timeoutMs?: number) {
    this.#timeoutMs = timeoutMs;
    const { host, hostname, port } = new URL(url);
    this.#host = host;
    this.#socket = connect({ host: hostname, port: Number(port), noDelay: true });
    let why = 'closed';
    this.#socket
      .on('data', (chunk: Buffer) => this.#receive(chunk))
      .on('error', ({ message }) => (why = message))
      .on('close', () => {
        for (const { reject } of this.#calls.values()) reject(new Error(`no connection to ${host}: ${why}`));
      });
    this.#socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    this.#send(types.settings, 0, 0, Buffer.from([0, initialWindowSetting, ...uint32(ownWindowBytes)]));
    this.#send(types.windowUpdate, 0, 0, uint32(ownWindowBytes));
  }

  get isClosed(): boolean {
    return this.#socket.destroyed;
  }

  /** With `onMessage`, the call is a stream. It lasts until the connection closes, and then rejects. */
  call(path: string, fields: readonly Buffer[], onMessage?: (message: Buffer) => void): Promise<Buffer> {
    if (this.isClosed) return Promise.reject(new Error(`no connection to ${this.#host}: closed`));
    const unsent = Buffer.concat([Buffer.alloc(messageHeadBytes), ...fields]);
    unsent.writeUInt32BE(unsent.length - messageHeadBytes, 1);
    return new Promise((resolve, reject) => {
      const call = { stream: this.#nextStream, path, unsent, creditBytes: 0, received: [], onMessage, resolve, reject };
      this.#nextStream += 2;
      this.#calls.set(call.stream, call);
      this.#send(types.headers, endHeaders, call.stream, this.#headers(path));
      this.#sendData(call);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #headers(path: string): Buffer {
    const bytes: number[] = [];
    const add = (name: string, value: string): void => {
      const place = this.#indexed.indexOf(value);
      if (place >= 0) return void bytes.push(0x80 | (staticTableEntries + 1 + place));
      this.#indexed.unshift(value);
      bytes.push(0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value));
    };
    add(':method', 'POST');
    add(':scheme', 'http');
    add(':authority', this.#host);
    add(':path', path);
    add('content-type', 'application/grpc');
    add('te', 'trailers');
    if (this.#timeoutMs !== undefined) add('grpc-timeout', `${this.#timeoutMs}m`);
    return Buffer.from(bytes);
  }

  #sendData(call: Call): void {
    while (call.unsent.length > 0) {
      const bytes = Math.min(
        call.unsent.length,
        frameBytesMax,
        this.#windowBytes,
        this.#initialWindowBytes + call.creditBytes,
      );
      if (bytes <= 0) return void this.#blocked.add(call);
      const isLast = bytes === call.unsent.length && call.onMessage === undefined;
      this.#send(types.data, isLast ? endStream : 0, call.stream, call.unsent.subarray(0, bytes));
      call.unsent = call.unsent.subarray(bytes);
      call.creditBytes -= bytes;
      this.#windowBytes -= bytes;
    }
    this.#blocked.delete(call);
  }

  #send(type: number, flags: number, stream: number, payload: Buffer): void {
    const head = Buffer.allocUnsafe(frameHeadBytes);
    head.writeUInt32BE((payload.length << 8) | type, 0);
    head.writeUInt8(flags, 4);
    head.writeUInt32BE(stream, 5);
    if (this.#output.length === 0) setImmediate(() => this.#flush());
    this.#output.push(head, payload);
  }

  #flush(): void {
    if (!this.isClosed) this.#socket.write(Buffer.concat(this.#output));
    this.#output = [];
  }

  #receive(chunk: Buffer): void {
    const input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    let at = 0;
    while (at + frameHeadBytes <= input.length) {
      const end = at + frameHeadBytes + input.readUIntBE(at, 3);
      if (end > input.length) break;
      const type = input.readUInt8(at + 3);
      const flags = input.readUInt8(at + 4);
      const stream = input.readUInt32BE(at + 5);
      const payload = input.subarray(at + frameHeadBytes, end);
      if (stream === 0) this.#onConnectionFrame(type, flags, payload);
      else this.#onStreamFrame(type, flags, stream, payload);
      at = end;
    }
    this.#input = input.subarray(at);
    for (const call of this.#blocked) {
      if (this.#windowBytes <= 0) break;
      this.#sendData(call);
    }
    if (this.#receivedBytes < ownWindowBytes / 64) return;
    this.#send(types.windowUpdate, 0, 0, uint32(this.#receivedBytes));
    this.#receivedBytes = 0;
  }

  #onConnectionFrame(type: number, flags: number, payload: Buffer): void {
    if (type === types.windowUpdate) this.#windowBytes += payload.readUInt32BE(0);
    else if (type === types.goAway)
      this.#socket.destroy(new Error(`the server closed the connection with HTTP/2 code ${payload.readUInt32BE(4)}`));
    else if (type === types.ping) this.#send(types.ping, acknowledgement, 0, payload);
    else if (type === types.settings && flags !== acknowledgement) {
      for (let at = 0; at < payload.length; at += 6) {
        if (payload.readUInt16BE(at) === initialWindowSetting) this.#initialWindowBytes = payload.readUInt32BE(at + 2);
      }
      this.#send(types.settings, acknowledgement, 0, Buffer.alloc(0));
    }
  }

  #onStreamFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    if (type === types.data) this.#receivedBytes += payload.length;
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    if (type === types.windowUpdate) call.creditBytes += payload.readUInt32BE(0);
    if (type === types.data) call.received.push(payload);
    if (call.onMessage !== undefined) takeMessages(call.received, call.onMessage);
    if (type !== types.reset && (flags & endStream) === 0) return;
    this.#calls.delete(stream);
    this.#blocked.delete(call);
    const answer = call.received.length === 1 ? (call.received[0] as Buffer) : Buffer.concat(call.received);
    if (type === types.reset || answer.length < messageHeadBytes)
      call.reject(new Error(`${call.path} failed at ${this.#host}`));
    else call.resolve(answer.subarray(messageHeadBytes));
  }
}

/** Delivers all complete messages. The chunks of a long message are concatenated only once. */
function takeMessages(received: Buffer[], onMessage: (message: Buffer) => void): void {
  for (let bytes = received.reduce((sum, { length }) => sum + length, 0); bytes >= messageHeadBytes;) {
    const first = received[0] as Buffer;
    const end =
      messageHeadBytes +
      (first.length < messageHeadBytes ? Buffer.concat(received, messageHeadBytes) : first).readUInt32BE(1);
    if (end > bytes) return;
    const joined = received.length === 1 ? first : Buffer.concat(received);
    received.length = 0;
    bytes -= end;
    if (bytes > 0) received.push(joined.subarray(end));
    onMessage(joined.subarray(messageHeadBytes, end));
  }
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
