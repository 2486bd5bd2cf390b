/** Reads and writes a cluster's rows in encoded form. A backup stores the exact bytes and never decodes them. */
import { ask } from '../admin/ledger-request.ts';
import { Access } from '../admin/access.ts';
import { retryRequest } from '../connection/retry-request.ts';
import { backupInquiry, statusInquiry, statusOfMembers, type NodeStatus } from '../admin/status.ts';
import type { OperationOptions } from '../options.ts';
import { momentOf, present, type Moment } from '../ranges/instant.ts';
import { asking, type Page } from '../ranges/page-call.ts';
import { Pager } from '../ranges/pages.ts';
import type { Router } from '../connection/routing.ts';
import { DtpError } from '../wire/errors.ts';
import { dueMsOf, ExpiryKind, withExpiry, withoutExpiry } from '../wire/values/expiry.ts';
import { keyBehind, keyRange } from '../wire/placement/key-range.ts';
import { prefixesKey, restoreKey } from '../formats/ledger/rows.ts';
import { addNames } from '../wire/messages/fields.ts';
import { Tag } from '../wire/messages/messages.ts';
import { limits } from '../wire/limits.ts';
import { levelOfBackupBlocks } from '../wire/messages/backup/backup-messages.ts';
import { unpackRows } from '../wire/messages/packed-rows.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import { levelOfBackupRecord, type BackupStatus } from '../wire/messages/survey.ts';
import type { Key, Version } from '../wire/messages/transaction.ts';
import { BatchCall, type Put } from '../transaction/batch-call.ts';
import { drawLine } from './restore/new-timeline.ts';
import { NodeCalls } from './node-calls.ts';
import { allKeys, type Bounds, type Pair, type Row, type Rows } from './rows.ts';
import { randomHex } from './timing.ts';

export interface RawSnapshot {
  readonly at: Version;
  readonly line: string;
  /** With `keysOnly` all values are null. */
  rows(bounds: Bounds, options?: { keysOnly?: boolean }): AsyncGenerator<Row[]>;
  release(): void;
}

export interface HoldOptions {
  /** The read timestamp. Defaults to now. */
  readonly at?: Version | Date | undefined;
  readonly line?: string;
  /** The only keys that will be read. Other replica groups need not be up. */
  readonly within?: Bounds | undefined;
  readonly isBackup?: boolean;
  /** Skips the throttling of bulk reads, for a cluster that has no other clients. */
  readonly isUrgent?: boolean;
}

const expiriesPerRequest = 500;
const pollIntervalMs = 100;
const statusMs = 3_000;
const bootstrapMs = 3_000;

export class RawCluster {
  readonly calls: NodeCalls;
  readonly #router: Router;
  readonly options: OperationOptions;
  readonly #absentKeys: readonly Key[];
  #replacesNewerRows = false;

  /** `timeoutMs` applies to each page and each transaction. */
  constructor(router: Router, options: OperationOptions = {}, absentKeys: readonly Key[] = []) {
    this.#absentKeys = absentKeys;
    this.#router = router;
    this.options = options;
    this.calls = new NodeCalls(router, options);
  }

  get name(): string {
    return this.#router.view.cluster;
  }

  /** The same cluster, whose reads and transactions the nodes recognize as those of a restore. */
  forRestore(): RawCluster {
    return new RawCluster(this.#router, this.options, [restoreKey]);
  }

  /** The same cluster, whose writes may replace rows of a later schema version. */
  replacingNewerRows(): RawCluster {
    const cluster = new RawCluster(this.#router, this.options, this.#absentKeys);
    cluster.#replacesNewerRows = true;
    return cluster;
  }

  /** The same cluster, whose calls end with this signal. */
  until(signal: AbortSignal): RawCluster {
    return new RawCluster(this.#router, { ...this.options, signal }, this.#absentKeys);
  }

  get putsPerCommitMax(): number {
    return limits.transactionKeysMax - this.#absentKeys.length;
  }

  /** The time by the nodes' clocks of a timestamp that `origin` or `hold` has returned. */
  wallMsAt(version: Version): number {
    return this.#router.wallMsAt(version);
  }

  newId(): string {
    return randomHex(this.#router.environment, 4);
  }

  /** Returns the cluster's name, timeline ID and current timestamp. Only the replicas of `within` need to be up. */
  async origin(within: Bounds = allKeys): Promise<{ cluster: string; line: string; at: Version }> {
    const { line, at } = await this.#pager(within, present, 0).next(0);
    return { cluster: this.name, line, at };
  }

  async hold({
    at: wanted,
    line: known,
    within = allKeys,
    isBackup = false,
    isUrgent = false,
  }: HoldOptions): Promise<RawSnapshot> {
    const flags = RangeFlag.hold | (isBackup ? RangeFlag.backup : 0);
    const holder = this.#pager(within, { ...momentOf('at', wanted), line: known ?? null }, flags);
    const { at, line, holdMs } = await holder.next(0);
    const renew = (): void => {
      // If the snapshot has expired, the next page read reports it.
      holder.next(0).catch(() => {});
      timer = this.#router.later(holdMs / 3, renew);
    };
    let timer = this.#router.later(holdMs / 3, renew);
    const ofPages = flags | (isUrgent ? 0 : RangeFlag.bulk);
    const rows: RawSnapshot['rows'] = (bounds, { keysOnly = false } = {}) =>
      readAhead(this.#pager(bounds, { at, line }, ofPages | (keysOnly ? RangeFlag.keysOnly : 0)));
    return { at, line, rows, release: () => timer.cancel() };
  }

  async during<T>(options: HoldOptions, work: (instant: RawSnapshot) => Promise<T>): Promise<T> {
    const instant = await this.hold(options);
    try {
      return await work(instant);
    } finally {
      instant.release();
    }
  }

  /**
   * Pairs each row with the cluster's current row. Each page starts at a wanted key, which skips the gaps between
   * scattered keys.
   */
  async *lookUp(wanted: Rows): AsyncGenerator<Pair[]> {
    for await (const batch of wanted) {
      for (let rest = batch; rest.length > 0;) {
        const bounds = { from: (rest[0] as Row).key, to: keyBehind((rest.at(-1) as Row).key) };
        const page = await this.#pager(bounds, present, RangeFlag.bulk).next(Math.min(limits.pageRowsMax, rest.length));
        const found = new Map(rowsIn(page).map((row) => [row.key, row]));
        const answered = rest.filter(({ key }) => page.next === null || key < page.next);
        yield answered.map((row) => [row, found.get(row.key)]);
        rest = rest.slice(answered.length);
      }
    }
  }

  /** Resolves to false, and writes nothing, if any key has changed since it was read. */
  async commit(puts: readonly Put[]): Promise<boolean> {
    return new BatchCall(
      this.#router,
      [...puts, ...this.#absentKeys.map((key) => ({ key, seen: 0 }))],
      this.options,
      undefined,
      this.#replacesNewerRows,
    ).begin();
  }

  /** A recent timestamp at which the cluster had no keys; null if it has some. */
  emptyAt(): Promise<Version | null> {
    const read = (): Promise<Version | null> =>
      this.during({}, async (now) => {
        for await (const batch of now.rows(allKeys, { keysOnly: true })) if (batch.length > 0) return null;
        return now.at;
      });
    // A node with restored data may start a new timeline at any moment, which ends the snapshot.
    return retryRequest(this.#router, this.options, read, ({ code }) => code === 'history-gone');
  }

  async drawLine(): Promise<void> {
    return drawLine(this.#router, (await this.origin()).line, this.options);
  }

  /** Whether the cluster's feature level allows block transfers. An older node would close the session. */
  hasBlocks(): Promise<boolean> {
    return this.hasLevel(levelOfBackupBlocks);
  }

  /** Call it after a read, to get a feature level that covers the data that was read. */
  async level(): Promise<number> {
    return Math.max(...(await this.briefStatus()).map(({ level }) => level?.cluster ?? 1));
  }

  async hasLevel(wanted: number): Promise<boolean> {
    const beganMs = this.#router.nowMs();
    for (;;) {
      const nodes = await this.status(Infinity, backupInquiry);
      if (nodes.some(({ level }) => (level?.cluster ?? 1) >= wanted)) return true;
      // A new cluster raises its level when all nodes have met.
      const isNew = nodes.some((node) => node['founded'] === false || node.level?.risesInMs === 0);
      if (!isNew || this.#router.nowMs() - beganMs >= bootstrapMs) return false;
      await this.calls.pause(pollIntervalMs);
    }
  }

  /**
   * If the cluster has the rows of a ledger, makes the nodes record its prefixes, and the expiry of those rows of the
   * backup that have expired meanwhile.
   */
  async resumeLedger(backupRows: () => AsyncIterable<readonly Row[]>): Promise<void> {
    const page = await this.#pager({ from: prefixesKey, to: keyBehind(prefixesKey) }, present, 0).next(1);
    if (rowsIn(page).length === 0) return;
    await ask(this.#router, (request) => [Tag.ledgerAdd, request, null, 0, ''], this.options);
    const { at } = await this.origin();
    const expired: Key[] = [];
    const send = async (): Promise<void> => {
      const keys = expired.splice(0, expiriesPerRequest);
      await ask(this.#router, (request) => [Tag.ledgerExpire, request, at, keys], this.options);
    };
    for await (const rows of backupRows()) {
      for (const { key, version, value } of rows)
        if ((dueMsOf(value, version) ?? Infinity) <= this.wallMsAt(at)) expired.push(key);
      while (expired.length >= expiriesPerRequest) await send();
    }
    if (expired.length > 0) await send();
  }

  /** Lets the nodes report the age of the last backup. Below feature level 4 they cannot, and it does nothing. */
  async recordBackup(atMs: number, names: { source?: string } = {}): Promise<void> {
    if (this.#router.settings.readOnly === true) return;
    const nodes = await this.briefStatus();
    if (nodes.some(({ level }) => (level?.cluster ?? 1) >= levelOfBackupRecord))
      await this.calls.askAny(0, (request) => addNames([Tag.backupTaken, request, atMs], names), Tag.statusIs);
  }

  briefStatus(): Promise<NodeStatus[]> {
    return this.status(statusMs, backupInquiry);
  }

  /** Of the nodes that answer within `waitMs`. If none does, it asks again with more patience, until the timeout. */
  async status(waitMs = Infinity, inquiry = statusInquiry): Promise<NodeStatus[]> {
    for (const untilMs = this.#router.nowMs() + this.calls.timeoutMs; this.#router.nowMs() < untilMs; waitMs *= 2) {
      const timeoutMs = Math.max(1, Math.floor(Math.min(waitMs, untilMs - this.#router.nowMs())));
      const options = { ...this.options, timeoutMs };
      const nodes = (await statusOfMembers(this.#router, options, inquiry)).filter(({ reachable }) => reachable);
      if (nodes.length > 0) return nodes;
      await this.calls.pause(pollIntervalMs);
    }
    throw new DtpError('unreachable', `No node of "${this.name}" answers.`);
  }

  async backupStatus(): Promise<BackupStatus[]> {
    const nodes = await this.briefStatus();
    return nodes.flatMap((node) => (node['backup'] as BackupStatus | undefined) ?? []);
  }

  /** A cluster that has never had logins refuses requests for its users. */
  async mayHaveUsers(): Promise<boolean> {
    return (await this.status()).some(({ access }) => access !== undefined);
  }

  async hasUsers(): Promise<boolean> {
    return (await this.status()).some(({ access }) => access !== undefined && access.version > 0);
  }

  async readAccess(): Promise<Uint8Array | 'none' | 'not-allowed'> {
    try {
      return (await new Access(this.#router).export(this.options)) ?? 'none';
    } catch (error) {
      if (error instanceof DtpError && error.code === 'not-allowed') return error.code;
      throw error;
    }
  }

  async writeAccess(record: Uint8Array): Promise<void> {
    await new Access(this.#router).import(record, this.options);
  }

  #pager({ from, to }: Bounds, moment: Moment, flags: number): Pager {
    const range = keyRange(from, to, this.#router.view.partitions);
    return new Pager(this.#router, asking(this.#router, this.options), {
      range,
      moment,
      flags: flags | (this.#absentKeys.includes(restoreKey) ? RangeFlag.restore : 0),
      isUrgent: (flags & RangeFlag.bulk) === 0,
    });
  }
}

/** Prefetches the next page while the caller processes the current one. */
async function* readAhead(pager: Pager): AsyncGenerator<Row[]> {
  for (let next: Promise<Page> | null = pager.next(limits.pageRowsMax); next !== null;) {
    const page: Page = await next;
    next = pager.isDone ? null : pager.next(limits.pageRowsMax);
    // The caller may stop before it awaits this page.
    next?.catch(() => {});
    yield rowsIn(page);
  }
}

export function rowsIn(page: Page): Row[] {
  const flat = unpackRows(page.rows);
  const rows: Row[] = [];
  for (let at = 0; at < flat.length; at += 3) {
    const key = flat[at] as Key;
    const version = flat[at + 1] as Version;
    const cell = flat[at + 2];
    const value = typeof cell === 'object' ? cell : null;
    const dueMs = dueMsOf(value, version);
    rows.push({
      key,
      version,
      value: value === null || dueMs === null ? value : withExpiry(withoutExpiry(value), ExpiryKind.at, dueMs),
    });
  }
  return rows;
}
