/** Checks the lines of one chain against each other, and against the heads that were recorded of it. */
import { beforeFirst, fingerprintDigits, follows, parseLine, rotateAction } from '../formats/audit/format.ts';
import type { ChainHead, Link, StoredEntry } from '../formats/audit/format.ts';

/** `by` is the node that has recorded the head, or the words for where else it comes from. */
export type RecordedHead = ChainHead & { readonly by: string; readonly atMs: number };

export interface Finding {
  readonly kind: 'altered' | 'missing' | 'rewritten' | 'shortened' | 'deleted';
  /** The first bad entry. For `rewritten` it may be any entry from this one to `last`. */
  readonly entry: number;
  readonly last: number;
  /** Whose record contradicts the chain. */
  readonly by: readonly string[];
}

interface Expectation {
  /** A hash, or its first digits. */
  readonly digits: string;
  readonly by: string;
}

/** An entry whose predecessor is absent. Only the end of the chain tells whether a rotation explains that. */
interface Jump {
  readonly from: number;
  readonly number: number;
  readonly line: string;
}

const findingsMax = 100;

export class ChainCheck {
  count = 0;
  /** The last entry that matches a recorded head, for each recorder. */
  readonly confirmed = new Map<string, number>();
  #sinceMs: number;
  /** The last entry that is known to be older than the time of interest. */
  #settled = 0;
  readonly #expected = new Map<number, Expectation[]>();
  /** The last entry that each rotation has removed. */
  readonly #rotated = new Map<number, string>();
  #last: Link = beforeFirst;
  #unreadable = 0;
  /** The previous line, if its number was too low. */
  #stray: Link | null = null;
  #jumps: Jump[] = [];
  #findings: Finding[] = [];
  #matched = 0;
  #rewritten: Finding | null = null;

  /**
   * Entries from before `sinceMs` have no findings. A forger can change the times of entries, so those count only if no
   * other node has recorded a head.
   */
  constructor(heads: Iterable<RecordedHead>, sinceMs: number) {
    this.#sinceMs = sinceMs;
    let settledAtMs = -Infinity;
    for (const { number, hash, before = '', by, atMs } of heads) {
      if (Number.isFinite(atMs)) this.#sinceMs = -Infinity;
      if (atMs < sinceMs) {
        if (atMs >= settledAtMs) [this.#settled, settledAtMs] = [number, atMs];
        continue;
      }
      this.#expect(number, { digits: hash, by });
      for (let end = before.length, at = number - 1; end >= fingerprintDigits; end -= fingerprintDigits, at--)
        this.#expect(at, { digits: before.slice(end - fingerprintDigits, end), by });
    }
  }

  /** Returns the entry if its hash follows from the previous one. */
  add(line: string): StoredEntry | null {
    const entry = parseLine(line);
    // A chain that starts again lower is still checked from there on.
    if (this.#stray !== null && follows(this.#stray.hash, line)) this.#last = this.#stray;
    this.#stray = null;
    const next = this.#last.number + 1;
    if (entry === null || entry.number < next) {
      if (this.#unreadable++ === 0) this.#find('altered', next);
      this.#stray = entry;
      return null;
    }
    const { number } = entry;
    const isLinked = number === next && follows(this.#last.hash, line);
    if (number === next && !isLinked && this.#findings.at(-1)?.entry !== next) this.#find('altered', number);
    if (number > next + this.#unreadable && this.#jumps.length < findingsMax)
      this.#jumps.push({ from: next, number, line });
    if (this.#sinceMs > -Infinity && Date.parse(entry.time) >= this.#sinceMs) this.#sinceMs = -Infinity;
    if (isLinked && this.#sinceMs > -Infinity) [this.#findings, this.#jumps] = [[], []];
    if (isLinked && entry.action === rotateAction) this.#noteRotation(entry);
    if (number > next) this.#matched = number - 1;
    this.#compare(entry);
    this.#last = entry;
    this.#unreadable = 0;
    this.count++;
    return isLinked ? entry : null;
  }

  /** The findings, ordered by entry. */
  finish(): Finding[] {
    let removedUpTo = 0;
    for (const number of this.#rotated.keys()) removedUpTo = Math.max(removedUpTo, number);
    for (const { from, number, line } of this.#jumps) {
      const previous = this.#rotated.get(number - 1);
      if (previous !== undefined && !follows(previous, line)) this.#find('altered', number);
      if (number - 1 > removedUpTo) this.#find('missing', Math.max(from, removedUpTo + 1), number - 1);
    }
    const beyond = [...this.#expected].filter(([number]) => number > this.#last.number + this.#unreadable);
    if (beyond.length > 0) {
      const last = beyond.reduce((most, [number]) => Math.max(most, number), 0);
      const by = beyond.flatMap(([, expectations]) => expectations.map((each) => each.by));
      this.#findings.push({ kind: 'shortened', entry: this.#last.number + 1, last, by: [...new Set(by)].sort() });
    }
    const rewritten = this.#rewritten;
    // An entry whose hash was edited is reported once.
    if (rewritten !== null && !this.#findings.some(({ entry }) => entry === rewritten.last))
      this.#findings.push(rewritten);
    return this.#findings.sort((a, b) => a.entry - b.entry);
  }

  #expect(number: number, expectation: Expectation): void {
    const known = this.#expected.get(number);
    if (known === undefined) this.#expected.set(number, [expectation]);
    else known.push(expectation);
  }

  #compare({ number, hash }: Link): void {
    const expectations = this.#expected.get(number);
    if (expectations === undefined) return;
    const against = new Set<string>();
    for (const { digits, by } of expectations) {
      if (!hash.startsWith(digits)) against.add(by);
      else if (digits === hash) this.confirmed.set(by, number);
    }
    if (against.size === 0) this.#matched = number;
    else this.#rewritten ??= { kind: 'rewritten', entry: this.#matched + 1, last: number, by: [...against].sort() };
  }

  #noteRotation({ details }: StoredEntry): void {
    const { number, hash } = details ?? {};
    if (typeof number === 'number' && typeof hash === 'string') this.#rotated.set(number, hash);
  }

  #find(kind: Finding['kind'], entry: number, last = entry): void {
    if (last > this.#settled && this.#findings.length < findingsMax) this.#findings.push({ kind, entry, last, by: [] });
  }
}
