/**
 * Code that expects a pool may take a session lock, commit a write, and release the lock. In a branch the write is not committed by
 * then, so the lock's next holder would not see it. The lock is therefore kept until the branch ends.
 */
import type { Guard } from './sql-driver.ts';
import { isWriting, type Traits } from './statement-traits.ts';

const lock = /\b(?:pg_(?:try_)?advisory_lock\w*|get_lock)\s*\(/i;
const unlock = /\b(?:pg_advisory_unlock\w*|release_lock|release_all_locks)\s*\(/i;
/** A statement that does nothing else. */
const loneUnlock =
  /^(?:select|do)\s+[\w.]*(?:_unlock|_unlock_shared|release_lock)\s*\((?:[^()]|\([^()]*\))*\)(?:\s+(?:as\s+)?\w+)?[\s;]*$/;

export interface LockHost {
  /** Holds the lock that this statement is about to release, until the branch ends. */
  keepLock(text: string, values: unknown): Promise<void>;
}

export class SessionLocks {
  readonly #host: LockHost;
  readonly #guard: Guard;
  /** `guards`: a write has followed it. */
  #state: 'none' | 'taken' | 'guards' = 'none';

  constructor(host: LockHost, guard: Guard) {
    this.#host = host;
    this.#guard = guard;
  }

  /** `isNested`: the rollback of a savepoint could still release what `keepLock` takes. */
  async around<T>(
    { text, values }: { readonly text: string; readonly values?: unknown },
    traits: () => Traits,
    isNested: boolean,
    send: () => Promise<T>,
  ): Promise<T> {
    const calls = (pattern: RegExp): boolean => pattern.test(text) && pattern.test(traits().words);
    if (this.#state === 'none' && calls(lock)) this.#state = 'taken';
    if (this.#state === 'none') return send();
    if (['insert', 'write'].includes(traits().kind) && (traits().tables !== null || isWriting(traits())))
      this.#state = 'guards';
    if (this.#state === 'taken' || !calls(unlock)) return send();
    if (!isNested && loneUnlock.test(traits().words)) return this.#host.keepLock(text, values).then(send);
    // Otherwise the lock would stay on a pooled connection.
    await send();
    throw this.#guard.refuse(
      'a session lock was released before the commit of the writes that it guards.',
      'Release it by name, in a statement of its own outside nested transactions.',
    );
  }
}
