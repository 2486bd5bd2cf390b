/** Keeps applications from writing while a ledger is restored by transactions. */
import { awaitsLedger, openMark } from '../../formats/blocks/loading-mark.ts';
import { DtpError } from '../../wire/errors.ts';
import type { NodeCalls } from '../node-calls.ts';
import { pollIntervalMs } from './fill-replicas.ts';
import { isConfirmed, writeMark } from './marks.ts';
import { inspectNodes } from './node-reports.ts';

/** Resolves when a majority of every replica group has the mark on disk. */
export async function setAwaitsLedger(calls: NodeCalls, isAwaited: boolean): Promise<void> {
  const { router } = calls;
  for (const untilMs = router.nowMs() + calls.timeoutMs; router.nowMs() < untilMs; await calls.pause(pollIntervalMs)) {
    const reports = await inspectNodes(calls, { isDurable: isAwaited });
    const [newest] = reports.toSorted((a, b) => b.markVersion - a.markVersion);
    if (newest?.mark.phase !== 'open') continue;
    const { mark, markVersion } = newest;
    if (awaitsLedger(mark) !== isAwaited) await writeMark(calls, markVersion, openMark(mark.version, isAwaited));
    else if (!isAwaited || isConfirmed(router, reports, markVersion, 'majority')) return;
  }
  throw new DtpError('unavailable', 'Too few nodes answered to read or write the loading mark.');
}
