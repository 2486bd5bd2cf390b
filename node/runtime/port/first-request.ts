/**
 * A view of a socket that contains only the head of its first HTTP request.
 *
 * Node's HTTP server handles every pipelined request that it has read, even after a response with `Connection: close`. Thousands of them
 * fit into one read. The port serves one request per connection and needs no body, so the server never sees the remaining bytes.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { startTimer } from '../../../client/wire/real-clock.ts';

export class FirstRequest extends Duplex {
  readonly socket: Socket;
  readonly #stopTimer: () => void;
  /** The blank line that ends the head may span two reads. */
  #tail = '';
  #isDetached = false;

  /** `durationMsMax` is for receiving the request and sending the response. */
  constructor(socket: Socket, durationMsMax = 5_000) {
    super();
    this.#stopTimer = startTimer(() => this.destroy(), durationMsMax, true);
    this.socket = socket;
    socket.on('data', this.#onData).on('end', this.#onEnd).on('error', this.#onClose).on('close', this.#onClose);
  }

  /** Hands the socket over to a WebSocket. It is paused, at the first byte after the head. */
  detach(): Socket {
    this.#isDetached = true;
    this.destroy();
    return this.socket.off('end', this.#onEnd).off('error', this.#onClose).off('close', this.#onClose);
  }

  /** Lifts the time limit, for a response that has its own. Any further input ends the connection. */
  keepOpen(): void {
    this.#stopTimer();
    this.socket.on('data', this.#onClose).resume();
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.socket.write(chunk, () => done());
  }

  override _final(done: () => void): void {
    this.socket.destroySoon();
    done();
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.#stopTimer();
    if (!this.#isDetached) this.socket.destroy();
    done();
  }

  readonly #onEnd = (): void => void this.push(null);
  readonly #onClose = (): void => void this.destroy();

  readonly #onData = (chunk: Buffer): void => {
    const text = this.#tail + chunk.toString('latin1');
    const blankLine = /\n\r?\n/.exec(text);
    if (blankLine === null) {
      this.#tail = text.slice(-2);
      return void this.push(chunk);
    }
    const headBytes = blankLine.index + blankLine[0].length - this.#tail.length;
    this.socket.off('data', this.#onData).pause();
    if (headBytes < chunk.length) this.socket.unshift(chunk.subarray(headBytes));
    this.push(chunk.subarray(0, headBytes));
  };
}
