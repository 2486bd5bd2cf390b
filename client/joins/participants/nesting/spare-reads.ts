/**
 * Finds out whether a query has the result that it would have on a pool, by running it on a spare connection too. That connection
 * sees current rows, and none of an open nested transaction. It lacks the branch's finished writes and its settings, so the
 * comparison proves something only if those cannot affect the query. Otherwise the server must show that it uses other rows.
 *
 * Nothing proves that a hidden trigger affects a plain insert, an upsert or a write with a join. Those run only with `strict: false`.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Effect, IndirectUse } from './indirect-use.ts';
import type { Guard } from '../sql-driver.ts';
import { traitsOf, withoutAssumedTables, takesLock, type Traits } from './statement-traits.ts';

export interface Query {
  readonly text: string;
  readonly values?: unknown;
  /** The nested transactions to which it belongs. */
  readonly within?: readonly { readonly isOpen: boolean }[] | undefined;
  /** From `contextOf`, when it was sent. */
  readonly context?: unknown;
}

export interface Sent extends Query {
  readonly traits: Traits;
}

export interface OpenWrites {
  readonly queries: readonly Query[];
  readonly effects: readonly Effect[];
  /** Others have sent them inside the open transactions, whose own rows do not count. */
  readonly areOvertaking?: boolean;
  readonly depth?: OpenWork['depth'];
}

export interface HiddenTriggers {
  /** Whether one of these writes may use a table that it does not name. */
  mayRunFor(texts: readonly string[]): Promise<boolean>;
  /** True only if the branch's uncommitted rows are among those that the statement uses. */
  seesUncommitted(query: Query, limitMs: number): Promise<boolean>;
}

export interface SpareHost {
  /** Set once it is known that the server may hide triggers from this user. */
  readonly hiddenTriggers?: HiddenTriggers | undefined;
  /** The rows as text. With `spareLimitMs`, it uses a read-only spare connection. */
  rowsOf(query: Query, spareLimitMs?: number): Promise<unknown>;
  /** The same on a spare connection. It rejects if the query meets a row that an open transaction has written. */
  unwrittenRowsOf?(query: Query, limitMs: number): Promise<unknown>;
  /** Whether the open savepoints have changed none of the query's rows. They have only inserted, apart from `writes`. */
  isUntouched?(query: Query, reads: readonly Effect[], writes: OpenWrites, limitMs: number): Promise<boolean>;
}

export interface OpenWork {
  /** The number of transactions that had a savepoint when it got its own. Undefined if one may have been released since. */
  depth?: number | undefined;
  /** One of each shape. */
  readonly statements: Map<string, Traits>;
  /** Those of the kind `write`, up to `writesMax`. */
  readonly writes: Sent[];
  /** The same for queries that lock rows. At serializable, all queries do. */
  readonly locks: Sent[];
}

export const writesMax = 100;
/** A check may be repeated in several attempts. */
export const checkLimitMs = (guard: Guard): number => Math.max(1, Math.floor((guard.remainingMs?.() ?? 0) / 8));

/** The texts are parsed only when they are needed. Beyond this length, the branch may have done anything. */
const textLengthMax = 1_000_000;
const setting = /\bset_config\b|\bset\s+(?:local|session|role)\b/;
/** Locks and variables outlast a rollback. */
const lasting = /_lock\w*\s*\(|:=/;
/** These have other values on another connection. */
const sessionValue = /(?<![<@])@\w|\b(?:last_insert_id|currval|lastval)\b/;

function mayAffect({ kind, tables, isInCode }: Effect, read: ReadonlySet<string>): boolean {
  const isWrite = kind === 'insert' || kind === 'write';
  return tables === null ? isWrite || isInCode === true : isWrite && tables.some((table) => read.has(table));
}

export class SpareReads {
  readonly #host: SpareHost;
  readonly #guard: Guard;
  readonly #indirect: IndirectUse;
  /** The branch's statements, each with its nested transaction if only one has sent it. */
  readonly #sent = new Map<string, OpenWork | undefined>();
  #length = 0;

  constructor(host: SpareHost, guard: Guard, indirect: IndirectUse) {
    this.#host = host;
    this.#guard = guard;
    this.#indirect = indirect;
  }

  note(text: string, nested: OpenWork | undefined): void {
    if (!this.#sent.has(text)) this.#length += text.length;
    if (this.#length > textLengthMax) this.#sent.clear();
    else this.#sent.set(text, this.#sent.has(text) && this.#sent.get(text) !== nested ? undefined : nested);
  }

  /** `hidden`: the open nested transactions whose work the query must not see. */
  async agree(query: Query, traits: Traits, hidden: readonly OpenWork[] = []): Promise<boolean> {
    const isQuery = traits.kind === 'read' || (traits.kind === 'lock' && !takesLock(traits));
    if (!isQuery || this.#length > textLengthMax) return false;
    const reads = await this.#indirect.load([withoutAssumedTables(traits)]);
    if (reads.some((each) => each.tables === null || lasting.test(each.words))) return false;
    const tables = new Set(reads.flatMap((each) => each.tables ?? []));
    if (hidden.length > 0 && (await this.#isUntouched(query, reads, tables, hidden))) return true;
    if (reads.some((each) => sessionValue.test(each.words))) return false;
    const visible = [...this.#sent].filter(([, nested]) => nested === undefined || !hidden.includes(nested));
    const earlier = await this.#indirect.load(visible.map(([text]) => withoutAssumedTables(traitsOf(text))));
    if ([...reads, ...earlier].some((each) => setting.test(each.words))) return false;
    const affecting = earlier.filter((each) => mayAffect(each, tables));
    if (affecting.some((each) => each.tables === null)) return false;
    // The spare connection goes first, because it refuses a query with side effects, and its failure aborts nothing.
    const host = this.#host;
    const limitMs = checkLimitMs(this.#guard);
    const reading = affecting.length > 0 ? host.unwrittenRowsOf?.(query, limitMs) : host.rowsOf(query, limitMs);
    const current = await reading?.catch(() => undefined);
    this.#guard.check();
    return current !== undefined && isDeepStrictEqual(current, await host.rowsOf(query));
  }

  /** Whether the statement uses uncommitted rows that only a hidden trigger of the `open` transactions can have written. */
  async seesHiddenTrigger(query: Query, traits: Traits, open: readonly OpenWork[]): Promise<boolean> {
    const triggers = this.#host.hiddenTriggers;
    const reads = await this.#indirect.load([withoutAssumedTables(traits)]);
    if (
      triggers === undefined ||
      traits.kind === 'insert' ||
      reads.some((each) => each.tables === null || lasting.test(each.words))
    )
      return false;
    const textsOf = (isOpen: boolean): string[] =>
      [...this.#sent].filter(([, nested]) => open.includes(nested as OpenWork) === isOpen).map(([text]) => text);
    if (!(await triggers.mayRunFor(textsOf(true)))) return false;
    const visible = textsOf(false);
    const tables = new Set(reads.flatMap((each) => each.tables ?? []));
    const earlier = await this.#indirect.load(visible.map((text) => withoutAssumedTables(traitsOf(text))));
    const isWritingCode = ({ isInCode, kind }: Effect): boolean => isInCode === true && kind !== 'read';
    if (earlier.some((each) => mayAffect(each, tables) || isWritingCode(each)) || (await triggers.mayRunFor(visible)))
      return false;
    return triggers.seesUncommitted(query, checkLimitMs(this.#guard));
  }

  async #isUntouched(
    query: Query,
    reads: readonly Effect[],
    tables: ReadonlySet<string>,
    open: readonly OpenWork[],
  ): Promise<boolean> {
    if (this.#host.isUntouched === undefined || reads.some((each) => each.kind !== 'read' || setting.test(each.words)))
      return false;
    const writes = open.flatMap((each) => each.writes);
    const done = await this.#indirect.load(
      open.flatMap(({ statements }) => [...statements.values()].map(withoutAssumedTables)),
    );
    if (writes.length >= writesMax || done.some((each) => each.isInCode === true && mayAffect(each, tables)))
      return false;
    const affected = reads.filter(
      (read) => read.isInCode !== true || done.some((each) => mayAffect(each, new Set(read.tables))),
    );
    return this.#host.isUntouched(query, affected, { queries: writes, effects: done }, checkLimitMs(this.#guard));
  }
}
