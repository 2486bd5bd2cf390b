/**
 * A replica's side of a scan: it returns a range's rows at a timestamp, or the changes up to it. It closes the
 * timestamp, waits until all writes in the range that it voted for at or below it are decided, and reads.
 *
 * Every write that ever commits at or below the timestamp has such votes from a majority. So in any majority that
 * answers, one replica voted before it closed the timestamp, has waited, and returns that version or a newer one.
 */
import { spaceIdOfIndex } from '../../client/formats/tenant-keys.ts';
import { key as isKey, partitionList } from '../../client/wire/messages/field-types.ts';
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import { featureRange, isFeatureKey } from '../../client/wire/placement/feature-range.ts';
import { rangeOfKeys, type KeyRange } from '../../client/wire/placement/key-range.ts';
import { rangeOf } from '../../client/wire/placement/space-range.ts';
import { RangeFlag, type Scan, type Scanned } from '../../client/wire/messages/range-messages.ts';
import { formatTxnId, type TxnId, type Version } from '../../client/wire/messages/transaction.ts';
import { TransientSet } from '../../client/wire/transient.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import { writersIn, type Writer } from '../commit/replica/range-locks.ts';
import type { SpaceRules } from '../commit/space-rules.ts';
import { invariant } from '../invariant.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { DataLosses, VoteGate } from '../membership/vote-gate.ts';
import type { FamilyCache } from '../store/history/family-cache.ts';
import type { Page, PageWanted } from '../store/history/page.ts';
import { newestIn, readPage } from '../store/history/pages.ts';
import { heldInWords, type Hold } from '../store/hold-index.ts';
import type { SyncState } from '../store/sync-state.ts';
import type { ClosedTimestamps } from './closed-timestamps.ts';
import { digestsAt, type DigestSource } from './local/digests-at.ts';
import type { Horizon } from './horizon.ts';
import type { MalformedKeys } from './malformed-keys.ts';
import type { TurnBudget } from './turn-budget.ts';
import { waiting } from '../store/reading/cold-reads.ts';

export interface ScanAnswersOptions {
  readonly topology: Pick<Topology, 'self' | 'epoch' | 'isMine' | 'groupOf' | 'partitionOf'>;
  readonly store: DigestSource & {
    readonly past: { readonly families: FamilyCache };
    readonly syncState: Pick<SyncState, 'isInSync' | 'count' | 'isLoading'>;
    readonly ownIdentity: { readonly isRewritten: boolean };
  };
  readonly ledger: Pick<Ledger, 'locks' | 'undecided' | 'parse' | 'heldKeys'>;
  readonly clock: Pick<HybridClock, 'last' | 'now'>;
  readonly closedTimestamps: Pick<ClosedTimestamps, 'raise' | 'whenDurable' | 'servableUpTo'>;
  readonly horizon: Pick<Horizon, 'keep'>;
  readonly gate: Pick<VoteGate, 'toldBy' | 'isOpenTo'>;
  readonly spaceRules: Pick<SpaceRules, 'isInForce' | 'earliestSnapshotOf'>;
  readonly turnBudget: Pick<TurnBudget, 'run'>;
  readonly malformedKeys?: Pick<MalformedKeys, 'omitFrom'>;
  readonly pageRowsMax?: number;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly during: (work: () => void) => void;
}

interface Question extends PageWanted {
  readonly requester: string;
  readonly request: number;
  readonly epoch: number;
  readonly untilMs: number;
  /**
   * The data losses that the requester knew of. If it missed one, it may count a response from a node that has
   * forgotten its closed timestamp.
   */
  readonly knownLosses: DataLosses;
  /**
   * The partitions out of sync when the request arrived. The scan did not wait for writes that they have received
   * since.
   */
  readonly unsure: number[];
  /** If set, the answer covers only the partitions that the requester replicates too, and has the digests of these. */
  readonly digestsOf: readonly number[] | undefined;
  readonly opensSnapshot: boolean;
  at: Version;
  limit: number;
  /** Changes are returned only up to here, if that is before `at`. */
  blockedBehind: Version;
  waitsFor: TxnId | Hold | null;
}

const slowTable = 'its table is not in memory, and its disk is too slow';
const blockedAfterMs = 1_000;
const indexRows = `${featureRange.from}\x02index\0`;

/**
 * The other replicas may commit a transaction below this replica's vote. After a restart only the vote is known. That
 * is safe, because those replicas are a majority, and each of them ends its answer below its own vote.
 */
const lowestVersionOf = ({ proposed, timestamp }: Writer['holder']): Version => proposed || timestamp;

export class ScanAnswers {
  readonly #options: ScanAnswersOptions;
  readonly #questions = new TransientSet<Question>();

  constructor(options: ScanAnswersOptions) {
    this.#options = options;
  }

  onScan(requester: string, message: Scan): void {
    const [, request, epoch, waitMs, from, to, first, end, at, isNewest, since, resume, limit, flags] = message;
    const { tombstonesOf, digestsOf, keys, valueBytesMax } = namesOf(message);
    const { topology, gate, nowMs } = this.#options;
    const hasKeys = Array.isArray(keys) && keys.length > 0 && keys.every(isKey);
    const range = hasKeys
      ? rangeOfKeys(keys, topology.partitionOf)
      : rangeOf({ from, to, first, end }, (flags & RangeFlag.wholeSpace) !== 0);
    const question: Question = {
      requester,
      request,
      epoch,
      untilMs: nowMs() + waitMs,
      knownLosses: gate.toldBy(requester),
      waitsFor: null,
      range,
      at: isNewest && limit === 0 ? Math.max(at, this.#options.spaceRules.earliestSnapshotOf(from)) : at,
      since,
      resume,
      limit,
      skippedMax: this.#options.pageRowsMax,
      tombstonesOf: Array.isArray(tombstonesOf) && tombstonesOf.every(isKey) ? tombstonesOf : undefined,
      valueBytesMax: typeof valueBytesMax === 'number' && valueBytesMax > 0 ? valueBytesMax : undefined,
      digestsOf: partitionList(digestsOf) ? (digestsOf as number[]) : undefined,
      opensSnapshot: (flags & RangeFlag.hold) !== 0,
      blockedBehind: Number.POSITIVE_INFINITY,
      unsure: this.#outOfSyncIn(range),
      isReverse: (flags & RangeFlag.reverse) !== 0,
      withValues: (flags & RangeFlag.keysOnly) === 0,
    };
    this.#questions.add(question);
    if (this.#declines(question)) return;
    if (!isNewest) return this.#closeTimestamp(question);
    this.#whenReleased(question, () => this.#readNewest(question));
  }

  /** The holds on this replica that a list of the current state waits for; none if they are not in memory. */
  holdsIn(range: KeyRange): Hold[] {
    const holds = this.#options.store.versions.cold.read(() => this.#holdsIn(range), null);
    return holds === waiting ? [] : holds;
  }

  #holdsIn(range: KeyRange): Hold[] {
    const { ledger, topology, store } = this.#options;
    if (!ledger.heldKeys.isLoaded)
      store.versions.cold.each(
        this.#ownIn(range, () => true),
        (each) => ledger.heldKeys.load(each),
      );
    const isAwaited = (key: string, partition: number): boolean =>
      topology.isMine(partition) && (!isFeatureKey(key) || key.startsWith(indexRows));
    return ledger.heldKeys.writersIn(range, isAwaited).map(([hold]) => hold);
  }

  /**
   * A list of the current state waits for held keys, because their database may have committed. Snapshots, watches and queues do
   * not: they get the whole transaction at the timestamp of its release, and one database that is down must not stop them.
   */
  #whenReleased(question: Question, then: () => void): void {
    if (question.since !== null || question.limit === 0) return then();
    const { ledger, during } = this.#options;
    const holds = this.#read(
      question,
      () => this.#holdsIn(question.range),
      () => this.#whenReleased(question, then),
    );
    if (holds === waiting) return;
    if (holds[0] === undefined) return then();
    question.waitsFor = holds[0];
    ledger.heldKeys.whenEnded(
      holds,
      () => during(then),
      () => !this.#questions.has(question),
    );
  }

  #readNewest(question: Question): void {
    const { store, ledger, clock } = this.#options;
    const { range, at } = question;
    // A lock holder may already be committed and acknowledged.
    this.#whenDecided(question, writersIn(ledger, range, Number.POSITIVE_INFINITY), () => {
      // If the requester's clock is a whole window behind, the oldest readable timestamp would be gone before the next page.
      const least = at < store.past.history.horizon ? clock.now : at;
      const since = this.#readableFrom(this.#goneAt(range, least), least);
      const newest = this.#read(
        question,
        () => newestIn(store, range, since),
        () => this.#readNewest(question),
      );
      if (newest === waiting) return;
      question.at = Math.min(newest, this.#options.closedTimestamps.servableUpTo);
      // The requester's `hold` waits for the slowest answer, and may arrive when a short window has already passed.
      if (question.opensSnapshot) this.#options.horizon.keep(question.at);
      this.#closeTimestamp(question);
    });
  }

  /** A new incarnation of the peer may reuse the request numbers. */
  peerDown(peer: string): void {
    for (const question of [...this.#questions]) if (question.requester === peer) this.#questions.delete(question);
  }

  tick(): void {
    if (this.#questions.size === 0) return;
    for (const question of [...this.#questions]) {
      const { request, waitsFor, untilMs } = question;
      if (waitsFor === null || this.#options.nowMs() < untilMs) continue;
      const how =
        'record' in waitsFor
          ? heldInWords(waitsFor)
          : `locked by transaction ${formatTxnId(waitsFor)}, which is undecided (dtp status)`;
      const why = `a key in the range is ${how}`;
      this.#respond(question, [Tag.unscanned, request, true, why]);
    }
  }

  #closeTimestamp(question: Question): void {
    const { closedTimestamps, ledger } = this.#options;
    const { range, at } = question;
    if (range.only === undefined) closedTimestamps.raise(range.first, range.end, at);
    else for (const partition of range.only.values()) closedTimestamps.raise(partition, partition + 1, at);
    closedTimestamps.whenDurable(at, (isDurable) => {
      if (!isDurable) return this.#decline(question, 'its disk is rejecting writes');
      const writers: Writer[] = question.limit === 0 ? [] : writersIn(ledger, range, at);
      this.#whenDecided(question, this.#beforeBlocked(question, writers), () => this.#answer(question));
    });
  }

  /**
   * A watch gets the changes before a blocked transaction, which might otherwise leave the history window while it
   * waits.
   */
  #beforeBlocked(question: Question, writers: Writer[]): Writer[] {
    const { since } = question;
    if (since === null) return writers;
    for (const { holder } of writers) {
      const isBlocked = this.#options.nowMs() - holder.sinceMs >= blockedAfterMs;
      const before = lowestVersionOf(holder) - 1;
      if (isBlocked && before > since) question.blockedBehind = Math.min(question.blockedBehind, before);
    }
    return writers.filter(({ holder }) => lowestVersionOf(holder) <= question.blockedBehind);
  }

  #whenDecided(question: Question, writers: Writer[], then: () => void): void {
    const {
      ledger: { locks },
      during,
    } = this.#options;
    const isOver = (): boolean => !this.#questions.has(question);
    if (isOver()) return;
    for (let writer = writers.pop(); writer !== undefined; writer = writers.pop()) {
      if (locks.holderOf(writer.key, false) !== writer.holder) continue;
      question.waitsFor = writer.holder.id;
      return locks.whenFree(writer.key, false, () => during(() => this.#whenDecided(question, writers, then)), isOver);
    }
    question.waitsFor = null;
    this.#inTurn(question, then);
  }

  /** Waiting loses nothing: the writes that the answer needs are applied, and `#answer` checks the rest again. */
  #inTurn(question: Question, read: () => void): void {
    const { turnBudget, nowMs } = this.#options;
    let hasWaited = false;
    turnBudget.run(() => {
      if (!this.#questions.has(question)) return;
      if (hasWaited && nowMs() > question.untilMs) this.#decline(question, 'too many reads were waiting');
      else read();
    });
    hasWaited = true;
  }

  #read<T>(question: Question, read: () => T, retry: () => void): T | typeof waiting {
    const { store, nowMs } = this.#options;
    const { cold } = store.versions;
    const loaded = (): void =>
      nowMs() > question.untilMs ? this.#decline(question, slowTable) : this.#inTurn(question, retry);
    const { isFull } = cold;
    const result = cold.read(read, isFull ? null : loaded);
    if (result === waiting && isFull) this.#decline(question, slowTable);
    return result;
  }

  #answer(question: Question): void {
    const { topology, store, clock, malformedKeys } = this.#options;
    if (this.#declines(question)) return;
    const { request, range, at, since, unsure, requester, digestsOf } = question;
    invariant(at <= clock.last, 'an answer at a timestamp that is not closed', at, clock.last);
    const gone = this.#goneAt(range, since ?? at);
    const leftOut = new Set([...unsure, ...gone]);
    const wanted = question.blockedBehind < at ? { ...question, at: question.blockedBehind } : question;
    const isAsked = (partition: number): boolean =>
      digestsOf === undefined || topology.groupOf(partition).members.includes(requester);
    const isMine = (partition: number): boolean =>
      topology.isMine(partition) && !leftOut.has(partition) && isAsked(partition);
    const read = (each: PageWanted): Page => {
      const page = readPage(store, each, isMine);
      return malformedKeys?.omitFrom(page) ?? page;
    };
    const retry = (): void => this.#answer(question);
    const page = this.#read(question, () => store.past.families.page(wanted, isMine, read), retry);
    // A shorter page is better than one whose rows are never in memory together.
    if (page === waiting) return void (question.limit = Math.min(question.limit, store.versions.cold.pages.rowsMax));
    const { rows, upTo, next, omittedUpTo } = page;
    invariant(upTo <= at, 'a page beyond its closed timestamp', upTo, at);
    const digests =
      digestsOf?.length && upTo === at
        ? this.#read(question, () => digestsAt(store, digestsOf.filter(isMine), at), retry)
        : undefined;
    if (digests === waiting) return;
    // Checked last, because this very read may have found damage.
    const lacking = [...this.#outOfSyncIn(range), ...this.#goneAt(range, since ?? at)];
    if (lacking.some((partition) => !leftOut.has(partition))) return this.#decline(question, 'it has found damage');
    if (!store.past.isIndexed) return this.#decline(question, 'its index is damaged');
    const readableFrom = this.#readableFrom(gone, 0);
    const answer: Scanned = [
      Tag.scanned,
      request,
      at,
      clock.last,
      rows,
      upTo,
      next,
      unsure.filter(isAsked),
      gone.filter(isAsked),
      readableFrom,
    ];
    if (digests)
      return this.#respond(
        question,
        addNames(answer, { digests: digestsOf?.map((each) => digests.get(each) ?? null) }),
      );
    const whole = omittedUpTo === undefined ? answer : addNames(answer, { omittedUpTo });
    const isVersioned = since === null && this.#options.spaceRules.isInForce(spaceIdOfIndex(range.from));
    this.#respond(question, isVersioned ? addNames(whole, { isVersioned }) : whole);
  }

  #outOfSyncIn(range: KeyRange): number[] {
    const { syncState, past } = this.#options.store;
    if (syncState.count === 0 && past.unindexed.size === 0) return [];
    return this.#ownIn(range, (partition) => !syncState.isInSync(partition) || past.unindexed.has(partition));
  }

  #goneAt(range: KeyRange, instant: Version): number[] {
    const { history } = this.#options.store.past;
    return instant >= history.allReadableFrom
      ? []
      : this.#ownIn(range, (partition) => history.readableFrom(partition) > instant);
  }

  #readableFrom(partitions: readonly number[], atLeast: Version): Version {
    return partitions.reduce(
      (latest, partition) => Math.max(latest, this.#options.store.past.history.readableFrom(partition)),
      atLeast,
    );
  }

  #ownIn({ first, end, only }: KeyRange, holds: (partition: number) => boolean): number[] {
    const { topology } = this.#options;
    if (only !== undefined) return [...new Set(only.values())].filter((each) => topology.isMine(each) && holds(each));
    const partitions: number[] = [];
    for (let each = first; each < end; each++) if (topology.isMine(each) && holds(each)) partitions.push(each);
    return partitions;
  }

  #declines(question: Question): boolean {
    const why = this.#reasonToDecline(question);
    if (why !== null) this.#decline(question, why);
    return why !== null;
  }

  #reasonToDecline({ epoch, knownLosses }: Question): string | null {
    const { topology, store, gate } = this.#options;
    if (epoch !== topology.epoch) return 'it has a different view';
    if (store.syncState.isLoading) return 'the cluster is being loaded';
    if (!store.past.isIndexed) return 'it is still indexing its keys';
    if (store.ownIdentity.isRewritten) return 'it was just restored';
    return gate.isOpenTo(knownLosses) ? null : 'it has just learned that a node lost its data';
  }

  #decline(question: Question, why: string): void {
    this.#respond(question, [
      Tag.unscanned,
      question.request,
      false,
      `node ${this.#options.topology.self} declined the read because ${why}`,
    ]);
  }

  #respond(question: Question, answer: Message): void {
    if (this.#questions.delete(question)) this.#options.outbox.send(question.requester, answer);
  }
}
