/**
 * After a restore a job is executed again, and the sagas, runs and messages that its transaction starts must get the idempotency keys
 * that other systems have already seen. `originOf` derives them from the job. handler-origin.ts covers a handler's other transactions.
 */
import { hash } from 'node:crypto';
import type { Router } from '../../../connection/routing.ts';
import { unmarked } from '../../../keys/carried-keys.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import { idOf, isRestoredJob, orderPrefixAt, orderPrefixOf, type Envelope, type QueueKeys, type Seed } from './rows.ts';

/** A saga or run that is being started. */
export interface Start {
  readonly feature: 'saga' | 'workflow';
  readonly name: string;
  /** Undefined unless it was chosen. */
  readonly id: string | undefined;
  readonly input: Uint8Array;
}

export interface Origin {
  readonly identity: string;
  /** Sorts by the time of the job from which all this follows. Like the identity, it is the same after a restore. */
  readonly order?: string | undefined;
  /** The same database can see this origin again. See repetition.ts. */
  readonly mayRepeat?: boolean;
  /** A repetition starts it under another id, because the id contains the job's generated one. See workflow/overlap.ts. */
  readonly hasVaryingId?: boolean | undefined;
}

/** What a job, saga or run passes on to all that its transactions start. */
export interface Marks {
  readonly wasRestored: boolean;
  readonly mayRepeat: boolean;
}

export const marksOfJobs = (envelopes: readonly Envelope[]): Marks => ({
  wasRestored: envelopes.some(isRestoredJob),
  mayRepeat: envelopes.some(({ mayRepeat }) => mayRepeat),
});

/** A function combines the cause with the subject. The identity that it gives is not yet hashed. */
export type Cause = string | ((subject: string, start?: Start) => Origin);

export const resolveCause = (cause: Cause, subject: string, start?: Start): Origin =>
  typeof cause === 'string' ? { identity: `${cause}\0${subject}` } : cause(subject, start);

/** By attempt. `uses` counts the calls of `originOf` for each subject. */
const causes = new WeakMap<object, Marks & { readonly cause: Cause; readonly uses: Map<string, number> }>();

export const digest = (...parts: readonly (string | number)[]): string =>
  hash('sha256', JSON.stringify(parts)).slice(0, 32);

/** Unique to a message. Unlike a serial, it is the same if a job or schedule enqueues the message again after a restore. */
export function identityOf(queue: string, envelope: Envelope): string {
  // A worker of 0.4.0 stores no origin with an occurrence.
  return envelope.origin ?? (envelope.scheduledFor === undefined ? envelope.serial : digest(queue, idOf(envelope)));
}

/** Unrelated databases have equal schedules, so only the queue's seed tells their occurrences apart. */
export function identityOfOccurrence(worker: Worker, id: string, scheduledFor: number, seed: Seed): string {
  const queue = worker.keys.name;
  if (scheduledFor >= (seed.fromMs ?? -Infinity)) return digest(queue, id, seed.value);
  // The backup cannot tell when the upgrade came, and so not which release has run this occurrence.
  warnOnce(
    worker,
    `Queue ${queue} was restored from a backup of 0.5.0 or earlier, so its overdue schedules run with the keys of 0.5.0. ` +
      'Occurrences that a later release has already run had other idempotency keys. Check them for repeated effects.',
  );
  return digest(queue, id);
}

/** A job of 0.5.0 has none, because the runs that it starts must get their former ids. */
function orderOf(queue: string, envelope: Envelope): string | undefined {
  const { scheduledFor, origin, originOrder, serial } = envelope;
  if (scheduledFor === undefined) return originOrder ?? (origin === undefined ? orderPrefixOf(serial) : undefined);
  const hasSeed = identityOf(queue, envelope) !== digest(queue, idOf(envelope));
  return hasSeed ? orderPrefixAt(scheduledFor) : undefined;
}

export interface Worker {
  readonly keys: QueueKeys;
  readonly router: Router;
}

const warned = new WeakMap<Worker, Set<string>>();

/** For work whose idempotency keys can change or repeat. */
export function warnOnce(worker: Worker, text: string, topic = text): void {
  const topics = warned.get(worker) ?? new Set();
  if (topics.has(topic)) return;
  warned.set(worker, topics.add(topic));
  worker.router.environment.warn?.(text, 'DTP_UNSTABLE_KEYS');
}

function warn(worker: Worker, { feature, name }: Start, remedy: string): void {
  const text = `Queue ${worker.keys.name} starts the ${feature} ${name}, which can get other idempotency keys after a restore or retry.`;
  warnOnce(worker, `${text} ${remedy}`, 'start');
}

const batchMessageText = ({ keys }: Worker): string =>
  `A batch of queue ${keys.name} enqueues a message, which can get another idempotency key after a restore. ` +
  "Enqueue it in the job's own done.";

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
      else warnOnce(consumer, batchMessageText(consumer));
      common ??= digest(...envelopes.map(causeOf).sort());
      return { identity: `${common}\0${subject}`, order: orderOf(consumer.keys.name, envelopes[0] as Envelope) };
    }
    // A job that another job has enqueued again has a new generated id. A saga's keys depend on its id, unlike those of a run.
    if (start?.feature === 'saga' && owner.origin !== undefined && subject.includes(owner.serial))
      warn(consumer, start, 'Its id contains the generated id of the job. Enqueue that job with an id.');
    return {
      identity: `${causeOf(owner)}\0${subject.replaceAll(owner.serial, '\0job')}`,
      order: orderOf(consumer.keys.name, owner),
      hasVaryingId: owner.mayRepeat && subject.includes(owner.serial),
    };
  };
}

export function ownerOf({ id, input }: Start, envelopes: readonly Envelope[]): Envelope | undefined {
  const named = envelopes.find((each) => idOf(each) === id || id?.includes(each.serial));
  if (named !== undefined) return named;
  const content = unmarked(input);
  const equal = envelopes.filter(({ body }) => Buffer.compare(unmarked(body), content) === 0);
  return equal.length === 1 ? equal[0] : undefined;
}

/** `cause` must come from stored data, and at most one transaction with it may commit. */
export function setOrigin(tx: Transaction, cause: Cause, marks: Marks): void {
  causes.set(tx.attempt(), { cause, uses: new Map(), ...marks });
}

/** Undefined if the transaction is not that of a job. */
export const hasRestoredOrigin = (tx: Transaction): boolean | undefined => causes.get(tx.attempt())?.wasRestored;

export const hasOrigin = (tx: Transaction): boolean => causes.has(tx.attempt());

/**
 * Undefined if the transaction is not that of a job. The identity has 32 hexadecimal digits. `subject` names what is started. Only calls
 * with the same subject depend on their order, so without a chosen id the subject should include `contentOf` the input.
 */
export function originOf(tx: Transaction, subject: string, start?: Start): Origin | undefined {
  const found = causes.get(tx.attempt());
  if (found === undefined) return undefined;
  const use = found.uses.get(subject) ?? 0;
  found.uses.set(subject, use + 1);
  const origin = resolveCause(found.cause, subject, start);
  return { ...origin, identity: digest(origin.identity, use), mayRepeat: found.mayRepeat };
}

export const contentOf = (encoded: Uint8Array): string => hash('sha256', unmarked(encoded));

export const subjectOf = ({ feature, name, id, input }: Start): string =>
  `${feature}\0${name}\0${id ?? `\0${contentOf(input)}`}`;

export const originOfStart = (tx: Transaction, start: Start): Origin | undefined =>
  hasOrigin(tx) ? originOf(tx, subjectOf(start), start) : undefined;
