/**
 * The order-entry application of the benchmark, on a few dozen rows. Some of its transactions get the option `snapshot`, and its
 * audit runs in such a transaction beside the others.
 */
import { OrderEntry } from '../../../bench/order-entry/application.ts';
import { Inputs, perform, type Audit, type Call, type Sizes } from '../../../bench/order-entry/inputs.ts';
import { styles, type Library, type Style } from '../../../bench/order-entry/rows.ts';
import {
  space,
  type Database,
  type Selector,
  type Snapshot,
  type Transaction,
  type TransactionOptions,
} from '../../../client/index.ts';
import { decodeParts } from '../../../client/keys/key-parts.ts';
import { wallMsOf } from '../../../client/wire/instants.ts';
import type { Version } from '../../../client/wire/messages/transaction.ts';
import { endOfKeys } from '../../../client/wire/placement/key-range.ts';
import { decodeValue } from '../../../client/wire/values/values.ts';
import type { Outcome } from '../../../node/testing/checker/history.ts';
import type { Client } from '../../../node/testing/client.ts';
import { getOrAdd } from '../../../node/testing/monitor/get-or-add.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { Recorder } from '../checker/recorder.ts';
import { checkSerializable } from '../checker/serializable.ts';
import type { Chronicle } from '../chronicle.ts';
import * as words from '../story/parts.ts';
import { ended, Leave } from './attempt.ts';
import { ObservedAttempt, type Access } from './observed-attempt.ts';
import { demandCause, withPrefix } from './ranges.ts';
import { findingsOf, type Findings, type MakeWorkload, type Workload } from './workload.ts';

/** One call of the application. */
interface Visit {
  readonly id: number;
  readonly call: Call | { readonly kind: 'audit' };
  readonly begunMs: number;
  readonly attempts: ObservedAttempt[];
  readonly snapshots: { readonly attempt: ObservedAttempt; readonly at: Version; readonly openedMs: number }[];
  outcome: Outcome;
  /** Of its commit, if it wrote and learned the outcome. */
  version?: Version;
}

/** More deliveries and reports than in TPC-C, because a run has only some dozen calls. */
const kinds = [
  'newOrder',
  'newOrder',
  'newOrder',
  'payment',
  'payment',
  'delivery',
  'orderStatus',
  'stockLevel',
] as const;
const reports: ReadonlySet<string> = new Set(['orderStatus', 'stockLevel', 'audit']);
const auditChance = 0.04;
const examplesMax = 5;

export const orderEntry: MakeWorkload = (random, _nowMs, chronicle) => new OrderEntryWorkload(random, chronicle);

class OrderEntryWorkload implements Workload {
  readonly #chronicle: Chronicle;
  readonly #recorder: Recorder<Access>;
  readonly #style: Style;
  readonly #sizes: Sizes;
  readonly #snapshotChance: number;
  readonly #spaces = new Map<string, unknown>();
  readonly #visits: Visit[] = [];
  readonly #failures: string[] = [];
  #attempts = 0;
  #lastAudit: Audit | undefined;

  constructor(random: Random, chronicle: Chronicle) {
    this.#chronicle = chronicle;
    this.#recorder = new Recorder(() => chronicle.nowMs);
    this.#style = random.pick(styles);
    this.#sizes = {
      warehouses: random.pick([1, 2]),
      items: random.pick([3, 6]),
      districts: 2,
      customers: 3,
      names: 2,
      orders: 1,
    };
    this.#snapshotChance = random.pick([0, 0.3, 0.3, 1]);
  }

  /** A repetition must write the same rows. */
  async setUp({ db }: Client): Promise<void> {
    await this.#application(db, new Random('initial rows')).load();
  }

  async act(client: Client): Promise<void> {
    const { random } = client;
    if (random.chance(auditChance)) return this.#audit(client);
    const call = this.#inputs(random).draw(random.pick(kinds));
    await this.#visit(client, call, random.chance(this.#snapshotChance), (db) =>
      perform(this.#application(db, random), call, () => {}),
    );
  }

  /** The last audit needs a snapshot too, because it may take longer than the history window. */
  async finish(client: Client): Promise<void> {
    const { order, customer, history, stock } = this.#application(client.db, client.random).rows;
    const selectors: Selector[] = [order.by.customer.range(), customer.by.name.range(), history, stock];
    const audit = async (tx: Transaction): Promise<Audit> => {
      const lists = selectors.map((selector) => tx.list(selector).toArray());
      return (await Promise.all([this.#application(tx, client.random).audit(), ...lists]))[0];
    };
    this.#lastAudit = await this.#visit(client, { kind: 'audit' }, true, (db) => db.transaction(audit));
    if (this.#lastAudit === undefined) this.#failures.push('broken-audit: the last audit fails');
  }

  check(): Findings {
    const history = this.#recorder.history();
    const unvalidated = new Set(this.#visits.filter(isSnapshotReport).map(({ id }) => id));
    const strict = findingsOf(checkSerializable(history.filter(({ id }) => !unvalidated.has(id))));
    // Equal times leave only the order of the dependencies, which is all that a report on a snapshot promises.
    const all = findingsOf(checkSerializable(history.map((each) => ({ ...each, invokedAt: 0, completedAt: 0 }))));
    // The chronicle is complete only after the cluster has healed.
    const exact = this.#lastAudit === undefined ? [] : [...this.#checkTotals(this.#lastAudit), ...this.#checkReads()];
    const failures = [...this.#failures, ...strict.failures, ...all.failures, ...exact];
    return { failures: failures.slice(0, examplesMax), observations: all.observations };
  }

  async #audit(client: Client): Promise<void> {
    const audit = (tx: Transaction): Promise<Audit> => this.#application(tx, client.random).audit();
    const totals = await this.#visit(client, { kind: 'audit' }, true, (db) => db.transaction(audit));
    for (const what of totals?.broken ?? []) this.#failures.push(`broken-audit: ${what}, in a snapshot`);
  }

  #inputs(random: Random): Inputs {
    return new Inputs(
      this.#sizes,
      () => random.float(),
      () => 0,
    );
  }

  /** The spaces are shared, because a handle remembers what it has checked about each. */
  #application(db: Database | Transaction, random: Random): OrderEntry {
    const once = (name: string, options: never): unknown => getOrAdd(this.#spaces, name, () => space(name, options));
    return new OrderEntry({ space: once } as Library, db as Database, this.#style, this.#inputs(random));
  }

  async #visit<R>(
    client: Client,
    call: Visit['call'],
    snapshot: boolean,
    run: (db: Database) => Promise<R>,
  ): Promise<R | undefined> {
    const { options, done } = client.terms();
    const { nowMs: begunMs, clocksMs } = this.#chronicle;
    const id = this.#recorder.begin(client.process);
    const visit: Visit = { id, call, begunMs, attempts: [], snapshots: [], outcome: 'unknown' };
    this.#visits.push(visit);
    client.tell('begins', `T${id} ${call.kind}${snapshot ? ' on a snapshot' : ''}`);
    // The other kinds may list, which needs DTP.
    const protocol = call.kind === 'newOrder' ? options.protocol : undefined;
    const db = this.#observed(client, visit, { ...options, protocol, snapshot });
    const { outcome, result, error } = await ended(run(db), ['history-gone']);
    done();
    if (error !== undefined && !client.hasty) throw error;
    const at = visit.snapshots.at(-1)?.at;
    if (error?.code === 'history-gone')
      demandCause(this.#chronicle, error, at === undefined ? clocksMs.least : wallMsOf(at));
    visit.outcome = outcome;
    if (outcome === 'ok') this.#recorder.ok(id, visit.attempts.at(-1)?.accesses);
    else if (outcome === 'failed') this.#recorder.fail(id);
    else this.#recorder.unknown(id);
    client.ended(outcome, `T${id} ${error?.message ?? ''}`, error);
    return result;
  }

  /** The two methods of a database with which the application begins a call. */
  #observed({ db, name: who }: Client, visit: Visit, options: TransactionOptions): Database {
    const begin = (source: Transaction | Snapshot, at: Version | undefined): ObservedAttempt => {
      const attempt = new ObservedAttempt(++this.#attempts, source);
      visit.attempts.push(attempt);
      if (at === undefined) return attempt;
      const { readings, nowMs: openedMs } = this.#chronicle;
      visit.snapshots.push({ attempt, at, openedMs });
      readings.push({ kind: 'present', who, range: withPrefix(this.#chronicle, []).range, at, begunMs: visit.begunMs });
      return attempt;
    };
    const transaction = (fn: (tx: ObservedAttempt) => Promise<unknown>): Promise<unknown> =>
      db.transaction(async (tx) => {
        const attempt = begin(tx, options.snapshot === true ? tx.moment.at : undefined);
        const result = await fn(attempt).catch((error: unknown) => {
          // Without a snapshot, a row may be missing in an attempt that fails its validation.
          throw error instanceof TypeError && options.snapshot !== true ? new Leave() : error;
        });
        tx.attempt().afterOutcome((outcome) => {
          if (outcome.kind === 'committed' && outcome.version) visit.version = outcome.version;
        });
        this.#recorder.plan(visit.id, attempt.accesses);
        return result;
      }, options);
    const snapshot = async (): Promise<unknown> => {
      const opened = await db.snapshot({ timeoutMs: options.timeoutMs, signal: options.signal });
      return Object.assign(begin(opened, opened.at), { close: () => opened.close() });
    };
    return { transaction, snapshot } as unknown as Database;
  }

  /** The journals tell which attempts have committed, so the totals are exact even with unknown outcomes. */
  *#checkTotals({ orders, cents, broken }: Audit): Generator<string> {
    const writes = this.#chronicle.commits.all.flatMap((commit) => commit.writes);
    const receipts = writes.filter(
      ([key]) => key < endOfKeys && ['order', 'history'].includes(decodeParts(key).flat()[0] as string),
    );
    const committed = new Set(receipts.map(([, value]) => (decodeValue(value as Uint8Array) as { by?: number }).by));
    const expected = { orders: 0, cents: 0 };
    for (const { id, call, attempts, outcome } of this.#visits) {
      if (call.kind !== 'newOrder' && call.kind !== 'payment') continue;
      const times = attempts.filter((attempt) => committed.has(attempt.id)).length;
      if (times < Number(outcome === 'ok') || times > Number(outcome !== 'failed'))
        yield `wrong-outcome: T${id} is ${outcome}, and has committed ${times} times`;
      if (call.kind === 'payment') expected.cents += times * call.input.cents;
      else expected.orders += times;
    }
    for (const what of broken) yield `broken-audit: ${what}`;
    if (orders !== expected.orders || cents !== expected.cents)
      yield `broken-audit: ${orders} orders and ${cents} cents are stored, instead of ${expected.orders} and ${expected.cents}`;
  }

  *#checkReads(): Generator<string> {
    const { commits } = this.#chronicle;
    for (const visit of this.#visits) {
      const { id, call, attempts, snapshots, version } = visit;
      const stale = version === undefined ? undefined : attempts.at(-1)?.differenceAt(commits, version - 1);
      if (stale !== undefined) yield `stale-commit: T${id} (${call.kind}) has committed, and saw ${stale}`;
      if (reports.has(call.kind) && snapshots.length > 1) yield `report-rerun: T${id} ran ${snapshots.length} times`;
      for (const { attempt, at, openedMs } of snapshots) {
        const wrong = attempt.differenceAt(commits, at);
        if (wrong !== undefined) yield `wrong-snapshot: T${id} (${call.kind}) at ${words.version(at)} saw ${wrong}`;
        const later = this.#visits.find((other) => other.begunMs > openedMs && (other.version ?? Infinity) <= at);
        if (later !== undefined) yield `wrong-snapshot: that of T${id} includes T${later.id}, which began later`;
      }
    }
  }
}

function isSnapshotReport({ snapshots, attempts }: Visit): boolean {
  return snapshots.length > 0 && attempts.at(-1)?.accesses.every(({ type }) => type === 'read') === true;
}
