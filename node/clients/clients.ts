/**
 * Tracks a node's clients and limits their number. Connections are limited (runtime/machine.ts), and other nodes have
 * priority. Connected clients stay connected; new ones beyond the limit are refused with a reason and retry, here or on
 * another node.
 */
import { fieldsOf, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Hello, type Refuse } from '../../client/wire/messages/messages.ts';
import { refusal, type Session } from '../../client/wire/transport/session.ts';
import type { Log } from '../runtime/runtime.ts';
import type { Caller } from './caller.ts';

/** Connections kept free for peers that are still in the handshake, or were refused and are closing. */
const handshakeSlotsMin = 8;

export interface ClientsOptions {
  /** The process's limit on inbound and outbound connections together. */
  readonly connectionsMax: number;
  /** The number of other nodes in the cluster. */
  readonly peers: number;
  readonly log: Log;
}

export class Clients {
  /** The limit for the listening port, which leaves room for outbound connections to other nodes. */
  readonly connectionsMax: number;
  readonly max: number;
  readonly #callers = new Map<Session, Caller>();
  readonly #log: Log;
  /** Clients refused since the limit was last reached. */
  #refused = 0;
  /** The level to which the cluster has risen since this node started; 0 if it has not. */
  #raisedTo = 0;

  /** A node may briefly have two connections: it can reconnect before the loss of the old one is noticed. */
  constructor({ connectionsMax, peers, log }: ClientsOptions) {
    this.connectionsMax = Math.max(0, connectionsMax - peers);
    // Multiply rather than subtract a twentieth: Infinity - Infinity is NaN.
    this.max = Math.max(0, Math.min(connectionsMax - handshakeSlotsMin, Math.floor(0.95 * connectionsMax)) - 2 * peers);
    this.#log = log;
  }

  get size(): number {
    return this.#callers.size;
  }

  get sessions(): Iterable<Session> {
    return this.#callers.keys();
  }

  /** Whether any response is still waiting for the network. */
  get hasUnsent(): boolean {
    return [...this.#callers.keys()].some(({ open, queuedBytes }) => open && queuedBytes > 0);
  }

  /** Null if there is room for the sender of this hello. */
  objectionTo(hello: Hello): Refuse | null {
    if (fieldsOf(hello).nodeId !== null || this.size < this.max) return null;
    if (this.#refused === 0) {
      this.#log.warn(
        { clients: this.size },
        'further clients are refused: this process may not open more files (ulimit -n)',
      );
    }
    this.#refused++;
    const advice = 'raise its open-file limit (ulimit -n), or share one client within each program';
    return refusal('overloaded', `this node has reached its limit of ${this.size} clients; ${advice}`);
  }

  opened(session: Session, caller: Caller): void {
    this.#callers.set(session, caller);
    this.#reportLevel(session);
  }

  raised(level: number): void {
    this.#raisedTo = level;
    for (const session of this.#callers.keys()) this.#reportLevel(session);
  }

  /** Only for a client whose welcome has reported a level. That may be from before its login. */
  #reportLevel(session: Session): void {
    const { clusterLevel } = namesOf(session.welcome);
    if (typeof clusterLevel === 'number' && clusterLevel < this.#raisedTo) session.send([Tag.raised, this.#raisedTo]);
  }

  callerOf(session: Session): Caller | undefined {
    return this.#callers.get(session);
  }

  /** Returns the session's caller. */
  closed(session: Session): Caller | undefined {
    const caller = this.#callers.get(session);
    this.#callers.delete(session);
    if (caller !== undefined && this.#refused > 0 && this.size <= 0.9 * this.max) {
      this.#log.info({ clients: this.size, refused: this.#refused }, 'there is room for clients again');
      this.#refused = 0;
    }
    return caller;
  }

  close(reason: string): void {
    for (const session of this.#callers.keys()) session.close(reason);
  }
}
