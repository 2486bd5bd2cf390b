/** Dead letters as the application sees them, and its hook for new ones. */
import { invalid } from '../../../options.ts';
import { decodeValue } from '../../../wire/values/values.ts';
import type { Transaction } from '../../../transaction-api.ts';
import { isTransient, type Consumer } from './consumer.ts';
import { errorKindOf } from './error-kinds.ts';
import { errorText } from '../error-text.ts';
import { withOrigin } from '../rows/handler-origin.ts';
import { identityOf } from '../rows/origin.ts';
import { isRefusal, verdictOn } from './outage.ts';
import {
  attemptsOf,
  idOf,
  isRestoredJob,
  timeOf,
  type AttemptError,
  type Envelope,
  type LastFailure,
} from '../rows/rows.ts';

export interface DeadLetter {
  /** The id that `enqueue` returned. */
  readonly id: string;
  /** As stored, without validation. */
  readonly message: unknown;
  /** When the message was enqueued. */
  readonly enqueuedAt: Date;
  /** How often the job was tried. */
  readonly attempts: number;
  /** The last ten errors, oldest first. */
  readonly errors: readonly AttemptError[];
}

export type DeadLetterListener = (tx: Transaction, letter: DeadLetter) => unknown;

export function deadLetterOf(envelope: Envelope): DeadLetter {
  const { body, serial, errors = [] } = envelope;
  const enqueuedAt = new Date(timeOf(serial));
  const letter = { id: idOf(envelope), enqueuedAt, attempts: attemptsOf(envelope) };
  try {
    return { ...letter, message: decodeValue(body), errors };
  } catch (error) {
    // One damaged message must not hide the others.
    const message = `The message cannot be decoded: ${errorText(error)}`;
    return { ...letter, message: undefined, errors: [...errors, { at: enqueuedAt, message }] };
  }
}

const roundsMax = 3;

/** Writes that can never commit must not keep a job claimed, so after a few rounds its dead letter is stored without them. */
export class DeadLetterHook {
  readonly #consumer: Consumer;
  readonly #listener: DeadLetterListener | undefined;
  readonly #outageMs: number;
  /** By serial. `errors` are those that count. */
  readonly #failed = new Map<string, { readonly errors: readonly unknown[]; readonly lastFailure: LastFailure }>();

  constructor(consumer: Consumer, outageMs: number, listener: DeadLetterListener | undefined) {
    if (listener !== undefined && typeof listener !== 'function') throw invalid('onDeadLetter', 'a function', listener);
    this.#consumer = consumer;
    this.#outageMs = outageMs;
    this.#listener = listener;
  }

  /** Resolves to the reason if the listener was given up. */
  async run(tx: Transaction, envelope: Envelope): Promise<Error | undefined> {
    const listener = this.#listener;
    if (listener === undefined) return undefined;
    const { serial } = envelope;
    const errors = this.#failed.get(serial)?.errors ?? [];
    let isRunning = false;
    tx.attempt().afterOutcome((outcome) => {
      if (outcome.kind === 'committed') this.#failed.delete(serial);
      if (outcome.kind === 'failed') void this.#noteFailure(envelope, outcome.error, isRunning);
    });
    if (errors.length >= roundsMax) return new Error('onDeadLetter did not commit', { cause: errors.at(-1) });
    isRunning = true;
    try {
      // Not `setOrigin`: a dead letter that is retried can come here again.
      const cause = `${identityOf(this.#consumer.keys.name, envelope)} dead`;
      const scope = { router: this.#consumer.router, causeIn: () => cause, wasRestored: isRestoredJob(envelope) };
      await this.#consumer.inOwnContext(() => withOrigin(scope, () => listener(tx, deadLetterOf(envelope))));
    } finally {
      isRunning = false;
    }
    return undefined;
  }

  async #noteFailure(envelope: Envelope, error: unknown, isInListener: boolean): Promise<void> {
    // The hooks of the listener's branches come after this one, and they make the notes on the error.
    await Promise.resolve();
    const { errors = [], lastFailure: previous = envelope.lastFailure } = this.#failed.get(envelope.serial) ?? {};
    const { kind, lastFailure } = verdictOn(this.#consumer, error, previous, this.#outageMs);
    const isAtFault = errorKindOf(error) !== 'unready' && (isInListener || isRefusal(error) || !isTransient(error));
    const counts = kind === undefined ? isAtFault : kind === 'job';
    this.#failed.set(envelope.serial, { errors: counts ? [...errors.slice(-roundsMax), error] : errors, lastFailure });
  }
}
