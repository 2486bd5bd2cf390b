import { expect, it } from 'vitest';
import { MeasuredDistances } from '../../../node/membership/distances.ts';
import { PeerRecords, sound } from '../../../node/membership/peer-records.ts';

it('a few quick flushes of an uneven disk do not make it look quicker than its mean', () => {
  const records = new PeerRecords();
  records.of('n1').condition = { ...sound, flushMs: 200 };
  const distances = new MeasuredDistances('n1', records);
  distances.update([0, 15]);
  expect(distances.delays.get('n1')).toEqual([0, 200]);
});
