/** The rules for reading at a timestamp hold in the model's schedules, and every rule is necessary. */
import { expect, it } from 'vitest';
import { seedsFor } from '../effort.ts';
import type { InstantsMistake } from './instants-replica.ts';
import { runSchedule } from './instants.ts';

const list = /^a list .* shows/;
const watch = /^a watch/;
const stale = /lacks what was acknowledged/;
const phantom = /^a phantom/;

/** The search for a rare mistake starts at a seed known to expose it, and continues if the model has changed since. */
const shows: Record<InstantsMistake, readonly [fault: RegExp, firstSeed?: number]> = {
  'an answer raises no watermark': [list],
  'an answer does not wait for what is undecided': [list],
  'a single replica is asked': [list],
  'closed timestamps are forgotten in a restart': [list],
  'a closed timestamp does not raise the clock': [list],
  'answers of an earlier incarnation count': [list, 5_371],
  'answers of an earlier view count': [list],
  'a confirmation raises no watermark': [/contradicts a snapshot/, 330],
  'a late version is dropped': [watch],
  'old versions go while they are readable': [list],
  'a commit that repair delivered first is no change': [watch],
  'the newest does not wait for locks': [stale],
  'the newest is what the requester proposes': [stale],
  'the newest may be unreadable': [/the present is gone/],
  'answers for different instants are merged': [list],
  'a range is not locked': [phantom],
  'the check of a range passes over write locks': [phantom],
  'a range is checked against changes that are gone': [phantom, 220],
  'a vote on a range may be below its instant': [/has listed its future/],
  'a committed range raises no watermark': [phantom],
  'instants before a collection stay readable': [list],
  'a late version is kept though it was collected': [list, 3_612],
  'a replaced version has no end': [list],
  'history is trusted after a loss': [list],
  'a new replica receives no history': [list],
  'a remaining replica receives no history': [list],
  'a sync source sends its history without its head': [watch],
  'a sync source omits the version at the oldest instant': [list],
  'a sync source sends no tombstone for what it collected': [list, 9_145],
  'a transferred head is no change': [watch],
  'the oldest instant of a sync source is ignored': [watch],
};
const schedulesMax = 50_000;

it('every list, watch and transaction is consistent with all commits', () => {
  const seeds = seedsFor('schedules of instants');
  const checked = { listings: 0, ranges: 0, confirmed: 0 };
  for (const seed of seeds) {
    const { fault, story, told } = runSchedule(seed);
    expect(fault && [`seed ${seed}: ${fault}`, ...story].join('\n')).toBeNull();
    for (const kind of ['listings', 'ranges', 'confirmed'] as const) checked[kind] += told[kind].length;
  }
  expect(Math.min(...Object.values(checked))).toBeGreaterThan(seeds.length / 10);
});

it.each(Object.keys(shows) as InstantsMistake[])('the mistake is found: %s', (mistake) => {
  const [fault, firstSeed = 0] = shows[mistake];
  let seed = firstSeed;
  while (seed < firstSeed + schedulesMax && !fault.test(runSchedule(seed, mistake).fault ?? '')) seed++;
  expect(runSchedule(seed, mistake).fault).toMatch(fault);
  expect(runSchedule(seed).fault).toBeNull();
});
