/**
 * Lets the calls that wait for one key share a commit, so that a long queue does not cost a round trip for each. Their effects are
 * computed here, in order. A commit has one write or several of `add` and `expire`, and any calls that change nothing. So each written
 * value still gets a version of its own, for watches.
 *
 * If the first call is a blind write, so is the commit, and it is sent together with its neighbours. Otherwise it reads the key.
 */
import type { Caller, Offer, QueuedWrite } from '../../connection/write-queues.ts';
import type { Key } from '../../keys/keys.ts';
import { schemaVersionFor, spaceOf } from '../../keys/space.ts';
import type { TransactionOptions, WriteOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Written } from '../../transaction/single.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { instantAt, wallMsOf } from '../../wire/instants.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { dueMsOf, withFixedExpiry } from '../../wire/values/expiry.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import type { Handle } from '../handle.ts';
import { isIndexed } from '../indexes/maintenance.ts';
import { blindWrite } from './space-write.ts';

export interface State {
  readonly value: Value;
  /** Undefined for a value that is not committed yet. */
  readonly version: Version | undefined;
}

interface Change {
  readonly value: Value;
  readonly expiry?: 'given';
}

interface Applied<R> {
  readonly change?: Change;
  /** Called after the commit. It may use `written` only if there is a change. */
  readonly result: (written: Written) => R;
}

/** What a call does to its key. */
export interface Effect<R> {
  /** A `write` is blind. An `update` runs a function of the application. */
  readonly kind: 'write' | 'operation' | 'conditional' | 'update';
  /** Throws the call's error. */
  apply(before: State, key: Key): Applied<R>;
}

interface Member {
  readonly call: WaitingCall;
  readonly position: QueuedWrite;
}

type Step = Member & Applied<unknown>;

/** Limits the work that is repeated if a commit takes only the first few. */
const membersMax = 1_000;
/** For the difference between clocks. */
const expiryMarginMs = 100;

export class WaitingCall implements Offer {
  carrier: Offer['carrier'];
  onWithdrawn: (() => void) | undefined;
  readonly db: Handle;
  readonly key: Key;
  readonly effect: Effect<unknown>;
  readonly protocol: WriteOptions['protocol'];
  readonly caller: Caller;
  /** Set if the call needs a commit of its own. */
  isAlone: boolean;

  constructor(db: Handle, key: Key, effect: Effect<unknown>, options: TransactionOptions, caller: Caller) {
    this.db = db;
    this.key = key;
    this.effect = effect;
    this.protocol = options.protocol;
    this.caller = caller;
    this.isAlone = options.maxAttempts !== undefined;
  }

  share(position: QueuedWrite): boolean {
    if (this.isAlone || this.caller.isOver()) return false;
    const isBlind = this.effect.kind === 'write';
    if (!isBlind && (!position.isFirst || (position.group !== undefined && position.isRecorded === true))) return false;
    const members = this.#membersFrom(position);
    if (members.length === 1) return false;
    if (isBlind) {
      const steps = stepsOf(members, { value: null, version: undefined }, false);
      if (steps.length <= 1) return false;
      void writeTogether(this, position.enterBefore(), steps);
    } else {
      if (position.group !== undefined && members.every((each) => each.position.group === position.group)) return false;
      const mayMerge = position.isRecorded === false && !isIndexed(this.key);
      void readAndWriteTogether(this, position.enterBefore(), members, mayMerge);
    }
    return true;
  }

  withdraw(): void {
    this.onWithdrawn?.();
  }

  #membersFrom(first: QueuedWrite): Member[] {
    const members: Member[] = [{ call: this, position: first }];
    for (let next = first.nextReady; next !== undefined && members.length < membersMax; next = next.nextReady) {
      const call = next.offer;
      if (!(call instanceof WaitingCall) || call.isAlone || call.effect.kind === 'write') break;
      if (spaceOf(call.key) !== spaceOf(this.key) || call.protocol !== this.protocol) break;
      members.push({ call, position: next });
    }
    return members;
  }
}

/** The leading calls that one commit can make. */
function stepsOf(members: readonly Member[], stored: State, mayMerge: boolean): Step[] {
  const steps: Step[] = [];
  let state = stored;
  let hasChanged = false;
  let takesOperations = mayMerge;
  for (const member of members) {
    const { effect, key, caller, db } = member.call;
    if (caller.isOver()) continue;
    if (hasChanged && (effect.kind === 'update' || mayHaveExpired(db, state))) break;
    if (effect.kind === 'operation' && isOfOtherSchema(key, state.value)) break;
    let applied: Applied<unknown>;
    try {
      applied = effect.apply(state, key);
    } catch (error) {
      applied = {
        result: () => {
          throw error;
        },
      };
    }
    if (applied.change !== undefined) {
      takesOperations &&= effect.kind === 'operation';
      if (hasChanged && !takesOperations) break;
      state = { value: applied.change.value, version: undefined };
      hasChanged = true;
    }
    steps.push({ ...member, ...applied });
  }
  return steps;
}

/** Only a node decides whether such a value is still there. */
function mayHaveExpired(db: Handle, { value, version = 0 }: State, marginMs = 0): boolean {
  const nowMs = Math.max(routerOf(db).environment.clock.wallMs(), wallMsOf(version));
  return (dueMsOf(value, version || instantAt(nowMs)) ?? Infinity) <= nowMs + marginMs;
}

function isOfOtherSchema(key: Key, value: Value): boolean {
  const row = schemaVersionOf(value);
  const own = schemaVersionFor(spaceOf(key));
  return value !== null && (row.version !== own.version || row.oldestReader !== own.oldestReader);
}

const changes = (step: Step): boolean => step.change !== undefined;

/** The commit goes on for as long as any of the calls waits for it. */
function optionsFor({ db, protocol }: WaitingCall, members: readonly Member[]): WriteOptions {
  const stop = new AbortController();
  let waiting = members.length;
  for (const { call } of members) call.onWithdrawn = () => void (--waiting === 0 && stop.abort());
  const deadlineAtMs = Math.max(...members.map(({ call }) => call.caller.deadlineAtMs));
  return { timeoutMs: Math.max(1, Math.ceil(deadlineAtMs - routerOf(db).nowMs())), signal: stop.signal, protocol };
}

function settle(steps: readonly Step[], written: Written): void {
  for (const step of steps) {
    try {
      step.call.caller.resolve(step.result(written));
    } catch (error) {
      step.call.caller.reject(error);
    }
    step.position.leave();
  }
}

function fail(steps: readonly Step[], error: unknown): void {
  for (const { call, position } of steps) {
    call.caller.reject(error);
    position.leave();
  }
}

/** The write takes the place of the calls in the queue, so that the next one can follow at once. */
async function writeTogether(first: WaitingCall, position: QueuedWrite, steps: readonly Step[]): Promise<void> {
  try {
    const { value } = steps.findLast(changes)?.change as Change;
    const write = blindWrite(first.db, first.key, value, optionsFor(first, steps));
    for (const step of steps) {
      if (changes(step)) step.call.carrier = write;
      step.position.leave();
    }
    settle(steps, await write.beginAt(position));
  } catch (error) {
    fail(steps, error);
  } finally {
    position.leave();
  }
}

/** The calls stay in the queue behind the transaction. Those that it does not end are due after it. */
async function readAndWriteTogether(
  first: WaitingCall,
  position: QueuedWrite,
  members: readonly Member[],
  mayMerge: boolean,
): Promise<void> {
  const { db, key } = first;
  let steps: Step[] = [];
  const applyAll = async (tx: Transaction): Promise<void> => {
    const attempt = tx.attempt();
    attempt.isQueued = true;
    steps = [];
    // This saves the read, and the commit validates it.
    const stored = position.takeStored();
    if (attempt.number === 1 && stored !== undefined && !mayHaveExpired(db, stored, expiryMarginMs))
      tx.presumeVersion(key, stored.version, stored.value);
    const { value, version } = await tx.committedValue(key);
    if (attempt.wasCutShort) return;
    steps = stepsOf(members, { value: value && withFixedExpiry(value, version), version }, mayMerge);
    const changing = steps.filter(changes);
    const change = changing.at(-1)?.change;
    if (change?.value === null) tx.delete(key);
    else if (change !== undefined) tx.writeValue(key, change.value, change.expiry);
    for (const { call } of changing) call.carrier = tx;
    attempt.afterOutcome((outcome) => {
      if (outcome.kind === 'committed')
        settle(steps, { version: outcome.version as number, transaction: tx.name as string });
      else if (outcome.kind === 'unknown') fail(changing, outcome.error);
      else for (const { call } of changing) call.carrier = undefined;
    });
  };
  position.whenDue(undefined, () => {});
  try {
    await db.transaction(applyAll, { ...optionsFor(first, members), maxAttempts: Number.MAX_SAFE_INTEGER });
    if (steps.length === 0) for (const { call } of members) call.isAlone = true;
  } catch {
    // Each call that may be the cause finds its own error.
    const suspects = steps.some(changes) ? steps.filter(changes) : members;
    for (const { call } of suspects) call.isAlone = true;
  } finally {
    for (const { call } of members) call.onWithdrawn = undefined;
    position.leave();
  }
}
