/**
 * Who holds which key of this replica: shared locks for keys read, exclusive ones for keys written, from a vote until the
 * outcome is known here. A vote never waits for a lock (it is a NO with the holder's name). Others may: a read that must see
 * what the holder writes, and a coordinator that would rather start when nobody is in the way.
 */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { TransientMap } from '../../../client/wire/transient.ts';
import { invariant } from '../../invariant.ts';

interface Waiter {
  readonly exclusive: boolean;
  readonly action: () => void;
  readonly isOver: () => boolean;
}

interface Lock<Holder> {
  writer: Holder | null;
  readers: Holder[];
  waiters: Waiter[];
  /** At so many it is looked whether they all wait still. */
  crowd: number;
}

const crowdMin = 64;
/** Shared by all locks, so nothing is pushed to an empty list. Most locks have no waiters and at most one reader. */
const none: never[] = [];

export class LockTable<Holder> {
  readonly #locks = new TransientMap<Key, Lock<Holder>>();

  get size(): number {
    return this.#locks.size;
  }

  /** Who keeps others from reading this key (`exclusive` false) or from writing it (true), if anybody. */
  holderOf(key: Key, exclusive: boolean): Holder | null {
    const lock = this.#locks.get(key);
    if (lock === undefined) return null;
    return lock.writer ?? (exclusive ? (lock.readers[0] ?? null) : null);
  }

  /** Precondition: nobody else writes it. */
  lockShared(key: Key, holder: Holder): void {
    const lock = this.#lockOf(key);
    invariant(lock.writer === null || lock.writer === holder, 'a shared lock on what somebody else writes');
    // Mostly it is the only one, and an array that is pushed to takes room for 17.
    if (lock.readers.length === 0) lock.readers = [holder];
    else lock.readers.push(holder);
  }

  /** Precondition: nobody else reads or writes it. */
  lockExclusive(key: Key, holder: Holder): void {
    const lock = this.#lockOf(key);
    invariant(lock.writer === null || lock.writer === holder, 'an exclusive lock on what somebody else writes');
    for (const reader of lock.readers) invariant(reader === holder, 'an exclusive lock on what somebody else reads');
    lock.writer = holder;
  }

  /** Gives up what `holder` has on this key; who waited for that is added to `ready`, to be run when all keys are released. */
  release(key: Key, holder: Holder, ready: (() => void)[]): void {
    const lock = this.#locks.get(key);
    if (lock === undefined) return;
    if (lock.writer === holder) lock.writer = null;
    const at = lock.readers.indexOf(holder);
    if (at >= 0 && lock.readers.length === 1) lock.readers = none;
    else if (at >= 0) lock.readers.splice(at, 1);
    if (lock.writer !== null) return;
    if (lock.waiters.length > 0) {
      const free = lock.readers.length === 0;
      for (const waiter of lock.waiters) if (free || !waiter.exclusive) ready.push(waiter.action);
      lock.waiters = free ? [] : lock.waiters.filter((waiter) => waiter.exclusive);
    }
    if (lock.readers.length === 0) this.#locks.delete(key);
  }

  /**
   * Runs `action` once, when `holderOf` would say null: at once if it does now. By the time it runs the key may be taken again.
   * `isOver` says whether nobody wants that any more. A lock may be held for hours, while a majority of some other key of its
   * holder is away; those who came and gave up must not pile up behind it.
   */
  whenFree(key: Key, exclusive: boolean, action: () => void, isOver: () => boolean): void {
    if (this.holderOf(key, exclusive) === null) return action();
    const lock = this.#lockOf(key);
    if (lock.waiters.length >= lock.crowd) {
      lock.waiters = lock.waiters.filter((waiter) => !waiter.isOver());
      lock.crowd = Math.max(crowdMin, 2 * lock.waiters.length);
    }
    if (lock.waiters.length === 0) lock.waiters = [{ exclusive, action, isOver }];
    else lock.waiters.push({ exclusive, action, isOver });
  }

  #lockOf(key: Key): Lock<Holder> {
    let lock = this.#locks.get(key);
    if (lock === undefined) this.#locks.set(key, (lock = { writer: null, readers: none, waiters: none, crowd: crowdMin }));
    return lock;
  }
}
