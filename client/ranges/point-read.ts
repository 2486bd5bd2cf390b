/** Reads one key with a range request, which can read the past and can leave out the value. */
import type { Router } from '../connection/routing.ts';
import { encodeKey, type EncodedKey, type Key } from '../keys/keys.ts';
import { checkOperationOptions, type OperationOptions } from '../options.ts';
import { unpackRows } from '../wire/messages/packed-rows.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { keyBehind, keyRange } from '../wire/placement/key-range.ts';
import { dueMsOf } from '../wire/values/expiry.ts';
import { hadExpired, wasDue, type DueKey } from './expired.ts';
import { present, type Moment } from './instant.ts';
import { asking, type Ask } from './page-call.ts';
import { Pager } from './pages.ts';

/** An encoded value with its version. The value is null if the key is absent. */
export interface Stored {
  readonly version: Version;
  readonly value: Value;
}

export async function readAt(
  router: Router,
  key: EncodedKey,
  moment: Moment,
  options: OperationOptions,
  flags = 0,
): Promise<Stored> {
  return readOne(router, asking(router, options), key, moment, flags);
}

export async function readOne(router: Router, ask: Ask, key: EncodedKey, moment: Moment, flags = 0): Promise<Stored> {
  const range = keyRange(key, keyBehind(key), router.view.partitions);
  const pager = new Pager(router, ask, { range, moment, flags });
  while (!pager.isDone) {
    const [, version, value] = unpackRows((await pager.next(1)).rows);
    if (version !== undefined) return { version: version as Version, value: value as Value };
  }
  return { version: 0, value: null };
}

/** Removes the rows that were read at `at`, and had expired by then (expired.ts). */
export async function dropExpired(
  router: Router,
  rows: Map<EncodedKey, Stored>,
  at: Version,
  options: OperationOptions,
): Promise<void> {
  const drop = async (due: DueKey): Promise<void> => {
    const { version } = await readAt(router, due.key, present, options, RangeFlag.keysOnly);
    if (hadExpired(router, due, version, at)) rows.delete(due.key);
  };
  const reads: Promise<void>[] = [];
  for (const [key, { version, value }] of rows) {
    const dueMs = dueMsOf(value, version) ?? 0;
    if (wasDue(router, dueMs, at)) reads.push(drop({ key, version, dueMs }));
  }
  if (reads.length > 0) await Promise.all(reads);
}

export async function firstKeyIn(
  router: Router,
  { from, to }: { readonly from: EncodedKey; readonly to: EncodedKey },
  options: OperationOptions,
): Promise<EncodedKey | undefined> {
  const range = keyRange(from, to, router.view.partitions);
  const pager = new Pager(router, asking(router, options), { range, moment: present, flags: RangeFlag.keysOnly });
  while (!pager.isDone) {
    const [key] = unpackRows((await pager.next(1)).rows);
    if (key !== undefined) return key as EncodedKey;
  }
  return undefined;
}

export async function hasKey(
  router: Router,
  key: Key,
  moment: Moment,
  options: OperationOptions = {},
): Promise<boolean> {
  checkOperationOptions(options);
  return (await readAt(router, encodeKey(key), moment, options, RangeFlag.keysOnly)).value !== null;
}
