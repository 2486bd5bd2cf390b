/** A year's worth of failures without an operator. */
import { expect, it } from 'vitest';
import { journalSegmentBytes, runUnattended } from './unattended.ts';

// Each row of a simulated disk keeps a block of the buffer pool alive. With the default of 64 KiB, that would look like a leak.
Buffer.poolSize = 8_192;

it('200 failures and returns lose no write, fail hardly a call, and leave nothing behind', async () => {
  const { calls, errors, footprints } = await runUnattended(1, 200);
  const [early, last] = footprints;
  expect(errors.length / calls).toBeLessThanOrEqual(0.001);
  expect(last.groups).toBe(9);
  // Larger epochs take a few more bytes.
  expect(last.viewBytes).toBeLessThanOrEqual(early.viewBytes + 8);
  expect(last.journalBytes).toBeLessThanOrEqual(2 * journalSegmentBytes);
  // The heap has nine members with their simulated disks, whose bounded buffers are not all full at first.
  expect(last.heapBytes - early.heapBytes).toBeLessThanOrEqual(3_000_000);
}, 1_200_000);
