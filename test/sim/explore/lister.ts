/**
 * The components that a node incarnation has in addition to its commit core in scopes with lists: both sides of a scan,
 * and the closed timestamps.
 *
 * These components keep their pending work in closures. Their state is therefore recorded as the events since they were
 * last idle.
 */
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { unpackRows } from '../../../client/wire/messages/packed-rows.ts';
import type { Version } from '../../../client/wire/messages/transaction.ts';
import type { HybridClock } from '../../../node/commit/clock.ts';
import type { Ledger } from '../../../node/commit/replica/ledger.ts';
import type { TxnRecord } from '../../../node/commit/replica/record.ts';
import type { Outbox } from '../../../node/membership/outbox.ts';
import type { Topology } from '../../../node/membership/topology.ts';
import { VoteGate } from '../../../node/membership/vote-gate.ts';
import { ClosedTimestamps } from '../../../node/ranges/closed-timestamps.ts';
import { ScanAnswers } from '../../../node/ranges/scan-answers.ts';
import { Scans } from '../../../node/ranges/scans.ts';
import type { Source } from '../../../node/store/history/pages.ts';
import type { Mvcc } from '../../../node/store/history/mvcc.ts';
import type { MemoryStore } from './journal.ts';
import type { Mistake } from './mistake.ts';
import { listedRange, type Scope } from './scope.ts';

export interface Listing {
  readonly at: Version;
  /** By key; 0 for a key that the list omits. */
  readonly versions: readonly Version[];
}

export interface ListerOptions {
  readonly scope: Scope;
  readonly mistake: Mistake | null;
  readonly topology: Topology;
  readonly store: MemoryStore;
  readonly source: Source & { readonly past: Mvcc };
  readonly ledger: Ledger;
  readonly clock: HybridClock;
  readonly outbox: Outbox;
  readonly during: (work: () => void) => void;
}

export class Lister {
  /** The result that the client received. */
  listing: Listing | null = null;
  readonly #options: ListerOptions;
  readonly #scans: Scans;
  readonly #answers: ScanAnswers;
  /** Requester side: the latest request, and each node's pending request or reply. */
  #request = 0;
  readonly #round = new Map<string, unknown>();
  /** Replica side: the open requests and their steps, each with the transactions that held locks at the time. */
  readonly #open = new Set<number>();
  #steps: (readonly [step: unknown, undecided: readonly TxnRecord[]])[] = [];

  constructor(options: ListerOptions) {
    const {
      topology,
      store: { syncState },
      source,
      ledger,
      mistake,
    } = options;
    const outbox: Outbox = {
      isUp: (peer) => options.outbox.isUp(peer),
      send: (to, message) => this.#send(to, message),
    };
    const store = { ...source, syncState, ownIdentity: { isRewritten: false } };
    const shared = { ...options, outbox, store, nowMs: () => 0, levels: { current: 7 } };
    const closedTimestamps = new ClosedTimestamps({
      ...options,
      store: { ...source, admission: options.store.admission, whenDurable: (then) => options.store.whenDurable(then) },
    });
    this.#options = options;
    this.#scans = new Scans({ ...shared, hedgeMs: Number.POSITIVE_INFINITY, pageTargetMs: () => 100 });
    this.#answers = new ScanAnswers({
      turnBudget: { run: (read) => read() },
      spaceRules: { isInForce: () => false, earliestSnapshotOf: () => 0 },
      ...shared,
      gate: new VoteGate(topology.self, ledger.histories.identities),
      closedTimestamps: {
        servableUpTo: closedTimestamps.servableUpTo,
        raise: (first, end, at) => {
          this.#steps.push([at, []]);
          closedTimestamps.raise(first, end, at);
        },
        whenDurable: (at, then) =>
          closedTimestamps.whenDurable(at, (isDurable) => {
            this.#steps.push(['durable', [...ledger.undecided]]);
            then(isDurable);
          }),
      },
    });
    mistake?.mislists?.({ closedTimestamps, ledger, history: source.past.history });
  }

  get isIdle(): boolean {
    return this.#scans.pendingCount + this.#open.size === 0;
  }

  list(): void {
    const { keys, list } = this.#options.scope;
    this.#scans.read({
      range: listedRange,
      at: list?.at ?? 0,
      isNewest: list?.at === null,
      since: null,
      resume: null,
      limit: keys.length,
      isReverse: false,
      withValues: true,
      deadlineAtMs: 0,
      failed: () => {},
      done: (page, at) => {
        const rows = unpackRows(page.rows);
        this.listing = {
          at,
          versions: keys.map((key) => (rows.includes(key) ? (rows[rows.indexOf(key) + 1] as Version) : 0)),
        };
      },
    });
  }

  /** False if the message is for the commit core. */
  hear(from: string, message: Message): boolean {
    if (message[0] === Tag.scan) {
      if (this.#open.size === 0) this.#steps = [];
      this.#open.add(message[1]);
      this.#steps.push([message, [...this.#options.ledger.undecided]]);
      this.#answers.onScan(from, message);
    } else if (message[0] === Tag.scanned) {
      // From here on, the clock value in the reply is part of this node's clock.
      if (message[1] === this.#request) this.#round.set(from, [this.#round.get(from), message.with(3, 0)]);
      this.#scans.onScanned(from, message);
    } else return false;
    return true;
  }

  #send(to: string, message: Message): boolean {
    if (message[0] === Tag.unscanned) throw new Error(`a list is declined without a cause: ${message[3]}`);
    if (message[0] === Tag.scanned) this.#open.delete(message[1]);
    const isSent = this.#options.outbox.send(to, message);
    if (message[0] !== Tag.scan || !isSent) return isSent;
    if (message[1] !== this.#request) this.#round.clear();
    this.#request = message[1];
    this.#round.set(to, message);
    return true;
  }

  peerDown(peer: string): void {
    const { nodes, list } = this.#options.scope;
    if (nodes.indexOf(peer) === list?.asker) this.#open.clear();
    this.#round.delete(peer);
    this.#scans.peerDown(peer);
    this.#answers.peerDown(peer);
  }

  describe(): string {
    const { undecided, readWatermarks } = this.#options.ledger;
    const asking =
      this.#scans.pendingCount === 0 ? this.listing : this.#options.scope.nodes.map((node) => this.#round.get(node));
    const steps = this.#steps.map(([step, then]) => [
      step,
      then.filter((record) => undecided.has(record)).map(({ id }) => id.number),
    ]);
    return JSON.stringify([asking, [...this.#open], this.#open.size === 0 ? [] : steps, readWatermarks.ceiling]);
  }
}
