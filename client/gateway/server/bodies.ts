/** Reads and writes HTTP bodies within a budget of memory that all connections share. */
import assert from 'node:assert';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { gunzipSync } from 'node:zlib';
import { ApiError } from '../api-error.ts';
import { throttled } from '../errors.ts';
import { malformed } from '../handler/json.ts';

const mebibyte = 1_024 * 1_024;

export const serverLimits = {
  connections: 4_096,
  requests: 1_024,
  bodyBytes: 16 * mebibyte,
  /** Of all requests that are arriving or running. */
  receivedBytes: 48 * mebibyte,
  /** Of all responses that their clients have not read yet. */
  unsentBytes: 64 * mebibyte,
  headersMs: 10_000,
  /** For sending a request, and for reading a response. */
  transferMs: 30_000,
};
export type ServerLimits = typeof serverLimits;

/** The number of connections bounds these bodies, so large requests cannot keep small ones out. */
const smallBytes = 16 * 1_024;
/** A chunk of one byte takes about this much memory. */
const chunkBytesMin = 256;

/** What one request has taken from the budget. */
export interface Claim {
  bytes: number;
}

export class Bodies {
  receivedBytes = 0;
  unsentBytes = 0;
  readonly #limits: ServerLimits;
  /** For each unread response, oldest first, a function that disconnects its client. */
  readonly #unsent = new Set<() => void>();

  constructor(limits: ServerLimits) {
    this.#limits = limits;
  }

  /** Refuses what the headers show to be too much. Only bytes that have arrived are counted, since a promise of bytes costs nothing. */
  check({ headers }: IncomingMessage): void {
    this.#requireRoom(Number(headers['content-length'] ?? 0), 0);
    const encoding = headers['content-encoding'];
    if (encoding && !/^(gzip|identity|amz-1\.0)$/i.test(encoding))
      throw malformed(`Content-Encoding ${encoding} is not supported; gzip is.`);
  }

  /** Resolves to null if the connection closes first. The caller releases the claim in any case. */
  read(request: IncomingMessage, claim: Claim): Promise<Buffer | null> {
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      const step = (chunk?: Buffer): void => {
        try {
          if (chunk === undefined) return resolve(this.#decode(request, chunks.splice(0), claim));
          this.#take(claim, Math.max(chunk.length, chunkBytesMin));
          chunks.push(chunk);
        } catch (error) {
          // The rest is discarded. Most clients read the refusal only after they have sent everything.
          request.off('data', step).off('end', step);
          chunks.length = 0;
          reject(error as Error);
        }
      };
      request
        .on('data', step)
        .on('end', step)
        .on('close', () => resolve(null));
    });
  }

  release(claim: Claim): void {
    this.receivedBytes -= claim.bytes;
    assert(this.receivedBytes >= 0, 'a body is released once');
  }

  /** The clients that have not read for the longest time make room for a new response. */
  write(response: ServerResponse, body: string, bytes: number): void {
    const { socket } = response.req;
    if (bytes <= smallBytes || socket.destroyed) return void response.end(body);
    for (const oldest of this.#unsent) {
      if (this.unsentBytes + bytes <= this.#limits.unsentBytes) break;
      oldest();
    }
    const release = (): void => {
      clearTimeout(timer);
      if (this.#unsent.delete(disconnect)) this.unsentBytes -= bytes;
    };
    const disconnect = (): void => {
      release();
      socket.destroy();
    };
    const timer = setTimeout(disconnect, this.#limits.transferMs).unref();
    this.#unsent.add(disconnect);
    this.unsentBytes += bytes;
    // A server that closes takes an ended response for a sent one.
    response.on('close', release).write(Buffer.from(body), () => response.end());
  }

  #decode({ headers }: IncomingMessage, chunks: Buffer[], claim: Claim): Buffer {
    let body = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks);
    if (headers['content-encoding']?.toLowerCase() !== 'gzip') return body;
    try {
      body = gunzipSync(body, { maxOutputLength: this.#limits.bodyBytes });
    } catch (error) {
      throw error instanceof RangeError ? this.#tooLarge() : malformed('The body of the request is not valid gzip.');
    }
    this.#take(claim, body.length - claim.bytes);
    return body;
  }

  #take(claim: Claim, bytes: number): void {
    this.#requireRoom(bytes, claim.bytes);
    claim.bytes += bytes;
    this.receivedBytes += bytes;
  }

  #requireRoom(bytes: number, taken: number): void {
    if (taken + bytes > this.#limits.bodyBytes) throw this.#tooLarge();
    if (taken + bytes > smallBytes && this.receivedBytes + bytes > this.#limits.receivedBytes)
      throw throttled('Too many large requests are in progress. Try again.');
  }

  #tooLarge(): ApiError {
    const message = `The request has more than ${this.#limits.bodyBytes} bytes. Send fewer items at once.`;
    return new ApiError('RequestEntityTooLarge', message, {}, 413);
  }
}
