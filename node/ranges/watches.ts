/**
 * Long polling for watches: holds a request until there are changes. One replica of each group is asked to signal a
 * change. Because that replica may miss a commit, the range is scanned after a second anyway. Identical requests share
 * this work. No state is kept for a consumer between its requests.
 */
import { ticksPerMs } from '../../client/wire/instants.ts';
import type { KeyRange } from '../../client/wire/placement/key-range.ts';
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Heard, Listen, PackedRows } from '../../client/wire/messages/range-messages.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import { TransientMap } from '../../client/wire/transient.ts';
import { invariant } from '../invariant.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Page } from '../store/history/page.ts';
import { cover } from './cover.ts';
import type { ScanFailed, Scans } from './scans.ts';
import { omitVoidDeletions } from './void-deletions.ts';

export interface WatchesOptions {
  readonly topology: Topology;
  readonly clock: { readonly now: number };
  readonly closedTimestamps: { readonly servableUpTo: Version };
  readonly outbox: Outbox;
  readonly scans: Pick<Scans, 'read'>;
  readonly nowMs: () => number;
  readonly windowMs: number;
  readonly pageRowsMax: number;
}

export interface Watcher {
  readonly range: KeyRange;
  readonly since: Version;
  readonly resume: Key | null;
  readonly withValues: boolean;
  readonly deadlineAtMs: number;
  readonly done: (page: Page<PackedRows>) => void;
  readonly failed: ScanFailed;
  /** Starts the scan when the node has capacity for it, or fails it. */
  readonly admit: (start: () => void, failed: ScanFailed) => void;
  /** If set, it may be called instead of `done`, with keys that were just written. The next request then scans at once. */
  readonly hinted?: ((hints: unknown) => void) | undefined;
}

interface Question {
  readonly name: string;
  readonly untilMs: number;
  readonly watchers: [Watcher, ...Watcher[]];
}

const waitMsMax = 1_000;
/**
 * This many full pages fit in a peer's send buffer. A scan that exceeds `waitMsMax` is waiting for a lock and no longer
 * counts.
 */
const scansMax = 48;

export class Watches {
  count = 0;
  readonly #options: WatchesOptions;
  readonly #byName = new TransientMap<string, Question>();
  /** By request. */
  readonly #listening = new TransientMap<number, Question>();
  /**
   * The requests that wait for their scan, each with the signalled version; and the start time of each running scan.
   */
  readonly #due: (readonly [Question, Version | null])[] = [];
  readonly #scanning = new TransientMap<Question, number>();
  #isStarting = false;
  #lastRequest = 0;

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  add(watcher: Watcher): void {
    const { outbox, clock, nowMs, windowMs } = this.#options;
    const {
      range: { from, to, first, end },
      since,
      resume,
      withValues,
      deadlineAtMs,
    } = watcher;
    const wantsHints = watcher.hinted !== undefined;
    const name = `${since} ${first} ${end} ${withValues} ${wantsHints} ${from.length} ${to.length} ${from}${to}${resume ?? ''}`;
    const same = this.#byName.get(name);
    this.count++;
    if (same !== undefined) return void same.watchers.push(watcher);
    // An idle watch must not leave the history window while it waits.
    const waitMs = Math.max(0, Math.floor(Math.min(waitMsMax, windowMs / 4, (deadlineAtMs - nowMs()) / 2)));
    const question: Question = { name, untilMs: nowMs() + waitMs, watchers: [watcher] };
    const request = ++this.#lastRequest;
    this.#byName.set(name, question);
    this.#listening.set(request, question);
    // The watch is catching up, perhaps on a period in which this replica was down.
    const lately = Math.min(clock.now, this.#options.closedTimestamps.servableUpTo) - waitMs * ticksPerMs;
    if (resume !== null || since < lately - waitMsMax * ticksPerMs) return this.#put(request, lately);
    const members = cover(this.#options, watcher.range, () => 1);
    const listen: Listen = [Tag.listen, request, waitMs, from, to, first, end, since];
    // One of several replicas would name only a part of a transaction.
    for (const member of members)
      outbox.send(member, wantsHints && members.length === 1 ? addNames(listen, { wantsHints }) : listen);
  }

  onHeard(message: Heard): void {
    const [, request, version] = message;
    const { hints } = namesOf(message);
    const question = this.#listening.get(request);
    if (hints === undefined || question?.watchers[0].hinted === undefined) return this.#put(request, version);
    this.#listening.delete(request);
    this.#byName.delete(question.name);
    this.count -= question.watchers.length;
    for (const { hinted } of question.watchers) hinted?.(hints);
  }

  tick(): void {
    const now = this.#options.nowMs();
    for (const [request, { untilMs }] of [...this.#listening]) if (now >= untilMs) this.#put(request, null);
    for (const [question, sinceMs] of [...this.#scanning])
      if (now - sinceMs >= waitMsMax) this.#scanning.delete(question);
    this.#startDue();
  }

  #put(request: number, signalled: Version | null): void {
    const question = this.#listening.get(request);
    if (question === undefined) return;
    this.#listening.delete(request);
    this.#due.push([question, signalled]);
    this.#startDue();
  }

  /** A scan may fail synchronously, so starting scans recursively could overflow the stack. */
  #startDue(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    while (this.#scanning.size < scansMax && this.#due.length > 0)
      this.#scan(...(this.#due.shift() as [Question, Version | null]));
    this.#isStarting = false;
  }

  #scan(question: Question, signalled: Version | null): void {
    const { topology, scans, nowMs, pageRowsMax: limit } = this.#options;
    this.#scanning.set(question, nowMs());
    const [{ range, since, resume, withValues, deadlineAtMs, admit }] = question.watchers;
    const ended = (): Watcher[] => {
      invariant(this.#byName.get(question.name) === question, 'a watch request is answered twice');
      this.#byName.delete(question.name);
      this.count -= question.watchers.length;
      this.#scanning.delete(question);
      this.#startDue();
      return question.watchers;
    };
    const failed: ScanFailed = (code, why) => ended().forEach((watcher) => watcher.failed(code, why));
    const wanted = { range, resume, limit, deadlineAtMs, failed };
    const respond = (page: Page<PackedRows>): void => ended().forEach(({ done }) => done(page));
    const start = (): void =>
      scans.read({
        ...wanted,
        at: Math.max(signalled ?? 0, resume === null ? since : since + 1),
        since,
        isReverse: false,
        withValues,
        isNewest: signalled === null,
        done: (page) => omitVoidDeletions(page, { scans, partitions: topology.view.partitions, wanted, done: respond }),
      });
    admit(start, failed);
  }
}
