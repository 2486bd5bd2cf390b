/**
 * Long polling for watches: holds a request until there are changes. One replica of each group is asked to signal a
 * change. Because that replica may miss a commit, the range is scanned after a second anyway. Identical requests share
 * this work. No state is kept for a consumer between its requests.
 *
 * A watch that has been quiet may ask to *rest* for longer. Then a majority of each group listens, so one listener has voted
 * for any commit. The rest ends when that no longer holds, and when the cluster's time or timeline changes.
 */
import { ticksPerMs } from '../../client/wire/instants.ts';
import type { KeyRange } from '../../client/wire/placement/key-range.ts';
import { limits } from '../../client/wire/limits.ts';
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Heard, Listen, PackedRows } from '../../client/wire/messages/range-messages.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import { TransientMap } from '../../client/wire/transient.ts';
import { Fifo } from '../../client/wire/transport/deadline-queue.ts';
import { invariant } from '../invariant.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Page } from '../store/history/page.ts';
import { cover, groupsIn } from './cover.ts';
import type { ScanFailed, Scans } from './scans.ts';
import { omitVoidDeletions } from './void-deletions.ts';

export interface WatchesOptions {
  readonly topology: Topology;
  readonly clock: { readonly now: number; readonly wall: number };
  readonly levels: { readonly current: number };
  readonly closedTimestamps: { readonly servableUpTo: Version };
  readonly outbox: Outbox;
  readonly scans: Pick<Scans, 'read'>;
  readonly nowMs: () => number;
  readonly busyShare: () => number;
  readonly windowMs: number;
  readonly pageRowsMax: number;
}

export interface Watcher {
  readonly client: object;
  /** How long the request may rest. That time does not count towards its deadline. */
  readonly restMs: number;
  /** Its client has gone, or its timeline has ended. */
  readonly isObsolete: () => boolean;
  readonly range: KeyRange;
  readonly since: Version;
  readonly resume: Key | null;
  readonly withValues: boolean;
  readonly acceptsVoidDeletions: boolean;
  readonly deadlineAtMs: number;
  readonly done: (page: Page<PackedRows>) => void;
  readonly failed: ScanFailed;
  /** Starts the scan when the node has capacity for it, or fails it. */
  readonly admit: (start: () => void, failed: ScanFailed, deadlineAtMs: number) => void;
  /** If set, it may be called instead of `done`, with keys that were just written. The next request then scans at once. */
  readonly hinted?: ((hints: unknown) => void) | undefined;
}

interface Question {
  readonly name: string;
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly watchers: [Watcher, ...Watcher[]];
  /** The replicas that listen. */
  readonly members: readonly string[];
}

interface DueScan {
  readonly question: Question;
  readonly signalled: Version | null;
  /** When it began to rest or to wait for its turn. */
  readonly heldSinceMs: number;
  isWaiting: boolean;
}

const waitMsMax = 1_000;
/** Replicas of lower levels keep the listeners of a node that has restarted. A smaller change of the time is no step. */
const rest = { level: 5, checkIntervalMs: 500, stepMs: 250 } as const;
/**
 * This many full pages fit in a peer's send buffer. A scan that exceeds `waitMsMax` is waiting for a lock and no longer
 * counts.
 */
const scansMax = 48;
/** Each response brings a new request, which admission does not count. On a saturated processor, more scans only delay other work. */
const saturated = { busyShare: 0.8, scansMax: 12 } as const;

export class Watches {
  count = 0;
  readonly #options: WatchesOptions;
  readonly #byName = new TransientMap<string, Question>();
  /** By request. */
  readonly #listening = new TransientMap<number, Question>();
  readonly #resting = new TransientMap<number, Question>();
  readonly #countByClient = new WeakMap<object, number>();
  /** The requests that wait for their scan, by client. The clients take turns. */
  readonly #due = new TransientMap<object, Fifo<DueScan>>();
  /** The start time of each running scan. */
  readonly #scanning = new TransientMap<Question, number>();
  #isStarting = false;
  #lastRequest = 0;
  /** The clock's two times, relative to the timers, when the resting requests were last checked. */
  #checked = { atMs: 0, offsetsMs: [0, 0] };

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  countOf(client: object): number {
    return this.#countByClient.get(client) ?? 0;
  }

  add(watcher: Watcher): void {
    const { outbox, clock, nowMs, windowMs } = this.#options;
    const { range, since, resume, withValues, acceptsVoidDeletions, deadlineAtMs } = watcher;
    const { from, to, first, end, gap } = range;
    const wantsHints = watcher.hinted !== undefined;
    // An idle watch must not leave the history window while it waits. Whole seconds let more requests be identical.
    const restMs = 1_000 * Math.floor(Math.min(watcher.restMs, limits.deadlineMsMax, windowMs / 4) / 1_000);
    const options = `${withValues} ${acceptsVoidDeletions} ${wantsHints} ${restMs} ${gap !== undefined}`;
    const name = `${since} ${first} ${end} ${options} ${from.length} ${to.length} ${from}${to}${resume ?? ''}`;
    const same = this.#byName.get(name);
    this.#count(watcher, 1);
    if (same !== undefined) return void same.watchers.push(watcher);
    const shortMs = Math.max(0, Math.floor(Math.min(waitMsMax, windowMs / 4, (deadlineAtMs - nowMs()) / 2)));
    const majority = restMs > waitMsMax ? this.#majorityOf(range) : null;
    const members = majority ?? cover(this.#options, range, () => 1);
    const waitMs = majority === null ? shortMs : restMs;
    const question: Question = { name, sinceMs: nowMs(), untilMs: nowMs() + waitMs, watchers: [watcher], members };
    const request = ++this.#lastRequest;
    this.#byName.set(name, question);
    (majority === null ? this.#listening : this.#resting).set(request, question);
    // The watch is catching up, perhaps on a period in which this replica was down.
    const lately = Math.min(clock.now, this.#options.closedTimestamps.servableUpTo) - shortMs * ticksPerMs;
    if (resume !== null || since < lately - waitMsMax * ticksPerMs) return this.#put(request, lately);
    const plain: Listen = [Tag.listen, request, waitMs, from, to, first, end, since];
    const listen = gap === undefined ? plain : addNames(plain, { wholeSpace: true });
    // A replica of only some groups would name only a part of a transaction.
    for (const member of members)
      outbox.send(member, wantsHints && this.#hasAll(member, range) ? addNames(listen, { wantsHints }) : listen);
  }

  onHeard(message: Heard): void {
    const [, request, version] = message;
    const { hints } = namesOf(message);
    const question = this.#listening.get(request) ?? this.#resting.get(request);
    if (hints === undefined || question?.watchers[0].hinted === undefined) return this.#put(request, version);
    this.#listening.delete(request);
    this.#resting.delete(request);
    for (const { hinted } of this.#end(question)) hinted?.(hints);
  }

  peerDown(peer: string): void {
    this.#wake(({ members }) => members.includes(peer));
  }

  viewChanged(): void {
    this.#wake(() => true);
  }

  tick(): void {
    const now = this.#options.nowMs();
    if (this.#listening.size > 0)
      for (const [request, { untilMs }] of [...this.#listening]) if (now >= untilMs) this.#put(request, null);
    if (now - this.#checked.atMs >= rest.checkIntervalMs) this.#checkResting(now);
    if (this.#scanning.size + this.#due.size === 0) return;
    for (const [question, sinceMs] of this.#scanning) if (now - sinceMs >= waitMsMax) this.#scanning.delete(question);
    this.#startDue();
  }

  /** A majority of each group; null if the request cannot rest. */
  #majorityOf(range: KeyRange): string[] | null {
    const { topology, levels } = this.#options;
    if (levels.current < rest.level) return null;
    const chosen = cover(this.#options, range, ({ majority }) => majority);
    const isCovered = groupsIn(topology, range).every(
      ({ members, majority }) => members.filter((member) => chosen.includes(member)).length >= majority,
    );
    return isCovered ? chosen : null;
  }

  #hasAll(member: string, range: KeyRange): boolean {
    return groupsIn(this.#options.topology, range).every(({ members }) => members.includes(member));
  }

  /** Workers learn the cluster's time from their watches, so a step of it ends all rests. */
  #checkResting(nowMs: number): void {
    const { clock } = this.#options;
    const offsetsMs = [clock.now, clock.wall].map((ticks) => ticks / ticksPerMs - nowMs);
    const hasStepped = offsetsMs.some((ms, i) => Math.abs(ms - (this.#checked.offsetsMs[i] as number)) > rest.stepMs);
    this.#checked = { atMs: nowMs, offsetsMs };
    this.#wake(({ untilMs, watchers }) => hasStepped || nowMs >= untilMs || watchers.some((each) => each.isObsolete()));
  }

  #wake(isMeant: (question: Question) => boolean): void {
    for (const [request, question] of this.#resting) if (isMeant(question)) this.#put(request, null);
  }

  #count({ client }: Watcher, change: 1 | -1): void {
    this.count += change;
    this.#countByClient.set(client, this.countOf(client) + change);
  }

  #end(question: Question): Watcher[] {
    invariant(this.#byName.get(question.name) === question, 'a watch request is answered twice');
    this.#byName.delete(question.name);
    for (const watcher of question.watchers) this.#count(watcher, -1);
    return question.watchers;
  }

  #put(request: number, signalled: Version | null): void {
    const question = this.#listening.get(request) ?? this.#resting.get(request);
    if (question === undefined) return;
    this.#listening.delete(request);
    const heldSinceMs = this.#resting.delete(request) ? question.sinceMs : this.#options.nowMs();
    const [{ client }] = question.watchers;
    const queue = this.#due.get(client) ?? new Fifo<DueScan>();
    queue.push({ question, signalled, heldSinceMs, isWaiting: true });
    this.#due.set(client, queue);
    this.#startDue();
  }

  /** A scan may fail synchronously, so starting scans recursively could overflow the stack. */
  #startDue(): void {
    if (this.#isStarting || this.#due.size === 0) return;
    this.#isStarting = true;
    const limit = this.#options.busyShare() > saturated.busyShare ? saturated.scansMax : scansMax;
    for (const [client, queue] of this.#due) {
      if (this.#scanning.size >= limit) break;
      const due = queue.first as DueScan;
      due.isWaiting = false;
      this.#due.delete(client);
      if (queue.first !== undefined) this.#due.set(client, queue);
      this.#scan(due);
    }
    this.#isStarting = false;
  }

  #scan({ question, signalled, heldSinceMs }: DueScan): void {
    const { topology, scans, nowMs, pageRowsMax: limit } = this.#options;
    this.#scanning.set(question, nowMs());
    const [{ range, since, resume, withValues, acceptsVoidDeletions, admit }] = question.watchers;
    // Failing a backlog would only make its clients send it again.
    const deadlineAtMs = question.watchers[0].deadlineAtMs + Math.min(limits.deadlineMsMax, nowMs() - heldSinceMs);
    const ended = (): Watcher[] => {
      const watchers = this.#end(question);
      this.#scanning.delete(question);
      this.#startDue();
      return watchers;
    };
    const failed: ScanFailed = (code, why) => ended().forEach((watcher) => watcher.failed(code, why));
    const wanted = { range, resume, limit, deadlineAtMs, failed };
    const respond = (page: Page<PackedRows>): void => ended().forEach(({ done }) => done(page));
    const filter = (page: Page<PackedRows>): void =>
      omitVoidDeletions(page, { scans, partitions: topology.view.partitions, wanted, done: respond });
    const start = (): void =>
      scans.read({
        ...wanted,
        at: Math.max(signalled ?? 0, resume === null ? since : since + 1),
        since,
        isReverse: false,
        withValues,
        isNewest: signalled === null,
        done: acceptsVoidDeletions ? respond : filter,
      });
    admit(start, failed, deadlineAtMs);
  }
}
