/**
 * The coordinator's queue: transactions on the same keys wait their turn here instead of aborting one another at the replicas.
 * A transaction has its turn when nobody has it who conflicts with it at one of its keys; readers share.
 *
 * First come, first served, strictly, would waste most of what the keys could bear: who is first at one key and waits for
 * another would keep that one idle, and those behind it theirs. So whoever may go at once goes, also past others that wait -
 * but nobody is passed by more than so many: from then on all who conflict with it and came later wait until it has had its
 * turn. On ten keys, with transactions of two, that doubles what goes on at once, and the longest wait gets shorter.
 *
 * The first of all who wait is passed by nobody for ever and waits for nobody but those whose turn it is, so nobody waits in a
 * circle. This is a courtesy among transactions that happen to meet in one process. Safety never depends on it.
 */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { TransientMap } from '../../../client/wire/transient.ts';
import { invariant } from '../../invariant.ts';

export interface Place {
  /** Each key once. */
  readonly keys: readonly Key[];
  /** Parallel to `keys`. */
  readonly exclusive: readonly boolean[];
  /** Called when the place has its turn: during `enter`, or later when somebody leaves. */
  onTurn: () => void;
}

/** So often one who waits is passed. */
export const passedMax = 16;
/** How many of those who wait for a key are looked at when somebody leaves it; the others have these before them. */
export const lookedAtMax = 32;

const unset = (): void => invariant(false, 'a turn that nobody waits for');
const noKeys: readonly Key[] = [];

interface Entrant {
  readonly place: Place;
  /** In order of arrival. */
  readonly order: number;
  hasTurn: boolean;
  /** The keys that are its own for its turn; none before. */
  holds: readonly Key[];
  passed: number;
}

interface Waiter {
  readonly entrant: Entrant;
  readonly exclusive: boolean;
}

interface KeyLine {
  /** Those whose turn it is: one, or readers. */
  using: number;
  exclusive: boolean;
  /** In order of arrival. */
  readonly waiting: Waiter[];
}

export class KeyQueue {
  readonly #lines = new TransientMap<Key, KeyLine>();
  readonly #entrants = new TransientMap<Place, Entrant>();
  #lastOrder = 0;
  /** Whose turn it is and who does not know yet; null while nobody is being told. */
  #ready: Entrant[] | null = null;

  /** Returns the first of its keys at which others come before it; null if it has its turn. */
  enter(place: Place): Key | null {
    const isFree = !place.keys.some((key) => this.#lines.has(key));
    const entrant: Entrant = { place, order: ++this.#lastOrder, hasTurn: isFree, holds: isFree ? place.keys : noKeys, passed: 0 };
    this.#entrants.set(place, entrant);
    if (isFree) {
      // The usual case needs no list of waiters.
      place.keys.forEach((key, i) => this.#lines.set(key, { using: 1, exclusive: place.exclusive[i] as boolean, waiting: [] }));
      place.onTurn();
      return null;
    }
    place.keys.forEach((key, i) => this.#lineOf(key).waiting.push({ entrant, exclusive: place.exclusive[i] as boolean }));
    const obstacle = this.#obstacleOf(entrant);
    if (obstacle !== null) return obstacle;
    this.#giveTurn(entrant);
    place.onTurn();
    return null;
  }

  leave(place: Place): void {
    const entrant = this.#entrants.get(place);
    if (entrant === undefined) return;
    this.#entrants.delete(place);
    if (!entrant.hasTurn) for (const key of place.keys) removeFrom(this.#lines.get(key) as KeyLine, entrant);
    for (const key of entrant.holds) stopUsing(this.#lines.get(key) as KeyLine);
    this.#wake(entrant.hasTurn ? entrant.holds : place.keys);
  }

  /**
   * Whoever has a turn goes on with another place: of its keys it has those that it had before, and those at which it is in nobody's
   * way. For the others it waits for nobody, or two might wait for each other. Returns whether it has them all.
   *
   * At the keys that it already held it does not overtake waiters again: that would halve the concurrency on hot keys.
   */
  change(held: Place, place: Place): boolean {
    const entrant = this.#entrants.get(held) as Entrant;
    this.#entrants.delete(held);
    for (const key of entrant.holds) stopUsing(this.#lines.get(key) as KeyLine);
    const before = new Set(entrant.holds);
    const holds: Key[] = [];
    this.#entrants.set(place, { ...entrant, place, holds });
    place.keys.forEach((key, i) => {
      const line = this.#lineOf(key);
      const exclusive = place.exclusive[i] as boolean;
      if (line.using > 0 && (line.exclusive || exclusive)) return;
      if (!before.has(key) && line.waiting.some((waiter) => waiter.entrant.passed >= passedMax && (waiter.exclusive || exclusive))) return;
      holds.push(key);
      use(line, exclusive, before.has(key) ? 0 : line.waiting.length);
    });
    for (const key of place.keys) before.add(key);
    this.#wake([...before]);
    return holds.length === place.keys.length;
  }

  /** Somebody has left these keys, or may have. */
  #wake(keys: readonly Key[]): void {
    let isAwaited = false;
    for (const key of keys) {
      const line = this.#lines.get(key) as KeyLine;
      if (line.waiting.length > 0) isAwaited = true;
      else if (line.using === 0) this.#lines.delete(key);
    }
    if (!isAwaited) return;
    const ready = this.#ready ?? [];
    this.#giveTurns(keys, ready);
    // Whoever gets the turn may leave at once, and so may the next: told one within the other, a long queue would exhaust the stack.
    if (this.#ready !== null) return;
    this.#ready = ready;
    for (const next of ready) if (this.#entrants.get(next.place) === next) next.place.onTurn();
    this.#ready = null;
  }

  /** To all who wait for one of these keys, and for nobody any more; the first first. */
  #giveTurns(keys: readonly Key[], ready: Entrant[]): void {
    const candidates = new Set<Entrant>();
    for (const key of keys) {
      const line = this.#lines.get(key);
      if (line === undefined || (line.using > 0 && line.exclusive)) continue;
      for (let i = 0; i < line.waiting.length && i < lookedAtMax; i++) candidates.add((line.waiting[i] as Waiter).entrant);
    }
    for (const entrant of [...candidates].sort((a, b) => a.order - b.order)) {
      if (this.#obstacleOf(entrant) !== null) continue;
      this.#giveTurn(entrant);
      ready.push(entrant);
    }
  }

  /** The first of its keys that it may not have now; null if there is none. */
  #obstacleOf(entrant: Entrant): Key | null {
    const { keys, exclusive } = entrant.place;
    for (let i = 0; i < keys.length; i++) {
      const { using, exclusive: isUsedAlone, waiting } = this.#lines.get(keys[i] as Key) as KeyLine;
      if (using > 0 && (isUsedAlone || exclusive[i] === true)) return keys[i] as Key;
      for (let w = 0; waiting[w]?.entrant !== entrant; w++) {
        const before = waiting[w] as Waiter;
        if (w === lookedAtMax || (before.entrant.passed >= passedMax && (before.exclusive || exclusive[i] === true))) return keys[i] as Key;
      }
    }
    return null;
  }

  #giveTurn(entrant: Entrant): void {
    const { keys, exclusive } = entrant.place;
    entrant.hasTurn = true;
    entrant.holds = keys;
    for (let i = 0; i < keys.length; i++) {
      const line = this.#lines.get(keys[i] as Key) as KeyLine;
      use(line, exclusive[i] as boolean, removeFrom(line, entrant));
    }
  }

  #lineOf(key: Key): KeyLine {
    let line = this.#lines.get(key);
    if (line === undefined) this.#lines.set(key, (line = { using: 0, exclusive: false, waiting: [] }));
    return line;
  }
}

/** One more has it, who passes the first so many of those who wait. */
function use(line: KeyLine, exclusive: boolean, passes: number): void {
  line.using++;
  line.exclusive = exclusive;
  for (let w = 0; w < passes; w++) {
    const waiter = line.waiting[w] as Waiter;
    if (waiter.exclusive || exclusive) waiter.entrant.passed++;
  }
}

/** Counted wrongly, a key would never be free again. */
function stopUsing(line: KeyLine): void {
  invariant(line.using > 0, 'a turn that ends without having begun');
  line.using--;
}

/** Returns how many came before. */
function removeFrom({ waiting }: KeyLine, entrant: Entrant): number {
  const before = waiting.findIndex((waiter) => waiter.entrant === entrant);
  waiting.splice(before, 1);
  return before;
}

/** A place for reads and writes; a key that is both is exclusive. */
export function placeFor(readKeys: readonly Key[], writeKeys: readonly Key[], onTurn: () => void = unset): Place {
  if (writeKeys.length <= 2 && writeKeys[0] !== writeKeys[1] && readKeys.every((key) => writeKeys.includes(key))) {
    return { keys: writeKeys, exclusive: writeKeys.map(() => true), onTurn };
  }
  const modes = new Map<Key, boolean>();
  for (const key of readKeys) modes.set(key, false);
  for (const key of writeKeys) modes.set(key, true);
  return { keys: [...modes.keys()], exclusive: [...modes.values()], onTurn };
}

/** Have the two anything to do with each other? */
export function meet(one: Place, other: Place): boolean {
  const keys = new Set(other.keys);
  return one.keys.some((key) => keys.has(key));
}
