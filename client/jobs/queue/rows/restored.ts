/**
 * A restore gives all rows new commit versions, and forgets later progress. A message keeps its old version in its `Envelope`, so that a
 * relay can still order it. Schedules, runs and sagas are marked as restored, because they may already have gone further.
 */
import { encodeWithKeys } from '../../../keys/carried-keys.ts';
import { featureOf } from '../../../keys/feature-keys.ts';
import { decodeKey } from '../../../keys/keys.ts';
import type { Key, Value, Version } from '../../../wire/messages/transaction.ts';
import { isFeatureKey } from '../../../wire/placement/feature-range.ts';
import { decodeValue, encodeValue } from '../../../wire/values/values.ts';
import { isMessageFamily, isRestoredJob, isScheduleKey, type Envelope } from './rows.ts';
import { without } from '../../../wire/without.ts';

/** What a restore knows of the state that it restores. */
export interface Source {
  /** The original database was closed in this state, so no work has gone further there. */
  readonly isLastState?: boolean;
  /** A release before 0.6.0 has stored it. Only that tells its jobs from those of 0.6.0, whose runs get ids that sort by time. */
  readonly hasUnsortedIds?: boolean;
}

/** The value to restore for a row of a backup. It is the same object unless the row is one of those. */
export const valueToRestore = (key: Key, version: Version, value: Value, source: Source = {}): Value =>
  marked(key, version, value, 1, source);

/** The same within one cluster. Other messages may get no mark, so this one must keep its place among them. */
export const valueToRecover = (key: Key, version: Version, value: Value, source: Source = {}): Value =>
  marked(key, version, value, 0, source);

function marked(key: Key, version: Version, value: Value, newClusters: number, source: Source): Value {
  if (value === null || !isFeatureKey(key)) return value;
  try {
    const parts = decodeKey(key);
    if (isMessageFamily(parts[0])) return messageToRestore(value, version, newClusters, source);
    if (source.isLastState === true) return value;
    if (isProgressKey(parts)) return progressToRestore(value);
    return isScheduleKey(parts) ? scheduleToRestore(value) : value;
  } catch {
    // A client can store any bytes under such a key. They must not prevent the restore.
    return value;
  }
}

/** The same bytes for a row before and after any restore. */
export function valueToCompare(key: Key, value: Value): Value {
  const restored = valueToRestore(key, 0, value);
  if (restored === value || restored === null || !isMessageFamily(decodeKey(key)[0])) return restored;
  return encodeValue(without(decodeValue(restored) as Envelope, 'restored', 'originOrder'));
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

function messageToRestore(value: Uint8Array, version: Version, newClusters: number, source: Source): Uint8Array {
  const envelope = decodeValue(value) as Envelope | null;
  if (typeof envelope?.serial !== 'string') return value;
  const [times, committed] = envelope.restored ?? [0, envelope.committed ?? version];
  const order = [times + newClusters, committed] as const;
  const hasNotRun = source.isLastState === true && !isRestoredJob(envelope);
  return encodeValue({
    ...envelope,
    ...(source.hasUnsortedIds === true && { originOrder: '' }),
    restored: hasNotRun ? [...order, true] : order,
  } satisfies Envelope);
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
  return goesForward ? encodeWithKeys({ ...row, wasRestored: true }) : value;
}

function scheduleToRestore(value: Uint8Array): Uint8Array {
  const schedule = decodeValue(value) as { nextAt?: unknown } | null;
  return typeof schedule?.nextAt === 'number' ? encodeValue({ ...schedule, wasRestored: true }) : value;
}
