/**
 * Where the logic puts what it has to say to nodes, itself included.
 *
 * A message to oneself is not handled at once: the handler that says it may be in the middle of a change. It waits until
 * the present piece of work is done. Every entrance from outside (a frame, a timer, a finished write) runs inside
 * `during`, at whose end the messages to oneself are handled, one after another.
 */
import { knobs } from '../../client/wire/knobs.ts';
import type { Message } from '../../client/wire/messages/messages.ts';

export interface Outbox {
  /** Sends to a member, or to oneself. False if there is no session with it: then nothing was sent, nor will be. */
  send(to: string, message: Message): boolean;
  /** Is there a session with it? Always true for oneself. */
  isUp(node: string): boolean;
  /** Absent where nothing is measured, as in the explorer. */
  readonly distances?: Distances | undefined;
}

export interface Distances {
  /** The round trip without queueing: 0 for oneself and while it cannot be told from noise, and infinite without a session. */
  msTo(node: string): number;
  /** How much longer than this node's the other's flushes clearly take. */
  extraFlushMs(node: string): number;
  /** How much longer than usual a round trip takes now. */
  queueingMs(node: string): number;
  /** Whether the verdict on another node is not `prompt` (verdict.ts). */
  isAvoided(node: string): boolean;
  /** The members of a group, the nearest first. Equally near ones are in the order of `preferred`. */
  nearestFirst(members: readonly string[], preferred: readonly string[]): readonly string[];
  /** The order in which these coordinators take contended keys. */
  leadersOf(coordinators: readonly string[]): readonly string[];
}

/** Whether a read that has waited this long for a majority should ask the member too. */
export function isWorthHedging({ distances }: Outbox, member: string, waitedMs: number): boolean {
  if (distances === undefined) return true;
  // Hedging the reads that merely queue would double the load.
  const extraMs = distances.isAvoided(member) ? knobs.routes.hedgeToAvoidedMs : 0;
  return waitedMs >= knobs.timeouts.factor * distances.queueingMs(member) + extraMs;
}

export class Loopback {
  readonly #handle: (message: Message) => void;
  readonly #queue: Message[] = [];
  #depth = 0;

  constructor(handle: (message: Message) => void) {
    this.#handle = handle;
  }

  push(message: Message): void {
    this.#queue.push(message);
  }

  /** Runs `work`, then handles what it said to ourselves, and what that led to. */
  during(work: () => void): void {
    this.#depth++;
    work();
    this.#depth--;
    if (this.#depth > 0) return;
    this.#depth++;
    for (let message = this.#queue.shift(); message !== undefined; message = this.#queue.shift()) this.#handle(message);
    this.#depth--;
  }
}
