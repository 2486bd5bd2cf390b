/**
 * A restore gives all rows new versions. A message keeps its old one in its envelope, so that a relay can still order it. A schedule is
 * marked, because its next occurrences may already have run. So is a run or saga that may have taken further steps.
 */
import { featureOf } from '../../../keys/feature-keys.ts';
import { decodeKey } from '../../../keys/keys.ts';
import type { Key, Value, Version } from '../../../wire/messages/transaction.ts';
import { isFeatureKey } from '../../../wire/placement/feature-range.ts';
import { decodeValue, encodeValue } from '../../../wire/values/values.ts';
import { isMessageFamily, isRestoredJob, isScheduleKey, type Envelope } from './rows.ts';

/** The value to restore for a row of a backup. It is the same object unless the row is one of those. */
export const valueToRestore = (key: Key, version: Version, value: Value, isLastState = false): Value =>
  marked(key, version, value, { newClusters: 1, isLastState });

/** The same within one cluster. Other messages may get no mark, so this one must keep its place among them. */
export const valueToRecover = (key: Key, version: Version, value: Value): Value =>
  marked(key, version, value, { newClusters: 0, isLastState: false });

interface Marking {
  readonly newClusters: number;
  /** The original database was closed in this state, so no work has gone further there. */
  readonly isLastState: boolean;
}

function marked(key: Key, version: Version, value: Value, marking: Marking): Value {
  if (value === null || !isFeatureKey(key)) return value;
  try {
    const parts = decodeKey(key);
    if (isMessageFamily(parts[0])) return messageToRestore(value, version, marking);
    if (marking.isLastState) return value;
    if (isProgressKey(parts)) return progressToRestore(value);
    return isScheduleKey(parts) ? scheduleToRestore(value) : value;
  } catch {
    // A client can store any bytes under such a key. They must not prevent the restore.
    return value;
  }
}

/** Whether the row only says that a worker of a queue is alive. No such worker runs in a restored database. */
export function isSignOfLife({ key, value }: { readonly key: Key; readonly value: Value }): boolean {
  if (value === null || !isFeatureKey(key)) return false;
  let parts: readonly unknown[];
  try {
    parts = decodeKey(key) as readonly unknown[];
  } catch {
    // Nodes accept any bytes as a key.
    return false;
  }
  const hasWorkers = ['queue', 'saga', 'workflow'].includes(featureOf(parts)?.feature ?? '');
  return hasWorkers && (parts[0] as unknown[])[3] === 'control' && parts[1] === 'lease';
}

function messageToRestore(value: Uint8Array, version: Version, { newClusters, isLastState }: Marking): Uint8Array {
  const envelope = decodeValue(value) as Envelope | null;
  if (typeof envelope?.serial !== 'string') return value;
  const [times, committed] = envelope.restored ?? [0, envelope.committed ?? version];
  const order = [times + newClusters, committed] as const;
  const hasNotRun = isLastState && !isRestoredJob(envelope);
  return encodeValue({ ...envelope, restored: hasNotRun ? [...order, true] : order } satisfies Envelope);
}

/** The key of a `Run` or a `SagaState`. */
function isProgressKey([family, part]: Iterable<unknown>): boolean {
  const [, feature, , kind] = family as unknown[];
  return feature === 'workflow' ? kind === 'run' && part === 'run' : feature === 'saga' && kind === 'state';
}

function progressToRestore(value: Uint8Array): Uint8Array {
  const row = decodeValue(value) as Record<string, unknown>;
  const goesForward =
    ('turn' in row || 'job' in row) && (row['endMs'] ?? row['isCompensating'] ?? row['cause']) === undefined;
  return goesForward ? encodeValue({ ...row, wasRestored: true }) : value;
}

function scheduleToRestore(value: Uint8Array): Uint8Array {
  const schedule = decodeValue(value) as { nextAt?: unknown } | null;
  return typeof schedule?.nextAt === 'number' ? encodeValue({ ...schedule, wasRestored: true }) : value;
}
