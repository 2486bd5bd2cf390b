/**
 * A handler can use an id again after `RetryLater`, and means something new by it. So each id has a round, which is part of the keys of
 * what the handler starts with it. The round ends with the first `RetryLater` after such a start.
 *
 * The attempt can crash, so a start stores a receipt in its own transaction. `RetryLater` turns the receipts into the job's `Rounds`.
 */
import assert from 'node:assert';
import type { Router } from '../../../connection/routing.ts';
import type { Key } from '../../../keys/keys.ts';
import { inSlices } from '../../../ranges/steps.ts';
import { routerOf } from '../../../router-of.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import { DtpError } from '../../../wire/errors.ts';
import { limits } from '../../../wire/limits.ts';
import type { Handle } from '../../handle.ts';
import type { LimitedHandle } from '../limited.ts';
import { yearMs, type QueueName } from '../queue.ts';
import { warnOnce } from './origin.ts';
import { deleteRounds, listOwner, type RoundOwner } from './round-owners.ts';
import { allRounds, nextSerial, QueueKeys, timeOf, type IdRounds, type RoundName, type Rounds } from './rows.ts';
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
  /** The row that such a transaction writes in its own database, if it has room for one. */
  readonly proof?: QueueName & { readonly serial: string };
  /** It was unconfirmed at a `RetryLater`. Only the next use of an id has the connection to look for the proof. */
  readonly isInDoubt?: true;
}

interface ReceiptRow {
  readonly key: Key;
  readonly value: Receipt;
}

/** Where something is started. */
interface Target {
  readonly db: Handle;
  readonly keys: QueueKeys;
}

/** The last round in which an id was used. It has ended once the job's count reaches `endsAt`, so it can be stored ahead of that commit. */
interface OverflowRow {
  readonly round: number;
  readonly endsAt: number;
}

/** Keeps a job's row small. Each further id has an `OverflowRow`, which must not expire, because its id would get an old key again. */
const idsMax = 200;
/** A job can poll for ever. Beyond this many rows, all ids get a round that none has had, so that the rows can be deleted. */
const overflowMax = 100_000;
const doubtsMax = 100;
/** For the rows that joined databases add afterwards. */
const spareKeys = 32;
const rowsPerTransaction = 500;
/** For the receipts of jobs that are cancelled or given up, and the proofs of crashed attempts. */
const keep = { expireInMs: yearMs };

/** A worker of 0.5.0 raises only `round`, which ends the rounds of all ids. */
function countsOf(stored: Rounds, name: RoundName): IdRounds {
  const [latest, counts] = [stored[name] ?? 0, stored.idRounds?.[name]];
  return counts?.latest === latest ? counts : { latest, least: latest, ids: {} };
}

/** `overflow`: the uses whose ids have no room in the job's row. */
function roundsAfter(stored: Rounds, uses: readonly Use[], doubts: readonly Use[]): { after: Rounds; overflow: Use[] } {
  let after: Rounds = {};
  let overflow: Use[] = [];
  for (const name of allRounds) {
    const before = countsOf(stored, name);
    const ended = uses.filter(([own, id, round]) => own === name && round >= (before.ids[id] ?? before.least));
    const hasDoubts = doubts.some(([own]) => own === name);
    if (ended.length === 0 && !hasDoubts) continue;
    const [latest, ids] = [before.latest + 1, new Map(Object.entries(before.ids))];
    for (const [, id, round] of ended)
      if (ids.has(id) || ids.size < idsMax) ids.set(id, Math.max(round + 1, ids.get(id) ?? 0));
    const others = ended.filter(([, id]) => !ids.has(id));
    const rows =
      (before.overflow ?? 0) + new Set(others.filter(([, , round]) => round === before.least).map(([, id]) => id)).size;
    const counts: IdRounds =
      rows > overflowMax
        ? { latest, least: latest, ids: {} }
        : {
            ...before,
            latest,
            ids: Object.fromEntries(ids),
            ...(rows > 0 && { overflow: rows }),
            ...(hasDoubts && { hasDoubts }),
          };
    if (rows <= overflowMax) overflow = overflow.concat(others);
    after = { ...after, [name]: latest, idRounds: { ...stored.idRounds, ...after.idRounds, [name]: counts } };
  }
  return { after, overflow };
}

const usesIn = (receipts: readonly ReceiptRow[]): Use[] => receipts.flatMap(({ value }) => value.uses);

/** The rounds of one attempt at a job or step. */
export class AttemptRounds {
  readonly #host: RoundsHost;
  readonly #owner: RoundOwner;
  readonly #stored: Rounds;
  /** By the attempt of a transaction. */
  readonly #uses = new WeakMap<object, Use[]>();
  /** So that a repeated `end` continues where a deadline has stopped it. */
  readonly #storedOverflow = new Set<string>();
  #doubts: readonly ReceiptRow[] | undefined;
  #mayHaveReceipts = false;
  #isFinished = false;

  constructor(host: RoundsHost, owner: RoundOwner, stored: Rounds) {
    this.#host = host;
    this.#owner = owner;
    this.#stored = stored;
  }

  async roundOf(tx: Transaction, name: RoundName, id: string, target: Handle): Promise<number> {
    // Even a start that is dropped suggests that an earlier attempt has left a receipt.
    this.#mayHaveReceipts = true;
    let round = await this.#storedRoundOf(tx, name, id);
    const { hasDoubts, latest } = countsOf(this.#stored, name);
    if (hasDoubts !== true) return round;
    this.#doubts ??= (await this.#list()).filter(({ value }) => value.isInDoubt);
    for (const { value } of this.#doubts) {
      const use = value.uses.find((each) => each[0] === name && each[1] === id && each[2] >= round);
      if (use !== undefined && (await this.#mayHaveCommitted(tx, value, target))) round = use[2] + 1;
    }
    return this.#isFinished ? latest : round;
  }

  async #mayHaveCommitted(tx: Transaction, { proof }: Receipt, target: Handle): Promise<boolean> {
    assert(proof !== undefined, 'a receipt is in doubt without a proof');
    try {
      if (await beside(tx, (options) => target.get(new QueueKeys(proof).proof(proof.serial), options))) return true;
      if (this.#host.router.environment.clock.wallMs() - timeOf(proof.serial) < keep.expireInMs / 2) return false;
    } catch (error) {
      if (!(error instanceof DtpError && error.code === 'not-allowed')) throw error;
    }
    this.#warnOfUnknownStart();
    return true;
  }

  async #storedRoundOf(tx: Transaction, name: RoundName, id: string): Promise<number> {
    const { least, ids } = countsOf(this.#stored, name);
    if (id in ids || Object.keys(ids).length < idsMax) return ids[id] ?? least;
    const [{ db, keys }, latest] = [this.#host, this.#stored[name] ?? 0];
    const key = keys.overflowRounds(this.#owner.serial, name, least, id);
    const row = this.#isFinished
      ? undefined
      : await beside(tx, (options) => db.get<OverflowRow | undefined>(key, options));
    // A timer of the handler can outlast the rows. No ended round is as high as `latest`.
    if (row === undefined) return this.#isFinished ? latest : least;
    return latest >= row.endsAt ? row.round + 1 : row.round;
  }

  noteUse(tx: Transaction, use: Use, target: Target): void {
    // A timer that the handler has set keeps its context.
    if (this.#isFinished) return;
    const attempt = tx.attempt();
    const uses = this.#uses.get(attempt) ?? [];
    uses.push(use);
    if (this.#uses.has(attempt)) return;
    this.#uses.set(attempt, uses);
    attempt.beforeCommit('write', async (within) => {
      this.#uses.delete(attempt);
      const { keys, router, hasEnded } = this.#host;
      const serial = nextSerial(router);
      const key = keys.receipts(this.#owner.serial, serial);
      const hasRoom = within.keyCount < limits.transactionKeysMax - spareKeys;
      // Another connection may have another database, or lack the worker's rights.
      if (hasRoom && routerOf(target.db) === router) return within.set(key, { uses }, keep);
      const proof = { feature: target.keys.feature, name: target.keys.name, serial };
      if (!hasEnded)
        await this.#storeAhead(within, key, { uses, isUnconfirmed: true, ...(hasRoom && { proof }) }, target);
    });
  }

  async #storeAhead(tx: Transaction, key: Key, receipt: Receipt, target: Target): Promise<void> {
    const { db } = this.#host;
    const proofKey = receipt.proof && target.keys.proof(receipt.proof.serial);
    const confirm = async (): Promise<void> => {
      const isInDoubt = await db.transaction(async (own) => {
        const stored = await own.get<Receipt | undefined>(key);
        if (stored !== undefined && !stored.isInDoubt) own.set(key, { uses: receipt.uses }, keep);
        return stored?.isInDoubt;
      });
      if (proofKey !== undefined && !isInDoubt) await target.db.delete(proofKey);
    };
    if (proofKey !== undefined) tx.set(proofKey, true, keep);
    tx.attempt().afterOutcome(async ({ kind }) => {
      if (kind === 'unknown') return;
      // After a failure the receipt stays unconfirmed, which is safe.
      await (kind === 'committed' ? confirm() : db.delete(key)).catch(() => {});
    });
    await beside(tx, () => db.set(key, receipt, keep));
  }

  /** The fields to store in the transaction that records a `RetryLater`. */
  async end(tx: Transaction): Promise<Rounds> {
    const all = await this.#list();
    const fresh = all.filter(({ value }) => !value.isInDoubt);
    if (fresh.length === 0) return {};
    const doubts = fresh.filter(({ value }) => value.proof).slice(0, doubtsMax - (all.length - fresh.length));
    const receipts = fresh.filter((each) => !doubts.includes(each));
    const { after, overflow } = roundsAfter(this.#stored, usesIn(receipts), usesIn(doubts));
    await this.#storeOverflow(tx, overflow);
    if (doubts.length > 0) await this.#keepInDoubt(tx, doubts);
    tx.attempt().afterOutcome(async ({ kind }) => {
      if (kind !== 'committed') return;
      if (receipts.some(({ value }) => value.isUnconfirmed)) this.#warnOfUnknownStart();
      for (const name of allRounds) this.#forgetBelow(name, after.idRounds?.[name]?.least ?? 0);
      await this.#delete(receipts).catch(() => {});
    });
    return after;
  }

  async #keepInDoubt(tx: Transaction, doubts: readonly ReceiptRow[]): Promise<void> {
    const current = await tx.getMany<Receipt | undefined>(doubts.map(({ key }) => key));
    if (!current.every((each) => each?.isUnconfirmed)) {
      const error = new DtpError('conflict', 'A start got its outcome while RetryLater was recorded.');
      tx.attempt().retry(error);
      throw error;
    }
    for (const { key, value } of doubts) tx.set(key, { ...value, isInDoubt: true } satisfies Receipt);
    await listOwner(tx, this.#host.keys, this.#owner);
  }

  /** If the deletion fails, the next one or the end of the job makes up for it. */
  #forgetBelow(name: RoundName, least: number): void {
    if (least <= countsOf(this.#stored, name).least) return;
    const [{ db, keys }, { serial }] = [this.#host, this.#owner];
    warnOnce(
      this.#host,
      `A job or step of ${keys.feature} ${keys.name} has used over ${overflowMax} ids, so RetryLater has changed the idempotency keys ` +
        'of all ids. A restore of an earlier backup can give its later starts other keys. Take a backup, and poll with a schedule.',
    );
    db.deleteAll({ prefix: keys.overflowRounds(serial, name), end: keys.overflowRounds(serial, name, least) }).catch(
      () => {},
    );
  }

  async #storeOverflow(tx: Transaction, uses: readonly Use[]): Promise<void> {
    const { db, keys } = this.#host;
    // An id can also have a receipt of an earlier round, which must not be the last write.
    const due = uses.filter((use) => !this.#storedOverflow.has(use.join())).sort((a, b) => a[2] - b[2]);
    for (const some of inSlices(due, rowsPerTransaction)) {
      const rowKeys = some.map(([name, id]) =>
        keys.overflowRounds(this.#owner.serial, name, countsOf(this.#stored, name).least, id),
      );
      const store = async (own: Transaction): Promise<void> => {
        await listOwner(own, keys, this.#owner);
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
    if (this.#stored.idRounds !== undefined) await deleteRounds(this.#host, this.#owner).catch(() => {});
  }

  #list(): Promise<ReceiptRow[]> {
    return this.#host.db.list<Receipt>(this.#host.keys.receipts(this.#owner.serial)).toArray();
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
