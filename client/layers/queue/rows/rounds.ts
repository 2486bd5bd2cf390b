/**
 * A handler can use an id again after `RetryLater`, and means something new by it. So each id has a round, which is part of the keys of
 * what the handler starts with it. The round ends with the first `RetryLater` after such a start.
 *
 * The attempt can crash, so a start stores a receipt in its own transaction. `RetryLater` turns the receipts into the job's `Rounds`.
 */
import type { Router } from '../../../connection/routing.ts';
import type { Key } from '../../../keys/keys.ts';
import { inSlices } from '../../../ranges/steps.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import { limits } from '../../../wire/limits.ts';
import type { LimitedHandle } from '../limited.ts';
import { yearMs } from '../queue.ts';
import { warnOnce } from './origin.ts';
import { allRounds, nextSerial, type QueueKeys, type RoundName, type Rounds } from './rows.ts';
import { beside } from './settings.ts';

export interface RoundsHost {
  readonly db: LimitedHandle<Transaction>;
  readonly keys: QueueKeys;
  readonly router: Router;
  readonly hasEnded: boolean;
}

/** `id` is a digest of the chosen id and its target. */
type Use = readonly [name: RoundName, id: string, round: number];

interface Receipt {
  readonly uses: readonly Use[];
  /** It was stored ahead of a transaction that could not include it, and whose outcome is not known. */
  readonly isUnconfirmed?: true;
}

/** The last round in which an id was used. It has ended once the job's count reaches `endsAt`, so it can be stored ahead of that commit. */
interface OverflowRow {
  readonly round: number;
  readonly endsAt: number;
}

/** Keeps a job's row small. Each further id has an `OverflowRow`, which must not expire, because its id would get an old key again. */
const idsMax = 200;
/** For the rows that joined databases add afterwards. */
const spareKeys = 32;
const rowsPerTransaction = 500;
/** For the receipts of jobs that are cancelled or given up. */
const keep = { expireInMs: yearMs };

/** A worker of 0.5.0 raises only `round`, which ends the rounds of all ids. */
function countsOf(stored: Rounds, name: RoundName): { least: number; ids: Readonly<Record<string, number>> } {
  const [latest, counts] = [stored[name] ?? 0, stored.idRounds?.[name]];
  return counts?.latest === latest ? counts : { least: latest, ids: {} };
}

/** `overflow`: the uses whose ids have no room in the job's row. */
function roundsAfter(stored: Rounds, uses: readonly Use[]): { after: Rounds; overflow: Use[] } {
  let after: Rounds = {};
  const overflow: Use[] = [];
  for (const name of allRounds) {
    const { least, ids: before } = countsOf(stored, name);
    const ended = uses.filter(([own, id, round]) => own === name && round >= (before[id] ?? least));
    if (ended.length === 0) continue;
    const [latest, ids] = [(stored[name] ?? 0) + 1, new Map(Object.entries(before))];
    for (const [, id, round] of ended) {
      if (ids.has(id) || ids.size < idsMax) ids.set(id, round + 1);
      else overflow.push([name, id, round]);
    }
    const idRounds = { ...stored.idRounds, ...after.idRounds, [name]: { latest, least, ids: Object.fromEntries(ids) } };
    after = { ...after, [name]: latest, idRounds };
  }
  return { after, overflow };
}

/** The rounds of one attempt at a job or step. */
export class AttemptRounds {
  readonly #host: RoundsHost;
  readonly #owner: string;
  readonly #stored: Rounds;
  /** By the attempt of a transaction. */
  readonly #uses = new WeakMap<object, Use[]>();
  /** So that a repeated `end` continues where a deadline has stopped it. */
  readonly #storedOverflow = new Set<string>();
  #mayHaveReceipts = false;
  #isFinished = false;

  /** `owner` identifies the job or step within its queue. */
  constructor(host: RoundsHost, owner: string, stored: Rounds) {
    this.#host = host;
    this.#owner = owner;
    this.#stored = stored;
  }

  async roundOf(tx: Transaction, name: RoundName, id: string): Promise<number> {
    // Even a start that is dropped suggests that an earlier attempt has left a receipt.
    this.#mayHaveReceipts = true;
    const { least, ids } = countsOf(this.#stored, name);
    if (id in ids || Object.keys(ids).length < idsMax) return ids[id] ?? least;
    const [{ db, keys }, latest] = [this.#host, this.#stored[name] ?? 0];
    const key = keys.overflowRounds(this.#owner, name, id);
    const row = this.#isFinished
      ? undefined
      : await beside(tx, (options) => db.get<OverflowRow | undefined>(key, options));
    // A timer of the handler can outlast the rows. No ended round is as high as `latest`.
    if (row === undefined) return this.#isFinished ? latest : least;
    return Math.max(least, latest >= row.endsAt ? row.round + 1 : row.round);
  }

  /** `isOwnHandle`: the transaction is on the worker's database, and has the worker's rights. */
  noteUse(tx: Transaction, use: Use, isOwnHandle: boolean): void {
    // A timer that the handler has set keeps its context.
    if (this.#isFinished) return;
    const attempt = tx.attempt();
    const uses = this.#uses.get(attempt) ?? [];
    uses.push(use);
    if (this.#uses.has(attempt)) return;
    this.#uses.set(attempt, uses);
    attempt.beforeCommit('write', async (within) => {
      this.#uses.delete(attempt);
      const key = this.#host.keys.receipts(this.#owner, nextSerial(this.#host.router));
      if (isOwnHandle && within.keyCount < limits.transactionKeysMax - spareKeys) within.set(key, { uses }, keep);
      else if (!this.#host.hasEnded) await this.#storeAhead(within, key, uses);
    });
  }

  async #storeAhead(tx: Transaction, key: Key, uses: readonly Use[]): Promise<void> {
    const { db } = this.#host;
    tx.attempt().afterOutcome(async ({ kind }) => {
      if (kind === 'unknown') return;
      // After a failure the receipt stays unconfirmed, which is safe.
      await (kind === 'committed' ? db.set(key, { uses }, keep) : db.delete(key)).catch(() => {});
    });
    await beside(tx, () => db.set(key, { uses, isUnconfirmed: true } satisfies Receipt, keep));
  }

  /** The fields to store in the transaction that records a `RetryLater`. */
  async end(tx: Transaction): Promise<Rounds> {
    const receipts = await this.#list();
    if (receipts.length === 0) return {};
    const { after, overflow } = roundsAfter(
      this.#stored,
      receipts.flatMap(({ value }) => value.uses),
    );
    await this.#storeOverflow(tx, overflow);
    tx.attempt().afterOutcome(async ({ kind }) => {
      if (kind !== 'committed') return;
      if (receipts.some(({ value }) => value.isUnconfirmed)) this.#warnOfUnknownStart();
      await this.#delete(receipts).catch(() => {});
    });
    return after;
  }

  async #storeOverflow(tx: Transaction, uses: readonly Use[]): Promise<void> {
    const { db, keys } = this.#host;
    // An id can also have a receipt of an earlier round, which must not be the last write.
    const due = uses.filter((use) => !this.#storedOverflow.has(use.join())).sort((a, b) => a[2] - b[2]);
    for (const some of inSlices(due, rowsPerTransaction)) {
      const rowKeys = some.map(([name, id]) => keys.overflowRounds(this.#owner, name, id));
      const store = async (own: Transaction): Promise<void> => {
        const rows = (await own.getMany(rowKeys)) as (OverflowRow | undefined)[];
        for (const [i, [name, , round]] of some.entries())
          if (round > (rows[i]?.round ?? -1))
            own.set(rowKeys[i] as Key, { round, endsAt: (this.#stored[name] ?? 0) + 1 });
      };
      await beside(tx, (options) => db.transaction(store, options));
      for (const use of some) this.#storedOverflow.add(use.join());
    }
  }

  /** Call it when the job or step has ended. Never rejects, because nothing reads the rows that remain. */
  async finish(): Promise<void> {
    this.#isFinished = true;
    if (this.#mayHaveReceipts)
      await this.#list()
        .then((receipts) => this.#delete(receipts))
        .catch(() => {});
    const { db, keys } = this.#host;
    if (this.#stored.idRounds !== undefined) await db.deleteAll(keys.overflowRounds(this.#owner)).catch(() => {});
  }

  #list(): Promise<{ key: Key; value: Receipt }[]> {
    return this.#host.db.list<Receipt>(this.#host.keys.receipts(this.#owner)).toArray();
  }

  async #delete(receipts: readonly { key: Key }[]): Promise<void> {
    for (const some of inSlices(receipts, rowsPerTransaction))
      await this.#host.db.transaction((tx) => {
        for (const { key } of some) tx.delete(key);
      });
  }

  #warnOfUnknownStart(): void {
    const { feature, name } = this.#host.keys;
    warnOnce(
      this.#host,
      `A job or step of ${feature} ${name} has thrown RetryLater after a start with an unknown outcome. What it starts from now ` +
        'on can get other idempotency keys after a restore. Start that in done, or in a transaction step.',
    );
  }
}
