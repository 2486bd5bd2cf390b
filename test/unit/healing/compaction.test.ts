/** A requested compaction whose first checkpoint does not end. */
import { expect, it } from 'vitest';
import { Compaction } from '../../../node/healing/compaction.ts';
import { DiskHealth } from '../../../node/store/disk-health.ts';

function requested() {
  let timeMs = 0;
  const nowMs = () => timeMs;
  const runtime = {
    clock: { wallMs: nowMs, monotonicMs: nowMs },
    log: { warn() {} },
    disk: { tableFile: { bytes: () => 0, freeBytes: () => 0, attemptedAtMs() {} } },
  };
  const diskHealth = new DiskHealth(runtime, () => {});
  const compaction = new Compaction({
    runtime,
    nowMs,
    healing: {},
    topology: { self: 'n1', view: { members: [{ id: 'n1' }] } },
    store: { diskHealth, atRest: () => diskHealth.began('table') },
    lease: { isHeld: true, request() {}, release() {} },
  });
  compaction.request();
  compaction.tick();
  const outcomeAt = (ms) => {
    timeMs = ms;
    diskHealth.tick();
    compaction.tick();
    return compaction.status.last;
  };
  return { diskHealth, outcomeAt };
}

it('waits 30 s for a stalled write', () => {
  const { outcomeAt } = requested();
  expect(outcomeAt(29_000)).toBeUndefined();
  expect(outcomeAt(30_000)).toMatchObject({ code: 'disk-failed' });
});

it('fails at once after a rejected write', () => {
  const { diskHealth, outcomeAt } = requested();
  diskHealth.failed('table', new Error('no space left on device'));
  expect(outcomeAt(1)).toMatchObject({ code: 'disk-full' });
});
