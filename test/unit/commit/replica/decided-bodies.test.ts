import { afterEach, expect, it } from 'vitest';
import { Topology } from '../../../../node/membership/topology.ts';
import { setMemoryShare } from '../../../../node/runtime/memory-share.ts';
import { OfflineStore } from '../../../../node/salvage/offline-store.ts';
import { settleTransactions } from '../../../../node/salvage/transactions.ts';
import { Kind } from '../../../../node/store/records.ts';
import { MemoryDisk, MemoryRuntime } from '../../store/memory-runtime.ts';
import { bodyOf } from '../bodies.ts';
import { Replica, smallStore } from '../replica.ts';
import { keysIn, viewOf } from '../topologies.ts';

afterEach(() => setMemoryShare(1));

it('while the watermark stands still, old decided records keep their outcomes but not their bodies', () => {
  const topology = new Topology(viewOf(3), 'n1');
  const { ledger, runtime } = Replica.open(topology);
  setMemoryShare(2 ** -13);
  const [undecided, ...decided] = keysIn(topology, 0, 60).map((key, at) => {
    const number = at + 1;
    ledger.enter([
      Kind.prepared,
      'n2',
      1,
      number,
      topology.epoch,
      0,
      100 + at,
      bodyOf({}, { [key]: 'x'.repeat(1_024) }),
    ]);
    if (at > 0) ledger.enter([Kind.outcome, 'n2', 1, number, 100 + at, null]);
    runtime.advance(1);
    return ledger.find({ node: 'n2', incarnation: 1, number });
  });
  expect(decided.map(({ outcome }) => outcome)).toEqual(decided.map((_, at) => 101 + at));
  expect(decided.filter(({ body }) => body !== null).length).toBeLessThanOrEqual(16);
  expect([undecided, ...decided.slice(-8)].map(({ body }) => body)).not.toContain(null);
});

it('dtp recover-majority finds the writes of all decided transactions in a journal', () => {
  const runtime = new MemoryRuntime(new MemoryDisk());
  const config = { view: viewOf(6), store: smallStore, timing: { outcomeRetentionMs: 1_000 } };
  const data = new OfflineStore({ runtime, config, node: 'n1' });
  const { ledger, store, topology } = data;
  store.open(
    ledger,
    () => {},
    () => {},
  );
  runtime.settle();
  setMemoryShare(2 ** -13);
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`).filter(
    (key) => !topology.isMine(topology.partitionOf(key)),
  );
  expect(keys.length).toBeGreaterThan(30);
  for (const [at, key] of keys.entries()) {
    ledger.replay([
      Kind.prepared,
      'n2',
      1,
      at + 1,
      topology.epoch,
      0,
      100 + at,
      bodyOf({}, { [key]: 'x'.repeat(1_024) }),
    ]);
    ledger.replay([Kind.outcome, 'n2', 1, at + 1, 100 + at, null]);
  }
  expect([...settleTransactions([{ data }], 'abort').writes.keys()]).toEqual(keys);
});
