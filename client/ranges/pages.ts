/** Reads a range at one timestamp, page by page, with keys and values still encoded. */
import type { EncodedKey } from '../keys/keys.ts';
import type { Router } from '../connection/routing.ts';
import type { Spans } from '../keys/spans.ts';
import { keyBehind, keyRange, type KeyRange } from '../wire/placement/key-range.ts';
import { limits } from '../wire/limits.ts';
import { addNames } from '../wire/messages/fields.ts';
import { Tag } from '../wire/messages/messages.ts';
import { RowReader, summaryOf } from '../wire/messages/packed-rows.ts';
import { levelOfWholeSpaces, NEWEST, RangeFlag, type RangeMessage } from '../wire/messages/range-messages.ts';
import type { Version } from '../wire/messages/transaction.ts';
import { dueKeysIn, hadExpired, presentLagMs, rowsWithout, wasDue } from './expired.ts';
import { isInGap, partsAround, rowsOutside, type Gap } from './gap.ts';
import { present, type Moment } from './instant.ts';
import { hasCode, type Ask, type Page, type PageRequest, type Route } from './page-call.ts';
import { isEmpty } from './selector.ts';

export interface Scan {
  readonly range: KeyRange;
  readonly gap?: Gap | null;
  readonly moment: Moment;
  /** `RangeFlag` bits. */
  readonly flags: number;
  /** Other work is waiting for this scan, so it does not yield to commits however long it is. */
  readonly isUrgent?: boolean;
  /** The commit validates the range from `firstAt` on, so later pages may use a later timestamp. */
  readonly isValidated?: boolean;
  /** The first page may be a point read of the range's first key. The next one then starts at that key again. */
  readonly triesPoint?: boolean;
  /** The timestamp stands for the present, so later pages leave out the keys that had expired by then. */
  readonly omitsExpired?: boolean;
}

/** A short list across tenants would otherwise take several requests for each small tenant that has none of its rows. */
const searchRowsMin = 200;

export class Pager {
  readonly #ask: Ask;
  readonly #scan: Scan;
  readonly #route: Route;
  readonly #isReverse: boolean;
  readonly #router: Router;
  #range: KeyRange;
  #rest: KeyRange;
  /** When current data was last requested; null for a read at an explicit timestamp. */
  #presentAskedMs: number | null = null;
  #hasRestarted = false;
  #triesPoint: boolean;
  #rows = 0;
  /** A count has to see its keys, because some may have expired. */
  #needsKeys = false;
  /** After the first page, the timestamp of all pages. */
  moment: Moment;
  /** The timestamp of the first page. */
  firstAt: number | null = null;
  isDone = false;
  /** `RangeFlag.onlyPage` or `onlyPageIfNeeded`, for a lookup that should end with its first page. */
  onlyPageFlag = 0;
  /** A node has used that flag, so no later page may be read at `moment`. */
  isOnlyPage = false;
  /** If false, the later pages of a lookup come without the rows of their entries. */
  needsRows = true;

  constructor(router: Router, ask: Ask, scan: Scan) {
    this.#router = router;
    this.#ask = ask;
    this.#scan = scan;
    this.#isReverse = (scan.flags & RangeFlag.reverse) !== 0;
    this.moment = scan.moment;
    this.#triesPoint = scan.triesPoint === true;
    this.#range = this.#rest = scan.range;
    const { first, end } = isEmpty(scan.range) ? noKeys(router) : scan.range;
    this.#route = {
      partition: end - first === 1 ? first : first + (router.environment.randomUint32() % (end - first)),
      detour: null,
    };
  }

  /** The range that is read. It lacks the families of a bare space if nodes of 0.7.0 have refused them. */
  get range(): KeyRange {
    return this.#range;
  }

  get omitsExpired(): boolean {
    return this.#scan.omitsExpired === true;
  }

  /** Before the first page: leaves out the keys before this bound. */
  startAt(bound: EncodedKey): void {
    this.#range = this.#rest = restOf(this.#range, bound, this.#isReverse);
  }

  /** Fetches up to `limit` rows. A page may be empty although more follow. A limit of 0 fetches only the timestamp. */
  async next(limit: number): Promise<Page> {
    const isPresent = this.moment.at === NEWEST;
    if (isPresent) this.#presentAskedMs = this.#router.nowMs() - (this.moment.staleMs ?? 0);
    const shortcuts = (this.#triesPoint ? RangeFlag.uniqueEntry : 0) | (isPresent ? this.onlyPageFlag : 0);
    const mayHaveExpired = !isPresent && this.omitsExpired;
    if (mayHaveExpired && this.#router.hasMemberBelow(levelOfWholeSpaces)) this.#needsKeys = true;
    let page = await this.#fetch(limit, shortcuts);
    if (mayHaveExpired && wasDue(this.#router, page.firstDueMs ?? 0, page.at)) {
      this.#needsKeys = true;
      page = await this.#fetch(limit, shortcuts);
    }
    this.#triesPoint = false;
    if (isPresent) this.isOnlyPage = page.isOnlyPage === true;
    if (page.isPoint === true) return page;
    if (!isPresent && this.#mayHaveExpired(page)) {
      if (this.#scan.isValidated === true) return this.#nextAtPresent(limit);
      if (this.#rows === 0 && !this.#hasRestarted) return this.#restart(limit);
    }
    if (mayHaveExpired && wasDue(this.#router, summaryOf(page.rows).firstDueMs, page.at))
      page = await this.#withoutExpired(page);
    this.firstAt ??= page.at;
    this.moment = { at: page.at, line: page.line, staleMs: this.moment.staleMs };
    this.#rows += page.count;
    if (limit > 0 && page.next !== null) this.#rest = restOf(this.#rest, page.next, this.#isReverse);
    this.isDone = (limit > 0 && page.next === null) || isEmpty(this.#rest);
    return page;
  }

  #fetch(limit: number, shortcuts: number): Promise<Page> {
    const gap = this.#scan.gap ?? null;
    // An empty range still needs a read timestamp.
    if (isEmpty(this.#rest)) return this.#ask(this.#question(noKeys(this.#router), 0, shortcuts));
    if (gap === null) return this.#ask(this.#question(this.#rest, limit, shortcuts));
    if (gap.between !== undefined) return this.#pageInSpans(gap, gap.between, limit);
    return gap.hasUserKeys ? this.#pageOfSpace(gap, limit) : this.#pageAround(gap, limit);
  }

  async #withoutExpired(page: Page): Promise<Page> {
    const router = this.#router;
    const due = dueKeysIn(router, page.rows, page.at);
    const keys = due.map(({ key }) => key).sort();
    const range = { ...this.#rest, from: keys[0] as EncodedKey, to: keyBehind(keys.at(-1) as EncodedKey) };
    const scan = { range, gap: this.#scan.gap ?? null, moment: present, flags: RangeFlag.keysOnly, isUrgent: true };
    const versions = new Map<EncodedKey, Version>();
    for (const pager = new Pager(router, this.#ask, scan); !pager.isDone; pager.moment = present) {
      const { rows } = await pager.next(limits.pageRowsMax);
      for (const row = new RowReader(rows); row.hasRow; row.advance()) versions.set(row.key, row.version);
    }
    const expired = due.filter((each) => hadExpired(router, each, versions.get(each.key) ?? 0, page.at));
    const rows = rowsWithout(page.rows, new Set(expired.map(({ key }) => key)));
    const { at, line, holdMs, next } = page;
    return { at, line, holdMs, next, rows, count: page.count - expired.length };
  }

  /** Uses the nodes' time plus the elapsed time, so the client's wall clock does not matter. */
  #mayHaveExpired({ rows, at }: Page): boolean {
    if (this.#presentAskedMs === null) return false;
    const elapsedMs = this.#router.nowMs() - this.#presentAskedMs;
    return summaryOf(rows).firstDueMs <= this.#router.wallMsAt(at) + presentLagMs + elapsedMs;
  }

  /** A node deletes a page's expired keys only when current data is requested. */
  #nextAtPresent(limit: number): Promise<Page> {
    this.moment = { at: NEWEST, line: this.moment.line };
    return this.next(limit);
  }

  /** No rows have been returned yet, so the list can have its first expired keys deleted and then start over. */
  async #restart(limit: number): Promise<Page> {
    this.#hasRestarted = true;
    while (this.#rows === 0 && !this.isDone) await this.#nextAtPresent(limit);
    return this.startOver(limit);
  }

  /** Fetches the first page again from a majority, with current data or at a timestamp that a node has reported. */
  startOver(limit: number, at: number = NEWEST): Promise<Page> {
    this.#rewind(at);
    return this.next(limit);
  }

  /** The next page is the first again, with a timestamp that covers later pages. */
  rewindForAllPages(): void {
    this.onlyPageFlag = 0;
    this.#rewind(NEWEST);
  }

  #rewind(at: number): void {
    this.#rest = this.#range;
    this.#rows = 0;
    this.firstAt = null;
    this.isDone = false;
    this.moment = { at, line: this.moment.line };
  }

  /** One request covers both parts of the space. Nodes of 0.7.0 need one for each. */
  async #pageOfSpace(gap: Gap, limit: number): Promise<Page> {
    const rest = this.#rest;
    const hasBoth = partsAround(rest, gap).length === 2;
    let hasOlderNode = this.#router.hasMemberBelow(levelOfWholeSpaces);
    if (hasBoth && !hasOlderNode) {
      try {
        return await this.#ask({ ...this.#question(rest, limit, RangeFlag.wholeSpace), level: levelOfWholeSpaces });
      } catch (error) {
        if (!hasCode(error, 'not-supported')) throw error;
        hasOlderNode = true;
      }
    }
    try {
      return await this.#pageAround(gap, limit);
    } catch (error) {
      // Such a node does not tell a role for the plain keys whether there are families.
      const mayGoOn = hasOlderNode && gap.isOfBareSpace === true && rest.from <= gap.to && rest.to > gap.to;
      if (!mayGoOn || !hasCode(error, 'not-allowed')) throw error;
      this.#range = restOf(this.#range, gap.from, true);
      this.#rest = restOf(rest, gap.from, true);
      return this.#fetch(limit, 0);
    }
  }

  /**
   * A request across the gap saves a round trip, and wastes one page at most. But nodes count rows without sending them, and check rights
   * for the whole request: in these cases each side of the gap is requested separately.
   */
  async #pageAround(gap: Gap, limit: number): Promise<Page> {
    const mustSplit = gap.hasUserKeys || (this.#scan.flags & RangeFlag.countOnly) !== 0;
    const parts = mustSplit ? partsAround(this.#rest, gap) : [this.#rest];
    const [near = this.#rest, far] = this.#isReverse ? parts.toReversed() : parts;
    // The timestamp must cover acknowledged writes and expiries on both sides, but a node guarantees that only for the
    // requested range.
    const isFirst = far !== undefined && this.moment.at === NEWEST;
    const beyond = isFirst
      ? await this.#ask(this.#question(far, limit, RangeFlag.keysOnly | RangeFlag.countOnly))
      : null;
    let page = await this.#ask(this.#question(near, limit));
    if (beyond !== null && (page.at < beyond.at || page.line !== beyond.line)) {
      this.moment = { at: beyond.at, line: beyond.line, staleMs: this.moment.staleMs };
      page = await this.#ask(this.#question(near, limit));
    }
    const skips = page.next === null ? far !== undefined : isInGap(page.next, gap);
    const next = skips ? gap[this.#isReverse ? 'from' : 'to'] : page.next;
    const { at, line, holdMs, firstDueMs } = page;
    const rows = rowsOutside(page.rows, gap);
    return { at, line, holdMs, firstDueMs, rows, count: rows === page.rows ? page.count : summaryOf(rows).count, next };
  }

  /**
   * A page of the whole range passes many small tenants at once. Where it ends within a tenant, that tenant's replicas are asked for
   * the span alone, and its other keys are skipped. So a tenant of any size wastes one page at most.
   */
  async #pageInSpans(gap: Gap, spans: Spans, limit: number): Promise<Page> {
    const rest = this.#rest;
    const isReverse = this.#isReverse;
    // The timestamp of the first page must cover all tenants.
    const span = this.firstAt === null ? undefined : spans.spanAt(isReverse ? rest.to : rest.from, isReverse);
    const own =
      span &&
      restOf(restOf(keyRange(span.from, span.to, this.#router.view.partitions), rest.from, false), rest.to, true);
    const isNarrow = own !== undefined && !isEmpty(own) && own.first >= rest.first && own.end <= rest.end;
    const page = await this.#ask(
      isNarrow ? this.#question(own, limit) : this.#question(rest, limit && Math.max(limit, searchRowsMin)),
    );
    const end = page.next ?? (isNarrow ? own[isReverse ? 'from' : 'to'] : null);
    const rows = rowsOutside(page.rows, gap);
    const { at, line, holdMs } = page;
    return { at, line, holdMs, rows, count: summaryOf(rows).count, next: end && spans.skip(end, isReverse) };
  }

  #question({ from, to, first, end }: KeyRange, limit: number, moreFlags = 0): PageRequest {
    const { at, line, isDate = false, staleMs } = this.moment;
    const isLong = this.#rows >= limits.pageRowsMax && this.#scan.isUrgent !== true;
    let flags = (this.#scan.flags & ~(this.#needsKeys ? RangeFlag.countOnly : 0)) | moreFlags;
    if (isLong) flags |= RangeFlag.bulk | RangeFlag.hold;
    if (!this.needsRows && at !== NEWEST) flags &= ~RangeFlag.lookup;
    if (isDate) flags |= RangeFlag.date;
    return {
      route: this.#route,
      isWatch: false,
      isLocal: staleMs !== undefined,
      compose: (request, deadlineMs, epoch) => {
        const message: RangeMessage = [
          Tag.range,
          request,
          deadlineMs,
          epoch,
          from,
          to,
          first,
          end,
          at,
          limit,
          flags,
          line,
        ];
        return staleMs === undefined ? message : addNames(message, { staleMs });
      },
    };
  }
}

/** Any user may ask for this range with a limit of 0. */
export const noKeys = (router: Router): KeyRange => keyRange('\0', '\0\0', router.view.partitions);

/** Returns the part of the range that remains after `bound`. It never exceeds the range, even with a forged bound. */
export function restOf(range: KeyRange, bound: EncodedKey, isReverse: boolean): KeyRange {
  if (isReverse) return bound < range.to ? { ...range, to: bound } : range;
  return bound > range.from ? { ...range, from: bound } : range;
}
