import { expect, it } from 'vitest';
import { lowerOverflowedLimits } from '../../../../node/commit/replica/overflowed-timestamps.ts';
import { Topology } from '../../../../node/membership/topology.ts';
import { Kind } from '../../../../node/store/records.ts';
import { bodyOf } from '../bodies.ts';
import { Replica } from '../replica.ts';
import { viewOf } from '../topologies.ts';

const year2100 = 9_694_229_299_486_720;

it('starts on a journal with timestamps above 2^53, without their transactions, and votes again', () => {
  const before = Replica.open(new Topology(viewOf(1), 'n1'));
  const { epoch } = before.topology;
  before.store.append([Kind.prepared, 'n1', 1, 1, epoch, 0, 500, bodyOf({}, { kept: 'yes' })]);
  before.store.append([Kind.outcome, 'n1', 1, 1, 500, null]);
  before.store.append([Kind.ceiling, year2100]);
  before.store.append([Kind.prepared, 'n1', 1, 2, epoch, 0, year2100, bodyOf({}, { kept: 'no' })]);
  before.store.append([Kind.accepted, 'n1', 1, 2, 1, 'n1', year2100]);
  before.store.append([Kind.outcome, 'n1', 1, 2, year2100, null]);
  before.settle();

  const after = before.crash(1);
  const { clock, ledger, store } = after;
  ledger.restore('clock', Buffer.from(String(year2100)));
  lowerOverflowedLimits({ clock, store, readWatermarks: ledger.readWatermarks });
  expect([after.text('kept'), ledger.undecided.size]).toEqual(['yes', 0]);
  const timestamp = ledger.timestampFor(ledger.parse(bodyOf({}, { kept: 'again' })), clock.next());
  expect(timestamp).toBeGreaterThan(500);
  expect(Number.isSafeInteger(timestamp)).toBe(true);
});
