/** The journal opens its next file in advance, before it knows the size of that file's first block. */
import { expect, it } from 'vitest';
import { GuardedDisk } from '../../../node/embedded/guarded-disk.ts';
import { MemoryDisk } from '../../../node/embedded/memory-disk.ts';
import { Segments } from '../../../node/store/journal/segments.ts';
import { segmentName, surveyJournal } from '../../../node/store/journal/survey.ts';

it('a journal in memory takes a block that is larger than the prepared file', async () => {
  const disk = new MemoryDisk();
  const segments = new Segments(disk, 8_192, surveyJournal(disk, 1, { sequence: 0, offset: 0 }));
  const large = Buffer.alloc(16_384, 2);
  for (const block of [Buffer.alloc(4_096, 1), large]) {
    segments.reserve(block.length);
    expect(await new Promise((done) => segments.write(block, done))).toBeUndefined();
  }
  expect(disk.readLog(segmentName(segments.sequence)).equals(large)).toBe(true);
});

it.each([true, false])('an embedded node learns whether filling a journal file has failed: %s', (hasFailed) => {
  const disk = new GuardedDisk({ openLog: () => ({ hasFailed: () => hasFailed }) }, { checkRunning() {} });
  expect(disk.openLog('journal-00000002.log', 512).hasFailed()).toBe(hasFailed);
});
