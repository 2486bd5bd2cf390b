/** When a node takes a long write of its table for a hang. */
import { PeerRecords } from '../../../node/membership/peer-records.ts';
import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { MemberHealth } from '../../../node/membership/health.ts';

/** The write begins at time 0 and never ends. */
function inOverload() {
  let nowMs = 0;
  const ids = ['n1', 'n2', 'n3'];
  const writes = { isRejecting: false, journalMs: 0, tableMs: 0, lastFlushMs: 1 };
  const admission = { refusal: null as string | null };
  const health = new MemberHealth({
    topology: { self: 'n1', active: ids, serving: ids, out: [] },
    peers: { records: new PeerRecords(), sessions: new Map(), contacts: { watched: new Set() }, distances: {} },
    store: {
      diskHealth: { flushLatency: { meanMs: 0 }, writes },
      admission,
      cold: { pages: { loader: { readMs: 0 } } },
      probeDisk() {},
    },
    levels: { current: 5 },
    pauses: { totalMs: 0 },
    nowMs: () => nowMs,
  } as never);
  const reportLoad = (isOverloaded: boolean) => health.onCondition('n2', [Tag.condition, null, isOverloaded, []]);
  const faultAfter = (ms: number) => {
    for (const endMs = nowMs + ms; nowMs < endMs; health.tick()) writes.tableMs = nowMs += 1_000;
    return health.observedFaultOf('n1');
  };
  reportLoad(true);
  return { admission, reportLoad, faultAfter };
}

it('a table write counts as hung only some time after an overload', () => {
  const { reportLoad, faultAfter } = inOverload();
  expect(faultAfter(120_000)).toBeNull();
  reportLoad(false);
  expect(faultAfter(20_000)).toBeNull();
  expect(faultAfter(20_000)).toBe('failed-disk');
});

it('a table write counts as hung during an overload if the store refuses writes', () => {
  const { admission, faultAfter } = inOverload();
  admission.refusal = 'the table cannot be written';
  expect(faultAfter(40_000)).toBe('failed-disk');
});
