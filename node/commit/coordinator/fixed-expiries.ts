/**
 * `expireInMs` is stored as a duration from the value's version. While versions do not tell the time of day, the
 * coordinator stores the time of expiry instead.
 */
import { decodeBody } from '../../../client/wire/messages/codec.ts';
import type { Body, Key } from '../../../client/wire/messages/transaction.ts';
import { isReserved } from '../../../client/wire/placement/reserved-keys.ts';
import { instantAt } from '../../../client/wire/instants.ts';
import { ExpiryKind, hasExpiry, withFixedExpiry } from '../../../client/wire/values/expiry.ts';
import { encodeParsed, parseBody } from '../body.ts';
import type { HybridClock } from '../clock.ts';
import type { PendingCommit } from './pending-commit.ts';

export function fixExpiries(
  commit: Pick<PendingCommit, 'bytes' | 'body'>,
  clock: Pick<HybridClock, 'expiryStartMs'>,
  partitionOf: (key: Key) => number,
): void {
  const { writeKeys, writeValues } = commit.body;
  if (!writeValues.some(hasExpiry)) return;
  const startMs = clock.expiryStartMs;
  if (startMs === null) return;
  const body: Body = [...decodeBody(commit.bytes)];
  body[1] = writeKeys.flatMap((key, i) => {
    const value = writeValues[i] ?? null;
    const isDuration = value?.[1] === ExpiryKind.after && !isReserved(key);
    return [key, isDuration ? withFixedExpiry(value, instantAt(startMs)) : value];
  });
  commit.bytes = encodeParsed(body, partitionOf);
  commit.body = { ...commit.body, ...parseBody(commit.bytes, partitionOf) };
}
