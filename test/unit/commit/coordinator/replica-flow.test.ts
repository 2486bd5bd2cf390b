import { verdictOf } from '../../../../node/membership/verdict.ts';
import { OwnPauses } from '../../../../node/own-pauses.ts';
import { describe, expect, it } from 'vitest';
import { fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { ReplicaFlow } from '../../../../node/commit/coordinator/replica-flow.ts';
import { only } from '../scripted-outbox.ts';
import { Bench, incarnation, three } from './coordinator-bench.ts';
import { keysIn } from '../topologies.ts';

const idOf = (number: number) => ({ node: 'n1', incarnation, number });
const asked = (bench: Bench) => only(bench.outbox.take(), Tag.prepare).map(([to]) => to);
const unfinished = (bench: Bench) => fieldsOf(bench.coordinator.marks(10_000)).exceptions;

function commit(bench: Bench, number: number, keys = 1) {
  bench.start(number, keysIn(bench.topology, 0, keys));
  for (const node of ['n1', 'n2']) bench.vote(node, number, Vote.ok);
  bench.pass(50);
  for (const node of ['n1', 'n2']) bench.accepted(node, number);
  for (const node of ['n1', 'n2']) bench.acknowledge(node, number);
}

/** n3 has answered nothing about transaction 1 for these ticks. */
function silentFor(ticks: number, tickMs = 50, keys = 150) {
  const identities = { dataLosses: new Map(), dataLossCount: 0 };
  const pauses = new OwnPauses(50);
  const options = { levels: { current: 5 }, log: { info() {}, warn() {} }, acknowledgeMs: 400, pauses };
  const bench = new Bench(three, 'dtp', false, (own) => ({
    ...options,
    identities,
    flow: new ReplicaFlow({ ...options, outbox: own.outbox, records: own.records }),
  }));
  const record = bench.records.of('n3');
  record.setSession({ open: true, distance: [0, 0], unansweredMs: 0, lastRoundTripMs: 0 });
  bench.pass = (ms) => {
    pauses.measure((bench.nowMs += ms));
    record.verdict = verdictOf(record, 0, options.acknowledgeMs);
    bench.coordinator.tick();
  };
  commit(bench, 1, keys);
  for (let i = 0; i < ticks; i++) bench.pass(tickMs);
  bench.outbox.take();
  return { bench, identities };
}

it('a replica that has missed only one small commit still gets prepares', () => {
  const { bench } = silentFor(45, 50, 1);
  bench.start(2);
  expect(asked(bench)).toContain('n3');
});

describe('a lagging replica', () => {
  it('holds back a bounded number of records', () => {
    const { bench } = silentFor(45);
    for (let number = 2; number < 300; number++) commit(bench, number);
    expect(asked(bench)).not.toContain('n3');
    expect(unfinished(bench).length).toBeLessThan(10);
  });

  it('holds back a transaction that it was sent, until it shows that it has no vote', () => {
    const { bench } = silentFor(45);
    expect(unfinished(bench)).toEqual([1]);
    bench.coordinator.onWritesWanted('n3', idOf(1));
    expect(unfinished(bench)).toEqual([]);
  });

  it('is not made by a pause of the coordinator', () => {
    const { bench } = silentFor(5, 5_000);
    bench.start(2);
    expect(asked(bench)).toContain('n3');
  });

  it.each([
    ['nothing', ['n3']],
    ['a data loss', []],
    ['an outcome', []],
  ])('after news of %s, a late prepare goes to %j', (news, expected) => {
    const { bench, identities } = silentFor(45);
    bench.start(2);
    expect(asked(bench)).not.toContain('n3');
    if (news === 'a data loss') identities.dataLossCount++;
    if (news === 'an outcome') bench.coordinator.askNoMore(idOf(2));
    bench.vote('n2', 2, Vote.unable);
    expect(asked(bench)).toEqual(expected);
  });
});
