/** Cancels and replaces jobs, and empties queues. Deleting a message ends its claim, so the job's `done` cannot commit. */
import type { Router } from '../../../connection/routing.ts';
import type { Key } from '../../../keys/keys.ts';
import { reportingProgress } from '../../../partial-work.ts';
import type { Row } from '../../../ranges/rows.ts';
import type { Conditions } from '../../../ranges/selector.ts';
import { inHalves } from '../../../ranges/steps.ts';
import { routerOf } from '../../../router-of.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import type { Handle } from '../../../data/handle.ts';
import { editsOf } from './edits.ts';
import { releaseKey } from '../rows/held-keys.ts';
import { isOldSerial } from '../rows/ids.ts';
import { holderIn, holderOf, Locator, type Located } from '../rows/locate.ts';
import { admit, put, putGap } from '../rows/place.ts';
import { checkJobId, plainQueue, type QueueName } from '../queue.ts';
import { advanceChain, retireId } from '../rows/remove.ts';
import { addressOf, isPlace, lanesOf, QueueKeys } from '../rows/rows.ts';
import type { Chain, Envelope, LaneHead, Link, Settings } from '../rows/rows.ts';
import { pagesOf, withHistory } from '../rows/scan.ts';
import { registerUse } from '../rows/settings.ts';
import { isSuccessor, setSuccessor, successorIn } from '../rows/successors.ts';

/** The worker deletes a notice when the handler has ended. The expiry is for a queue that has no worker left. */
const noticeMs = 86_400_000;
/** Workers can move a message from a lane that a purge has not reached to one that it has passed. */
const purgePassesMax = 3;

/** `tx.cancel`. */
export function cancel(tx: Transaction, db: Handle, queue: QueueName | string, id: string): PromiseLike<boolean> {
  const keys = new QueueKeys(plainQueue(queue));
  const locator = new Locator(db, keys, checkJobId(id));
  const edits = editsOf(tx, db);
  const find = (within: Transaction): Promise<Located | undefined> => locator.find(within, edits.addresses.get(id));
  return edits.add(tx, {
    prepare: find,
    apply: async (within) => cancelFound(within, routerOf(db), keys, await find(within)),
  });
}

export async function cancelFound(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  found: Located | undefined,
): Promise<boolean> {
  if (found === undefined || found.address === 'dead') return false;
  await remove(tx, router, keys, found, await beginEdit(tx, keys, found));
  return true;
}

export async function replace(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  found: Located,
  next: Envelope,
): Promise<'replaced' | 'successor'> {
  const holder = await beginEdit(tx, keys, found);
  // A worker of 0.3.0 would not start a successor, so its job is cancelled instead.
  if (holder !== undefined && !isOldSerial(holder) && isPlace(found.address)) {
    await setSuccessor(tx, router, keys, found.address, found, next);
    return 'successor';
  }
  await remove(tx, router, keys, found, holder);
  await admit(tx, router, keys, next);
  return 'replaced';
}

/** Makes a waiting or running job a dead letter. */
export async function bury(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  found: Located | undefined,
): Promise<boolean> {
  if (found === undefined || !(await cancelFound(tx, router, keys, found))) return false;
  const error = { at: new Date(router.environment.clock.wallMs()), message: 'An operator skipped the message.' };
  const { address, value } = found;
  const envelope = isPlace(address) && isSuccessor(value, address) ? successorIn(value) : value;
  put(tx, keys, 'dead', { ...envelope, errors: [...(envelope.errors ?? []).slice(-9), error] });
  return true;
}

/** Must precede any change to a message by someone who has not claimed it. Resolves to the lease that has. */
export async function beginEdit(tx: Transaction, keys: QueueKeys, { address }: Located): Promise<string | undefined> {
  const [holder] = await Promise.all([holderOf(tx, keys, address), registerUse(tx, keys, 'edits')]);
  return holder;
}

async function remove(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  found: Located,
  holder: string | undefined,
): Promise<void> {
  const { address, value: envelope } = found;
  const { id, serial, orderBy, scheduledFor } = envelope;
  tx.delete(keys.at(address, id ?? serial));
  // The id is free at once, but a schedule must not repeat an occurrence after the clocks were set back.
  retireId(tx, keys, id === undefined || scheduledFor !== undefined ? envelope : { ...envelope, deduplicateMs: 0 });
  if (holder !== undefined && !isOldSerial(holder) && isPlace(address))
    tx.set(keys.control('cancelled', address.position), holder, { expireInMs: noticeMs });
  if (orderBy === undefined) return;
  if (address === 'dead') return void (await releaseKey(tx, router, keys, envelope));
  const [relay] = await Promise.all([
    tx.get(keys.control('relay')),
    isPlace(address) ? advanceChain(tx, router, keys, orderBy) : unlink(tx, keys, address, found),
  ]);
  if (relay !== undefined) tx.set(keys.control('reordered'), true);
}

/** 0.3.0 needs a message for each number of an ordering key, so one in the middle leaves a gap message. */
async function unlink(tx: Transaction, keys: QueueKeys, { orderBy, number }: Link, found: Located): Promise<void> {
  const { serial, committed = found.version, restored } = found.value;
  const chain = await tx.get<Chain | undefined>(keys.chain(orderBy));
  if (chain?.end === number + 1) return tx.set(keys.chain(orderBy), { ...chain, end: number });
  putGap(
    tx,
    keys,
    { orderBy, number },
    { serial, ...(committed !== 0 && { committed }), ...(restored && { restored }) },
  );
}

/** Cancels all jobs, in many transactions, and resolves to their number. */
export async function purge(db: Handle, keys: QueueKeys): Promise<number> {
  let purged = 0;
  const isEmpty = async (at?: number): Promise<boolean> =>
    (await db.list(keys.messages(), { at, limit: 1, keysOnly: true }).toArray()).length === 0;
  // Backwards, so that ordering keys get no gaps, and producers cannot keep the pass from ending.
  const empty = async (selector: Conditions<Key>): Promise<void> => {
    for await (const page of pagesOf(db, selector, true)) {
      await inHalves(page, async (rows) => {
        const count = await db.transaction((tx) => removeRows(tx, routerOf(db), keys, rows));
        purged += count;
      });
    }
  };
  const passes = async (): Promise<number> => {
    for (let pass = 0; pass < purgePassesMax; pass++) {
      if (pass > 0 && (await withHistory(db, isEmpty))) break;
      for (const prefix of keys.chainedShards()) await empty({ prefix });
      for (const lane of lanesOf(await db.get<Settings | undefined>(keys.control('settings'))))
        await empty({ prefix: keys.lane(lane) });
    }
    return purged;
  };
  return reportingProgress(passes, () => ({
    hasChanged: purged > 0,
    summary: `The purge of ${keys.name} cancelled ${purged} jobs`,
    counts: { purged },
  }));
}

/** The rows are those of one lane, or all in none. */
async function removeRows(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  rows: readonly Row<Envelope>[],
): Promise<number> {
  const first = addressOf((rows[0] as Row).key);
  // The first attempt leaves the check of the versions to the commit.
  const isPresumed = tx.attempt().number === 1;
  const [entries, head] = await Promise.all([
    isPresumed ? rows : Promise.all(rows.map(({ key }) => tx.entry<Envelope>(key))),
    isPlace(first) ? tx.get<LaneHead | undefined>(keys.head(first)) : undefined,
    tx.getMany(rows.flatMap(({ value }) => (value.orderBy === undefined ? [] : [keys.chain(value.orderBy)]))),
    registerUse(tx, keys, 'edits'),
  ]);
  let count = 0;
  for (const [i, { key, version }] of rows.entries()) {
    const entry = entries[i];
    const address = addressOf(key);
    if (entry === undefined) continue;
    if (isPresumed) tx.deleteVersion(key, version);
    const holder = isPlace(address) ? holderIn(head, address) : undefined;
    await remove(tx, router, keys, { value: entry.value, version: entry.version, address }, holder);
    if (entry.value.isGap !== true) count++;
  }
  return count;
}
