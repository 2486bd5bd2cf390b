/** Finds names, such as those of spaces or tenants, by reading a few keys and skipping all further keys with the same name. */
import type { Router } from '../connection/routing.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { present } from './instant.ts';
import { asking } from './page-call.ts';
import { Pager } from './pages.ts';
import { RowReader } from '../wire/messages/packed-rows.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import { keyRange } from '../wire/placement/key-range.ts';

const keysPerRequest = 10;
const requestsMax = 200;

export interface SkipScan {
  /** In key order. The user must be allowed to read each. */
  readonly prefixes: readonly EncodedKey[];
  /** Where the group of this key ends. */
  readonly endOfGroup: (key: EncodedKey) => EncodedKey;
  readonly start?: EncodedKey;
  readonly end?: EncodedKey;
  readonly groupsMax?: number;
}

/** The first key of each group. `rest` is where to continue, or null at the end. */
export async function firstKeys(
  router: Router,
  scan: SkipScan,
): Promise<{ keys: EncodedKey[]; rest: EncodedKey | null }> {
  const { prefixes, endOfGroup, groupsMax = Infinity } = scan;
  const keys: EncodedKey[] = [];
  let from = scan.start ?? '';
  let requests = 0;
  for (const prefix of prefixes) {
    const to = scan.end !== undefined && scan.end < `${prefix}\xff` ? scan.end : `${prefix}\xff`;
    if (from < prefix) from = prefix;
    while (from < to) {
      if (requests++ === requestsMax) return { keys, rest: from };
      const range = keyRange(from, to, router.view.partitions);
      const pager = new Pager(router, asking(router, {}), { range, moment: present, flags: RangeFlag.keysOnly });
      const { rows, next } = await pager.next(keysPerRequest);
      for (const row = new RowReader(rows); row.hasRow; row.advance()) {
        if (row.key < from || typeof row.bareCell !== 'number') continue;
        if (keys.length === groupsMax) return { keys, rest: from };
        keys.push(row.key);
        from = endOfGroup(row.key);
      }
      if (from < (next ?? to)) from = next ?? to;
    }
  }
  return { keys, rest: null };
}
