/**
 * Identifies what a job's transaction starts. After a restore the job runs again, and the sagas, runs and messages that it starts must
 * get the idempotency keys that other systems have already seen.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { hash } from 'node:crypto';
import type { Router } from '../../../connection/routing.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import { idOf, type Envelope, type QueueKeys } from './rows.ts';

/** A saga or run that is being started. */
export interface Start {
  readonly feature: 'saga' | 'workflow';
  readonly name: string;
  /** Undefined unless it was chosen. */
  readonly id: string | undefined;
  readonly input: Uint8Array;
}

/** A function gives the text that stands for the cause and the subject together. */
type Cause = string | ((subject: string, start?: Start) => string);

const textOf = (cause: Cause, subject: string, start?: Start): string =>
  typeof cause === 'string' ? `${cause}\0${subject}` : cause(subject, start);

/** By attempt. `uses` counts the calls of `originOf` for each subject. */
const causes = new WeakMap<object, { readonly cause: Cause; readonly uses: Map<string, number> }>();

const digest = (...parts: readonly (string | number)[]): string => hash('sha256', JSON.stringify(parts)).slice(0, 32);

/** Unique to a message. Unlike a serial, it is the same if a job or schedule enqueues the message again after a restore. */
export function identityOf(queue: string, envelope: Envelope): string {
  return envelope.scheduledFor === undefined ? (envelope.origin ?? envelope.serial) : digest(queue, idOf(envelope));
}

interface Worker {
  readonly keys: QueueKeys;
  readonly router: Router;
}

const warned = new WeakSet<Worker>();

function warn(worker: Worker, { feature, name }: Start, remedy: string): void {
  if (warned.has(worker)) return;
  warned.add(worker);
  worker.router.environment.warn?.(
    `Queue ${worker.keys.name} starts the ${feature} ${name}, which can get other idempotency keys after a restore. ${remedy}`,
  );
}

/** A batch can have other members after a restore, so a start counts as caused by the one job whose id or message it has. */
export function causeOfJobs(
  consumer: Worker,
  envelopes: readonly Envelope[],
  causeOf = (envelope: Envelope): string => identityOf(consumer.keys.name, envelope),
): Cause {
  let common: string | undefined;
  return (subject, start) => {
    const owner = envelopes.length === 1 ? envelopes[0] : start && ownerOf(start, envelopes);
    if (owner === undefined) {
      if (start !== undefined)
        warn(consumer, start, "In a batch, start it with { id: job.id }, or in the job's own done.");
      return textOf((common ??= digest(...envelopes.map(causeOf).sort())), subject);
    }
    // A job that another job has enqueued again has a new generated id. A saga's keys depend on its id, unlike those of a run.
    if (start?.feature === 'saga' && owner.origin !== undefined && subject.includes(owner.serial))
      warn(consumer, start, 'Its id contains the generated id of the job. Enqueue that job with an id.');
    return textOf(causeOf(owner), subject.replaceAll(owner.serial, '\0job'));
  };
}

function ownerOf({ id, input }: Start, envelopes: readonly Envelope[]): Envelope | undefined {
  const named = envelopes.find((each) => idOf(each) === id || id?.includes(each.serial));
  if (named !== undefined) return named;
  const equal = envelopes.filter(({ body }) => Buffer.compare(body, input) === 0);
  return equal.length === 1 ? equal[0] : undefined;
}

/** `cause` must come from stored data, and at most one transaction with it may commit. */
export function setOrigin(tx: Transaction, cause: Cause): void {
  causes.set(tx.attempt(), { cause, uses: new Map() });
}

export const hasOrigin = (tx: Transaction): boolean => causes.has(tx.attempt());

/**
 * 32 hexadecimal digits, or undefined if the transaction is not that of a job. `subject` names what is started. Only calls with the
 * same subject depend on their order, so without a chosen id the subject should include `contentOf` the input.
 */
export function originOf(tx: Transaction, subject: string, start?: Start): string | undefined {
  const found = causes.get(tx.attempt());
  if (found === undefined) return undefined;
  const use = found.uses.get(subject) ?? 0;
  found.uses.set(subject, use + 1);
  return digest(textOf(found.cause, subject, start), use);
}

export const contentOf = (encoded: Uint8Array): string => hash('sha256', encoded);

/** The running handler or step. `uses` counts the transactions that have committed a start, by subject. */
const scopes = new AsyncLocalStorage<{
  readonly cause: Cause;
  readonly onUse: (() => void) | undefined;
  uses?: Map<string, number>;
}>();

/** Gives an origin to the transactions that a handler makes by itself. `onUse` is called when one has committed a start. */
export function withOrigin<R>(cause: Cause, fn: () => R, onUse?: () => void): R {
  return scopes.run({ cause, onUse }, fn);
}

/** Also works outside `done`. Such a transaction commits again with each attempt, so only a chosen id makes it the same start. */
export function originOfStart(tx: Transaction, start: Start): string | undefined {
  const { feature, name, id, input } = start;
  if (id === undefined)
    return hasOrigin(tx) ? originOf(tx, `${feature}\0${name}\0\0${contentOf(input)}`, start) : undefined;
  const subject = `${feature}\0${name}\0${id}`;
  const scope = scopes.getStore();
  if (hasOrigin(tx) || scope === undefined) return originOf(tx, subject, start);
  const uses = (scope.uses ??= new Map<string, number>());
  const use = uses.get(subject) ?? 0;
  tx.attempt().afterOutcome(({ kind }) => {
    if (kind !== 'committed') return;
    uses.set(subject, use + 1);
    scope.onUse?.();
  });
  return digest('handler', textOf(scope.cause, subject, start), use);
}
