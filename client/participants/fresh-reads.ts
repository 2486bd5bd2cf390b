/**
 * Above read committed, a branch has one snapshot. On a pool, each transaction would get a new one. So a statement of a nested
 * transaction is made to read current rows, or is refused.
 */
import { IndirectUse, type Definition } from './indirect-use.ts';
import { probeMark } from './lender.ts';
import type { Guard } from './sql-driver.ts';
import { takesLock, traitsOf, type Traits } from './statement-traits.ts';

export const hasSnapshot = (level: string | undefined): boolean =>
  level === 'repeatable read' || level === 'serializable';

/** An upsert that meets a newer row fails with a serialization error, so it does not depend on the snapshot. */
const usesRows = /\b(?:select|perform|(?<!do )update|delete|merge)\b|^table\b/;

export interface SnapshotHost {
  /** The application accepts one snapshot for the whole branch. */
  readonly sharedSnapshot: boolean;
  /** The names are in lower case. For `snapshot`, it may omit what never reads the snapshot. */
  definitions(names: readonly string[], purpose: 'overlap' | 'snapshot'): Promise<readonly Definition[]>;
  /** For a server that takes the snapshot at the start: begins the branch again. Precondition: it has run no statement. */
  readonly restart?: (() => Promise<void>) | undefined;
  /** For a server whose writes and locking reads ignore the snapshot: the query as such a read, if it can be one. */
  asCurrentRead?(text: string): string | undefined;
}

export class FreshReads {
  readonly #host: SnapshotHost;
  readonly #guard: Guard;
  readonly #indirect: IndirectUse;
  /** A statement has made the snapshot final. */
  #isFixed = false;

  constructor(host: SnapshotHost, guard: Guard) {
    this.#host = host;
    this.#guard = guard;
    this.#indirect = new IndirectUse(guard, (names) => host.definitions(names, 'snapshot'));
  }

  /** Whether the next statement would read a snapshot that is older than itself. */
  isOld(level: string | undefined): boolean {
    const locksAllReads = level === 'serializable' && this.#host.asCurrentRead !== undefined;
    return this.#isFixed && hasSnapshot(level) && !locksAllReads && !this.#host.sharedSnapshot;
  }

  /** Precondition: the branch has no savepoint. */
  async renew(level: string): Promise<void> {
    if (!this.#isFixed && hasSnapshot(level) && !this.#host.sharedSnapshot) await this.#host.restart?.();
  }

  note(text: string): void {
    if (text.endsWith(probeMark)) return;
    if (this.#host.asCurrentRead === undefined) this.#isFixed = true;
    if (this.#isFixed || !/\b(?:select|call)\b/i.test(text)) return;
    const traits = traitsOf(text);
    this.#isFixed = traits.tables === null ? !takesLock(traits) : traits.tables.length > 0;
  }

  /** The text to send for a statement that must not read the snapshot. */
  async withoutSnapshot(text: string, traits: Traits): Promise<string> {
    const host = this.#host;
    const isQuery = traits.kind === 'read' || traits.kind === 'lock';
    if (host.asCurrentRead !== undefined && !isQuery && !traits.words.startsWith('call')) return text;
    const effects = await this.#indirect.load([traits]);
    const pattern = host.asCurrentRead === undefined ? usesRows : /\bselect\b/;
    const reads = effects.filter((effect) =>
      effect.tables === null ? effect !== traits : effect.tables.length > 0 && pattern.test(effect.words),
    );
    if (reads.length === 0) return text;
    const current = reads.some(({ isInCode }) => isInCode) ? undefined : host.asCurrentRead?.(text);
    if (current !== undefined) return current;
    throw this.#guard.refuse(
      'a statement expects current rows, but would read the older snapshot of the joined transaction.',
      "Create the participant with isolation: 'read committed', or accept one snapshot with sharedSnapshot: true.",
    );
  }
}
