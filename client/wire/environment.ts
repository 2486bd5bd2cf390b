/**
 * The doors to the outside world that the client and the nodes share: time, chance and the network.
 *
 * Nothing else in the client's routing or in a node's logic may look at a clock, draw a random number or open a
 * socket. That is what lets a whole cluster, clients included, run in one thread under virtual time, and lets one
 * number replay any failure. A node's further doors (its disk, its log) are in `node/runtime`.
 */
import type { Channel } from './transport/channel.ts';
import type { ErrorCode } from './errors.ts';
import type { Message } from './messages/messages.ts';
import type { WarningCode } from './warnings.ts';

export interface Environment {
  readonly clock: Clock;

  /** A uniformly distributed integer in [0, 2^32). */
  randomUint32(): number;

  /** Runs `action` once, `delayMs` from now or a little later. */
  after(delayMs: number, action: () => void): Timer;

  /** Runs `action` once at the end of this turn of the event loop, after the input that is already waiting. */
  defer(action: () => void): void;

  /** Opens a connection to a listening node. Failure to connect is reported by `onClose`. */
  dial(url: string): Connection;

  /**
   * The same doors for what goes on while nobody waits for anything: it keeps no process from ending. Where there are
   * none, nothing here keeps one.
   */
  readonly background?: Environment;

  /** scrypt beside the event loop. Without it, that is computed on the spot. */
  scrypt?(
    password: string, salt: Uint8Array, bytes: number, costs: { N: number; r: number; p: number; maxmem: number },
    done: (error: Error | null, key: Uint8Array) => void,
  ): void;

  /** Tests of mixed clusters set the protocol version and feature level that this process supports. It changes nothing else. */
  readonly release?: Release;

  /** Emits a process warning. */
  warn?(message: string, code: WarningCode): void;
}

/** What a program can do, as others have to know. */
export interface Release {
  /** The newest version of the protocol that it speaks. The earlier ones it speaks as well. */
  readonly protocolVersion: number;
  /** Grows with each release that adds something which other nodes must understand (PROTOCOL.md, section 4). */
  readonly level: number;
}

export interface Clock {
  /** Milliseconds since an arbitrary instant; never goes back; fractions are welcome. For every duration. */
  monotonicMs(): number;
  /** Milliseconds since 1970. May jump either way. A hint for timestamps, never for durations or for safety. */
  wallMs(): number;
}

export interface Timer {
  /** After this the action does not run. Harmless when it already ran. */
  cancel(): void;
}

/**
 * A stream of frames between two processes, in order, each at most once. When it breaks, any suffix of what was
 * sent is lost; nothing is delivered after `onClose`, and nothing but `onClose` after `close` or `abort`.
 *
 * The owner assigns the three callbacks in the same turn in which it obtained the connection.
 */
export interface Connection {
  /** The frames can flow. Called at once (in a later turn) for an accepted connection too. */
  onOpen: () => void;
  onFrame: (frame: Uint8Array) => void;
  /** Called exactly once, whoever closed, also when the connection never opened. With a code if trying again won't help. */
  onClose: (reason: string, code?: ErrorCode) => void;

  /** Known from `onOpen` on, and at once if the connection was accepted. Without it, `localChannel`. */
  readonly channel?: Channel | undefined;

  /** The greeting is done: the listener's bounds on strangers hold no longer for this connection. */
  admit?(): void;

  /** Queues a frame; the buffer must not be changed afterwards. Ignored once the connection is closing. */
  send(frame: Uint8Array): void;

  /** Of a connection within one thread, from `onOpen` on: a path for messages that needs no frames. */
  readonly shortcut?: Shortcut | undefined;
  /** Answers the other end's `shortcut.read`. */
  onRead?: DirectRead | undefined;
  /** Receives what the other end has sent by its shortcut, in order with the frames. */
  onMessages?: ((messages: readonly Message[]) => void) | undefined;

  /** Bytes queued here that the network has not taken yet. `send` never blocks: whoever sends watches this. */
  readonly bufferedBytes: number;

  /** Bytes received so far, including those of an incomplete frame. Absent if frames arrive all at once. */
  readonly receivedBytes?: number;

  /** Closes after what is queued has been sent. `onClose` follows. */
  close(reason: string): void;

  /** Closes at once; what is queued is lost. `onClose` follows. */
  abort(reason: string): void;
}

/** A linearizable read of one key by a function call. Null if the key must be requested with a message. */
export type DirectRead = (key: string) => { readonly version: number; readonly value: Uint8Array | null } | null;

export interface Shortcut {
  readonly read?: DirectRead;
  /** Both sides then share the messages, and must not change them. */
  send(messages: readonly Message[]): void;
  /** Used in place of the environment's `defer` to collect messages. */
  readonly defer?: ((action: () => void) => void) | undefined;
}
