/**
 * Audits: what an operator's `dtp verify` asks each replica, to compare them.
 *
 * A digest that is kept says what a node believes to have. An audit believes nothing: every row is read and checked, and the
 * digests are computed from that, a slice at a time and at the pace of a refill, while the node goes on with its work. What is written
 * meanwhile may be counted or not; so replicas under load differ where they are busy, and whoever asks looks at the keys
 * there, twice, before he calls it a divergence.
 *
 * A large partition is only reported as such. The client then requests it page by page (audit-page.ts).
 */
import { positionOf, spanOf } from '../../client/formats/blocks/leaf-ranges.ts';
import { addNames } from '../../client/wire/messages/fields.ts';
import { nameIn } from '../../client/wire/messages/repair/large-leaves.ts';
import { AuditFact, Tag, type Audit, type AuditKeys, type Heal, type MessageOf } from '../../client/wire/messages/messages.ts';
import { isReserved } from '../../client/wire/placement/reserved-keys.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { Topology } from '../membership/topology.ts';
import { Digests, fanout } from '../store/digests.ts';
import { itemOf, slotOf } from '../store/hash.ts';
import type { Store } from '../store/store.ts';
import type { Pacer } from '../anti-entropy/pacer.ts';
import { inOrder, waiting, type PeriodicRead } from '../store/reading/cold-reads.ts';
import { workOf } from '../store/segments/division.ts';
import { levelOfSegments } from '../store/segments/segments.ts';
import { AuditPage } from './audit-page.ts';

export interface AuditsOptions {
  readonly topology: Topology;
  readonly store: Store;
  readonly nowMs: () => number;
  /** The rows in a page of a list. */
  readonly pageRowsMax: number;
  readonly pacer: Pick<Pacer, 'hurry' | 'whenFree' | 'spent'>;
  readonly after: (delayMs: number, action: () => void) => unknown;
  readonly during: (work: () => void) => void;
  /** Compares with all peers now. */
  readonly exchangeSoon: () => void;
  readonly status: () => unknown;
}

type Client = Pick<Session, 'send' | 'open'> & Partial<Pick<Session, 'version'>>;

/** Rows read in one slice: about a millisecond. */
const sliceRows = 500;
/** What a partition costs beside its rows. */
const partitionRows = 20;
/** Between two slices: the node's own work comes first. */
const pauseMs = 1;
/** An answer is sent when it took so long: whoever waits is not to run into a deadline. */
const answerMs = 1_000;
/** On a slow line a larger one would look like a node that has died. */
const answerBytesMax = 32 * 1_024;
/** Digests are told of the nodes of the tree at this level, or of its leaves if it is less deep: of at most 256 ranges of hashes. */
const rangeLevelMax = 2;
const jobsMax = 8;
/** A page of keys takes some milliseconds to read. */
const listedBytesMax = 64 * 1_024;
/** What a row counts for, where the work of healing is measured in bytes. */
const rowBytes = 32;
/** A partition is large if one of its leaves has more segments, or if it is not read within this time. */
const large = { segments: 16, ms: 5_000 } as const;
const listPagesPerPage = 16;

interface Job {
  readonly client: Client;
  readonly request: number;
  readonly partitions: readonly number[];
  readonly beganAtMs: number;
  readonly answer: (number | Uint8Array)[];
  bytes: number;
  next: number;
  reading: Reading | null;
  readonly canPage: boolean;
  /** If the request is for one page: that, and the damage found in it. */
  readonly paging: { readonly page: AuditPage; corrupt: number; mismatches: number; facts: number } | null;
}

/** How far the reading of one partition is. */
interface Reading {
  readonly partition: number;
  readonly beganAtMs: number;
  readonly root: Uint8Array;
  readonly corruptBefore: number;
  readonly wasDamaged: boolean;
  readonly rebuilt: Digests;
  keys: number;
  after: Key | null;
}

export class Audits {
  readonly #options: AuditsOptions;
  readonly #jobs: Job[] = [];
  readonly #read: PeriodicRead;

  constructor(options: AuditsOptions) {
    this.#options = options;
    this.#read = options.store.cold.periodic();
  }

  onAudit(client: Client, message: Audit): void {
    const { store, nowMs } = this.#options;
    const [, request, partitions] = message;
    if (this.#jobs.length >= jobsMax) return client.send([Tag.failed, request, 'overloaded', 'too many audits are in progress']);
    const canPage = nameIn(message, 'canPage') === true && store.format.level >= levelOfSegments;
    const [[first], after] = [partitions, nameIn(message, 'pageAfter')];
    const paging = first === undefined ||
      after === undefined ? null : { page: new AuditPage(store, first, after), corrupt: 0, mismatches: 0, facts: 0 };
    this.#jobs.push({ client, request, partitions, beganAtMs: nowMs(), answer: [], bytes: 0, next: 0, reading: null, canPage, paging });
    if (this.#jobs.length === 1) this.#soon();
  }

  onAuditKeys(client: Client, message: AuditKeys): void {
    const answer = this.#options.store.cold.read(() => this.#keys(client, message), () => this.onAuditKeys(client, message));
    if (answer !== waiting) client.send(answer);
  }

  #keys(client: Client, message: AuditKeys): MessageOf<typeof Tag.auditedKeys> {
    const [, request, partition, ranges, after] = message;
    const until = nameIn(message, 'until') ?? null;
    const { to } = spanOf([after, until]);
    const { topology, store } = this.#options;
    const rows: (Key | number)[] = [];
    let bytes = 0;
    const answer = (more: boolean): MessageOf<typeof Tag.auditedKeys> => [Tag.auditedKeys, request, rows, more];
    if (!topology.isMine(partition)) return answer(false);
    const { tree } = store;
    const leavesPerRange = tree.leavesPerPartition / rangesOf(tree.depth);
    const first = after === null ? 0 : tree.leafOf(slotOf(after));
    for (let leaf = first; leaf < tree.leavesPerPartition; leaf++) {
      const range = Math.floor(leaf / leavesPerRange);
      if ((((ranges[range >> 3] ?? 0) >> (range & 7)) & 1) === 0) continue;
      for (const [key, { version, checksum, tombstone, value }] of store.rows(partition, leaf, leaf === first ? after : null)) {
        if (until !== null && positionOf(key) >= to) return answer(false);
        // Clients of version 1 can't read them.
        if (client.version === 1 && isReserved(key)) continue;
        rows.push(key, version, checksum, tombstone ? 1 : 0, value?.length ?? 0);
        bytes += key.length + rowBytes;
        if (bytes >= listedBytesMax) return answer(true);
      }
    }
    return answer(false);
  }

  onHeal(client: Client, [, request]: Heal): void {
    const { exchangeSoon, status } = this.#options;
    exchangeSoon();
    client.send([Tag.statusIs, request, status()]);
  }

  #soon(): void {
    const { after, during, pacer } = this.#options;
    pacer.hurry();
    after(pauseMs, () => {
      if (!pacer.whenFree(() => during(() => this.#slice()))) this.#soon();
    });
  }

  #slice(): void {
    const budget = { rows: sliceRows, isWaiting: false };
    for (let [job] = this.#jobs; job !== undefined && budget.rows > 0 && !budget.isWaiting; [job] = this.#jobs) {
      if (!job.client.open || this.#isAnswered(job, budget)) this.#jobs.shift();
    }
    this.#options.pacer.spent((sliceRows - budget.rows) * rowBytes);
    if (this.#jobs.length > 0) this.#soon();
  }

  /** Goes on with a job by some rows or to the end of a partition, and says whether it has ended. */
  #isAnswered(job: Job, budget: { rows: number; isWaiting: boolean }): boolean {
    const { topology, nowMs } = this.#options;
    if (job.paging !== null) return this.#isPageAnswered(job, job.paging, budget);
    if (job.reading === null) {
      budget.rows -= partitionRows;
      const partition = job.partitions[job.next];
      const isTime = nowMs() - job.beganAtMs >= answerMs || job.bytes >= answerBytesMax;
      if (partition === undefined || !topology.isMine(partition) || (isTime && job.answer.length > 0)) {
        job.client.send([Tag.audited, job.request, job.answer]);
        return true;
      }
      job.reading = this.#begin(partition);
    }
    const { reading } = job;
    if (job.canPage && this.#isLarge(reading)) {
      const [facts, collected] = this.#stateOf(reading.partition, true);
      job.answer.push(reading.partition, 0, this.#corruptRows() - reading.corruptBefore, facts | AuditFact.large, collected,
        Buffer.alloc(0));
      job.reading = null;
      job.next++;
      return false;
    }
    const hasEnded = this.#read(() => this.#hasEnded(reading, budget), inOrder);
    budget.isWaiting = hasEnded === waiting;
    if (hasEnded === true) {
      this.#note(job, job.reading);
      job.reading = null;
      job.next++;
    }
    return false;
  }

  #isLarge({ partition, beganAtMs, after }: Reading): boolean {
    const { store, nowMs } = this.#options;
    if (after !== null) return nowMs() - beganAtMs >= large.ms;
    for (let leaf = 0; leaf < store.tree.leavesPerPartition; leaf++)
      if ((store.versions.segments.of(partition, leaf)?.count ?? 0) > large.segments) return true;
    return false;
  }

  #isPageAnswered(job: Job, paging: NonNullable<Job['paging']>, budget: { rows: number; isWaiting: boolean }): boolean {
    const { topology, store, nowMs, pageRowsMax } = this.#options;
    const { client, request, partitions: [partition = 0] } = job;
    const { page } = paging;
    if (!topology.isMine(partition)) {
      client.send([Tag.audited, request, []]);
      return true;
    }
    const [corrupt, { mismatches }, wasDamaged] = [this.#corruptRows(), store.versions.absence, store.syncState.damaged.has(partition)];
    const hasEnded = this.#read(() => page.read(budget), inOrder);
    paging.corrupt += this.#corruptRows() - corrupt;
    if (!wasDamaged) paging.mismatches += store.versions.absence.mismatches - mismatches;
    // A repair may end before the page does, and the damage is still to be reported.
    if (!store.syncState.isInSync(partition)) paging.facts = AuditFact.doubtful;
    budget.isWaiting = hasEnded === waiting;
    const isFull = page.rows >= listPagesPerPage * pageRowsMax || page.bytes >= answerBytesMax || nowMs() - job.beganAtMs >= answerMs;
    if (hasEnded !== true && !(isFull && page.endEarly())) return false;
    const [facts, collected] = this.#stateOf(partition, paging.mismatches === 0 || paging.corrupt > 0);
    const row = [partition, page.keys, paging.corrupt, facts | paging.facts, collected, Buffer.concat(page.digests)];
    client.send(addNames([Tag.audited, request, row], { parts: page.parts }));
    return true;
  }

  #stateOf(partition: number, isRight: boolean): [facts: number, collected: number] {
    const { syncState, versions } = this.#options.store;
    const isInSync = syncState.isInSync(partition);
    const facts = (isInSync ? 0 : AuditFact.doubtful) | (isRight ? 0 : AuditFact.misdigested);
    return [facts, isInSync ? versions.tombstones.collected(partition) : 0];
  }

  #begin(partition: number): Reading {
    const { store, nowMs } = this.#options;
    const known = { beganAtMs: nowMs(), corruptBefore: this.#corruptRows(), wasDamaged: store.syncState.damaged.has(partition) };
    return { partition, root: store.root(partition), ...known, rebuilt: new Digests(1, store.tree.depth), keys: 0, after: null };
  }

  /** Rows that failed their checksum. The store also counts leaves that lack a row, which an audit reports as wrong digests. */
  #corruptRows(): number {
    const { store } = this.#options;
    return store.stats.damagedRows - store.versions.absence.mismatches;
  }

  /** Reads rows, and says whether those were the last. */
  #hasEnded(reading: Reading, budget: { rows: number }): boolean {
    for (const [key, row] of this.#options.store.rows(reading.partition, null, reading.after)) {
      const { a, b } = itemOf(key, row.version, row.checksum, row.tombstone);
      reading.rebuilt.change(0, reading.rebuilt.leafOf(slotOf(key)), a, b, 0n, 0n);
      if (!isReserved(key)) reading.keys++;
      reading.after = key;
      if ((budget.rows -= workOf(row)) <= 0) return false;
    }
    return true;
  }

  #note(job: Job, { partition, root, corruptBefore, wasDamaged, rebuilt, keys }: Reading): void {
    const { store } = this.#options;
    const level = Math.min(store.tree.depth, rangeLevelMax);
    const ranges = Buffer.concat(Array.from({ length: rangesOf(store.tree.depth) }, (_, range) => rebuilt.node(0, level, range)));
    // Only where nothing was written meanwhile can the two be compared; and where that is known already, they are just being put right.
    const isStill = Buffer.compare(root, store.root(partition)) === 0;
    const corrupt = this.#corruptRows() - corruptBefore;
    const isMarked = store.syncState.damaged.has(partition);
    const isRight = !isStill || wasDamaged || (isMarked && corrupt > 0) || Buffer.compare(rebuilt.root(0), root) === 0;
    if (!isRight && !isMarked) store.markOutOfSync(partition, 'the rows of a partition were not those that its digests were of');
    job.answer.push(partition, keys, corrupt, ...this.#stateOf(partition, isRight), ranges);
    job.bytes += ranges.length;
  }
}

function rangesOf(depth: number): number {
  return fanout ** Math.min(depth, rangeLevelMax);
}
