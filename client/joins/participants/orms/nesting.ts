/**
 * The transactions that an ORM nests in its own. The ORM sends the savepoints, and any statement belongs to the latest of them, as in
 * the ORM's own transaction. This module adds two things: overlapping transactions wait in a queue, and local settings end with theirs.
 *
 * A transaction that starts inside the callback of another must not wait for it. The callback may start it on the outer object, so
 * only the async context tells the two cases apart.
 */
import { AsyncLocalStorage } from 'node:async_hooks';

export interface LocalSettings {
  /** It has changed settings, which would apply to the statements of others. */
  readonly hasSettings: boolean;
  /** It sees each statement first. */
  prepareFor(statement: { readonly text: string; readonly values?: unknown }): Promise<void>;
  /** Restores the earlier values. */
  end(): Promise<void>;
}

/** An async context outlives its transaction, so it holds only this mark and not the transaction's data. */
interface Mark {
  isOpen: boolean;
}

export type Enclosing = ReadonlySet<Mark>;

export interface Level {
  readonly mark: Mark;
  /** The transactions in which it began, of any connection. */
  readonly ancestors: Enclosing;
  readonly settings: LocalSettings | undefined;
  hasCallback: boolean;
  /** Another transaction has stopped waiting for it. */
  isOvertaken: boolean;
  /** It began beside an open transaction. */
  readonly isOvertaking: boolean;
  /** A rollback would undo the work of another transaction. */
  isMixed: boolean;
  /** Its statements so far. */
  readonly texts: Set<string>;
  /** Another transaction has used its rows meanwhile, so a further statement could lose an update. */
  isDisturbed: boolean;
}

const none: Enclosing = new Set();
const context = new AsyncLocalStorage<Enclosing>();

/** The transactions to which the calling code belongs. */
export function enclosingLevels(parent?: Level): Enclosing {
  const current = context.getStore() ?? none;
  return parent === undefined ? current : new Set([...current, ...parent.ancestors, parent.mark]);
}

export function runInLevel<T>(level: Level, work: () => T): T {
  return context.run(new Set([...level.ancestors, level.mark]), work);
}

/** The open transactions of one connection. */
export class OrmNesting {
  /** In the order of their savepoints. */
  readonly #open: Level[] = [];

  get innermost(): Level | undefined {
    return this.#open.at(-1);
  }

  get hasRunningCallback(): boolean {
    return this.#open.some(({ hasCallback }) => hasCallback);
  }

  /** Whether a transaction that starts inside `enclosing` must wait, and whether it may overtake the others if they stall. */
  accessOf(enclosing: Enclosing): 'free' | 'overtaking' | 'conflicting' {
    const others = this.#othersOf(enclosing);
    if (others.some(({ settings }) => settings?.hasSettings === true)) return 'conflicting';
    return others.every(({ isOvertaken }) => isOvertaken) ? 'free' : 'overtaking';
  }

  /** Notes that a transaction starts inside `enclosing`. True if others are open. */
  overtake(enclosing: Enclosing): boolean {
    const others = this.#othersOf(enclosing);
    for (const other of others) other.isOvertaken = other.isMixed = true;
    return others.length > 0;
  }

  open(enclosing: Enclosing, settings: LocalSettings | undefined, isBesideOthers: boolean): Level {
    const isOvertaking = this.overtake(enclosing) || isBesideOthers;
    const state = { hasCallback: true, isOvertaken: false, isMixed: false, isDisturbed: false };
    // Transactions that start each other would otherwise form an endless chain.
    const ancestors = new Set([...enclosing].filter(({ isOpen }) => isOpen));
    const level = { mark: { isOpen: true }, ancestors, settings, isOvertaking, texts: new Set<string>(), ...state };
    this.#open.push(level);
    return level;
  }

  close(level: Level): void {
    level.mark.isOpen = false;
    const index = this.#open.indexOf(level);
    for (const later of this.#open.slice(index + 1)) later.isMixed ||= later.isOvertaking;
    this.#open.splice(index, 1);
  }

  /** Notes a statement that was sent inside `enclosing`. Returns whether a rollback there would undo the work of others. */
  note(enclosing: Enclosing): boolean {
    for (const other of this.#othersOf(enclosing)) other.isMixed ||= other.isOvertaking;
    return (this.#open.findLast((level) => enclosing.has(level.mark)) ?? this.innermost)?.isMixed === true;
  }

  /**
   * Resolves to whether the statement leaves a result that taking turns could have given too. `isInOther`: it belongs to a transaction
   * that is not an ORM's.
   */
  async keepsOrder(
    enclosing: Enclosing,
    text: string,
    isInOther: boolean,
    conflictsWith: (earlier: readonly string[]) => Promise<boolean>,
  ): Promise<boolean> {
    const own = this.#open.filter((level) => enclosing.has(level.mark));
    for (const { texts } of own) texts.add(text);
    for (const other of own.length > 0 || isInOther ? this.#othersOf(enclosing) : [])
      if (other.isOvertaken || other.isOvertaking) other.isDisturbed ||= await conflictsWith([...other.texts]);
    return !own.some(({ isDisturbed }) => isDisturbed);
  }

  #othersOf(enclosing: Enclosing): Level[] {
    return this.#open.filter((level) => !enclosing.has(level.mark));
  }
}
