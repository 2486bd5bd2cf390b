/** What travels together, and what becomes of it, at the node n1. */
import { describe, expect, it } from 'vitest';
import { decodeBody, encodeBody } from '../../../../client/wire/messages/codec.ts';
import { AbortReason } from '../../../../client/wire/messages/messages.ts';
import { ABORT, type Decision, type Key } from '../../../../client/wire/messages/transaction.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { Batches, type BatchMember } from '../../../../node/commit/coordinator/batches.ts';
import { parseBody } from '../../../../node/commit/body.ts';
import type { CommitProtocol } from '../../../../node/commit/protocols/protocol.ts';
import { protocols } from '../../../../node/commit/protocols/registry.ts';
import type { Refusal, CoordinationRequest } from '../../../../node/commit/coordinator/coordination.ts';
import { bodyOf } from '../bodies.ts';
import { keysIn, partitionWhere, viewOf } from '../topologies.ts';

const three = new Topology(viewOf(3), 'n1');
const five = new Topology(viewOf(5), 'n1');

const noReason: Refusal = { reason: AbortReason.timeout, key: null };

class Bench {
  /** What the coordinator was asked to begin, oldest first. */
  readonly started: CoordinationRequest[] = [];
  readonly #outcomes: [number: number, Decision, Refusal][] = [];
  readonly #syncState: number[] = [];
  readonly #deferred: (() => void)[] = [];
  readonly batches: Batches;
  readonly #topology: typeof three;
  #clock = 100;
  #number = 0;

  constructor(topology = three) {
    this.#topology = topology;
    this.batches = new Batches({
      topology, coordinator: { start: (start) => void this.started.push(start) }, clock: { next: () => ++this.#clock }, incarnation: 1,
      during: (work) => work(), defer: (action) => void this.#deferred.push(action),
    });
  }

  /** Adds one that writes these keys; returns its number. */
  add(keys: readonly Key[], { more = [], reads = {}, protocolNumber = 0, deadlineAtMs = 1_000, number = ++this.#number }: { more?: (Key | number)[]; reads?: Record<Key, number>; protocolNumber?: number; deadlineAtMs?: number; number?: number } = {}): number {
    const [once, written] = decodeBody(bodyOf(reads, Object.fromEntries(keys.map((key) => [key, `of ${key}`]))));
    const bytes = encodeBody([[...once, ...more], written]);
    const part: BatchMember = {
      number, protocolNumber, protocol: protocols[protocolNumber] as CommitProtocol, bytes, body: parseBody(bytes, this.#topology.partitionOf), deadlineAtMs,
      onOutcome: (decision, refusal) => void this.#outcomes.push([number, decision, refusal]),
      onHandedOver: () => void this.#syncState.push(number),
    };
    this.batches.add(part);
    return number;
  }

  endTurn(): void {
    for (const action of this.#deferred.splice(0)) action();
  }

  /** The numbers of what is begun and was not looked at yet: of each the batch's own first. */
  departures(): number[][] {
    this.endTurn();
    return this.started.slice(this.#seen, (this.#seen = this.started.length)).map(({ number, bytes }) => [number, ...(decodeBody(bytes)[2] ?? [])]);
  }

  #seen = 0;

  /** What was begun is over and forgotten. */
  restart(): void {
    this.#seen = 0;
  }

  takeOutcomes(): typeof this.outcomes {
    return this.#outcomes.splice(0);
  }

  get outcomes(): [number, Decision, Refusal][] {
    return this.#outcomes;
  }

  get syncState(): readonly number[] {
    return this.#syncState;
  }
}

const keys = (count: number): Key[] => keysIn(three, 0, count);

describe('transactions that come in one turn', () => {
  it('are one, in the name of the last, with all that they read and write', () => {
    const bench = new Bench();
    const [a, b, c, d] = keys(4) as [Key, Key, Key, Key];
    bench.add([a], { deadlineAtMs: 500 });
    bench.add([b], { reads: { [c]: 7 }, deadlineAtMs: 900 });
    bench.add([d]);
    expect(bench.started).toEqual([]);
    expect(bench.departures()).toEqual([[3, 1, 2]]);
    const [start] = bench.started as [CoordinationRequest];
    expect(start.body).toMatchObject({ readKeys: [c], readVersions: [7], writeKeys: [a, b, d], others: [1, 2] });
    expect([start.timestamp, start.deadlineAtMs]).toEqual([101, 1_000]);
    start.onOutcome(101, noReason);
    expect(bench.outcomes).toEqual([[1, 101, noReason], [2, 101, noReason], [3, 101, noReason]]);
  });

  it('go by the highest of their numbers, for what is below the watermark is forgotten, and numbers come in any order', () => {
    const bench = new Bench();
    for (const [i, number] of [1_025, 3, 2_049, 2].entries()) bench.add([keys(4)[i] as Key], { number });
    expect(bench.departures()).toEqual([[2_049, 1_025, 3, 2]]);
    bench.started[0]?.onOutcome(101, noReason);
    expect(bench.outcomes.map(([number]) => number)).toEqual([1_025, 3, 2_049, 2]);
  });

  it('are as they came if there is but one', () => {
    const bench = new Bench();
    bench.add(keys(1));
    expect(bench.departures()).toEqual([[1]]);
    expect(bench.started[0]?.body.others).toEqual([]);
  });

  it('are apart if they are of different protocols, touch different groups, or are large', () => {
    const bench = new Bench(five);
    const [one, two] = [partitionWhere(five, (members) => members.includes('n1')), partitionWhere(five, (members) => !members.includes('n1'))];
    const [a, b, e, ...many] = keysIn(five, one, 20) as [Key, Key, Key, ...Key[]];
    const [c, d] = keysIn(five, two, 2) as [Key, Key];
    bench.add([a]);
    bench.add([b], { protocolNumber: 1 });
    bench.add([c]);
    bench.add([e, d]);
    bench.add(many);
    expect(bench.departures().sort((x, y) => (x[0] as number) - (y[0] as number))).toEqual([[1], [2], [3], [4], [5]]);
  });
});

describe('transactions that have read a key', () => {
  it('don’t take in one that has itself read two versions of a key', () => {
    const bench = new Bench();
    const [a, b, c, read] = keysIn(three, 0, 4) as [Key, Key, Key, Key];
    const first = bench.add([a]);
    const torn = bench.add([b], { reads: { [read]: 5 }, more: [read, 9] });
    const last = bench.add([c], { reads: { [read]: 5 } });
    expect(bench.departures()).toEqual([[torn], [last, first]]);
  });

  it('are apart if they have read different versions, absent among them: a check of one says nothing of the other', () => {
    const bench = new Bench();
    const [k, a, b, c, d] = keys(5) as [Key, Key, Key, Key, Key];
    bench.add([a], { reads: { [k]: 0 } });
    bench.add([b], { reads: { [k]: 50 } });
    bench.add([c], { reads: { [k]: 0 } });
    bench.add([d], { reads: { [k]: 49 } });
    expect(bench.departures()).toEqual([[2], [4], [3, 1]]);
    expect(bench.started.map(({ body }) => body.readVersions)).toEqual([[50], [49], [0]]);
  });
});

describe('transactions that come while two batches are under way', () => {
  it('depart together when one of them is over, be it decided or in doubt', () => {
    const bench = new Bench();
    for (const key of keys(2)) {
      bench.add([key]);
      expect(bench.departures()).toHaveLength(1);
    }
    for (const key of keys(5).slice(2)) bench.add([key]);
    expect(bench.departures()).toEqual([]);
    bench.started[1]?.onOutcome(200, noReason);
    expect(bench.departures()).toEqual([[5, 3, 4]]);
    for (const key of keys(7).slice(5)) bench.add([key]);
    bench.started[0]?.onHandedOver();
    expect(bench.departures()).toEqual([[7, 6]]);
    bench.started[0]?.onOutcome(ABORT, noReason);
    bench.add([keys(8)[7] as Key]);
    expect(bench.departures(), 'a batch is over once').toEqual([]);
    expect(bench.syncState).toEqual([1]);
  });

  it('wait no longer than until there are as many as a batch may have', () => {
    const bench = new Bench();
    for (const key of keys(2)) {
      bench.add([key]);
      bench.departures();
    }
    for (const key of keys(66).slice(2)) bench.add([key]);
    expect(bench.departures().map((numbers) => numbers.length)).toEqual([64]);
  });
});

describe('a batch that is aborted', () => {
  it('tells each why: for its own sake, or for the company that it was in; and the next ones are smaller', () => {
    const bench = new Bench();
    const [a, b, c] = keys(3) as [Key, Key, Key];
    bench.add([a]);
    bench.add([b], { reads: { [c]: 3 } });
    bench.endTurn();
    const conflict: Refusal = { reason: AbortReason.stale, key: c };
    bench.started[0]?.onOutcome(ABORT, conflict);
    expect(bench.takeOutcomes()).toEqual([[1, ABORT, { reason: AbortReason.conflict, key: null }], [2, ABORT, conflict]]);
    expect(bench.batches.counters).toEqual({ batches: 1, batched: 2, abortedTogether: 1 });
    for (const key of keys(3)) bench.add([key]);
    expect(bench.departures().map((numbers) => numbers.length)).toEqual([2, 1, 1, 1]);
  });

  it('gives all members a reason that concerns no key', () => {
    const bench = new Bench();
    for (const key of keys(2)) bench.add([key]);
    bench.endTurn();
    bench.started[0]?.onOutcome(ABORT, noReason);
    expect(bench.takeOutcomes().map(([, , refusal]) => refusal)).toEqual([noReason, noReason]);
  });

  it('is followed by larger ones again when all goes well, however small they had become', () => {
    const bench = new Bench();
    const next = (count: number, decision: Decision): number => {
      for (const key of keys(count)) bench.add([key]);
      const { length } = bench.departures()[0] as number[];
      for (const { onOutcome } of bench.started.splice(0)) onOutcome(decision, noReason);
      bench.restart();
      return length;
    };
    for (let i = 0; i < 6; i++) next(2, ABORT);
    expect(next(2, 5)).toBe(1);
    for (let i = 0; i < 150; i++) next(2, 6 + i);
    expect(next(64, 200)).toBe(64);
  });
});
