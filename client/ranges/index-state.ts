/** Whether an index covers all rows of its space. */
import type { Router } from '../connection/routing.ts';
import type { Index } from '../keys/indexes.ts';
import { encodeKey } from '../keys/keys.ts';
import { decodeOf } from '../keys/stored.ts';
import type { OperationOptions } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { NEWEST, RangeFlag } from '../wire/messages/range-messages.ts';
import type { Moment } from './instant.ts';
import { asking } from './page-call.ts';
import { Pager } from './pages.ts';
import { readAt } from './point-read.ts';
import { select } from './selector.ts';

/** Only a restore or a drop makes a built index unbuilt. A client notices that after this time. */
const trustMs = 1_000;

const trustedUntil = new WeakMap<Router, WeakMap<Index, number>>();

/** The answer for a snapshot cannot change. */
const builtAt = new WeakMap<Moment, Set<Index>>();

/** Whether `requireBuilt` would resolve without a request. */
export function isKnownBuilt(router: Router, index: Index, moment: Moment): boolean {
  if (moment.at !== NEWEST) return builtAt.get(moment)?.has(index) === true;
  return router.nowMs() < (trustedUntil.get(router)?.get(index) ?? -Infinity);
}

/** @throws (rejects with) DtpError `index-not-built`. */
export async function requireBuilt(
  router: Router,
  index: Index,
  moment: Moment,
  options: OperationOptions,
): Promise<void> {
  if (isKnownBuilt(router, index, moment)) return;
  const trusted = trustedUntil.get(router) ?? new WeakMap<Index, number>();
  trustedUntil.set(router, trusted);
  const askedMs = router.nowMs();
  const isPresent = moment.at === NEWEST;
  if (await isBuilt(router, index, moment, options)) {
    if (isPresent) trusted.set(index, askedMs + trustMs);
    else builtAt.set(moment, new Set(builtAt.get(moment)).add(index));
    return;
  }
  // The first write to an empty space marks its indexes as built, and may have happened between these reads.
  const content = await contentOfSpace(router, index.space, moment, options);
  if (content === 'empty' || (await isBuilt(router, index, moment, options))) return;
  const message = `The ${index.label} ${isPresent ? 'is not built yet' : 'was not built at that time'}, so a lookup could miss rows.`;
  const remedy = isPresent && !index.isOfTable ? ' db.reindex(space) builds it.' : '';
  throw new DtpError('index-not-built', message + remedy, { space: index.space, index: index.name });
}

/** Unique and other indexes have different entries, so an index whose `unique` has changed is not built. */
export async function isBuilt(
  router: Router,
  { stateKey, isUnique }: Index,
  moment: Moment,
  options: OperationOptions,
): Promise<boolean> {
  const { value } = await readAt(router, encodeKey(stateKey), moment, options);
  return decodeOf(stateKey, value) === isUnique;
}

/** `forbidden` if the caller may not read the whole space, including its families. */
export async function contentOfSpace(
  router: Router,
  name: string,
  moment: Moment,
  options: OperationOptions,
): Promise<'empty' | 'rows' | 'forbidden'> {
  try {
    for (const selector of [[name], { startsWith: [[name]] }]) {
      const { range } = select(selector, router.view.partitions);
      const pager = new Pager(router, asking(router, options), { range, moment, flags: RangeFlag.keysOnly });
      while (!pager.isDone) if ((await pager.next(1)).count > 0) return 'rows';
    }
    return 'empty';
  } catch (error) {
    if (error instanceof DtpError && error.code === 'not-allowed') return 'forbidden';
    throw error;
  }
}
