/** Keeps applications out of a cluster while it is restored by transactions. */
import { awaitsLedger, openMark } from '../../formats/blocks/loading-mark.ts';
import { DtpError } from '../../wire/errors.ts';
import { BackupFault } from '../fault.ts';
import type { NodeCalls } from '../node-calls.ts';
import { pollIntervalMs } from './fill-replicas.ts';
import { isConfirmed, writeMark } from './marks.ts';
import { inspectNodes } from './node-reports.ts';

interface Gate {
  /** The time of the backup. Undefined opens the cluster. */
  readonly restoring: string | undefined;
  /** Whether writes must also wait for the restored ledger. By default, that stays as it is. */
  readonly hasLedger?: boolean;
}

/** If it restricts applications, it resolves when a majority of every replica group has the mark on disk. */
export async function setRestoreGate(calls: NodeCalls, { restoring, hasLedger }: Gate): Promise<void> {
  const restricts = restoring !== undefined || hasLedger === true;
  const { router } = calls;
  for (const untilMs = router.nowMs() + calls.timeoutMs; router.nowMs() < untilMs; await calls.pause(pollIntervalMs)) {
    const reports = await inspectNodes(calls, { isDurable: restricts });
    const [newest] = reports.toSorted((a, b) => b.markVersion - a.markVersion);
    if (newest?.mark.phase !== 'open') continue;
    const { mark, markVersion } = newest;
    if (mark.isDiscarding === true)
      throw new BackupFault('refused', 'another process has given up this restore, and is starting it over.');
    const isAwaited = hasLedger ?? awaitsLedger(mark);
    if (awaitsLedger(mark) !== isAwaited || mark.restoring !== restoring) {
      const written = await writeMark(calls, markVersion, openMark(mark.version, isAwaited, restoring));
      if (written !== null && !restricts) return;
    } else if (!restricts || isConfirmed(router, reports, markVersion, 'majority')) return;
  }
  throw new DtpError('unavailable', 'Too few nodes answered to read or write the loading mark.');
}
