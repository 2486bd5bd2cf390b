/** Fills the directory `data`, and kills itself when some orders have version 2: node kill-migration.mjs <package> */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { customers, keysOf, orderCount, orderOf, ordersOf, unversionedOf } from './shop.mjs';

const dtp = await import(pathToFileURL(path.resolve(process.argv[2], 'dist', 'client', 'index.js')).href);
const db = await dtp.open('data', { timeoutMs: 60_000 });

for (const [id, row] of customers.entries()) {
  const { customer, member } = unversionedOf(dtp, id === 0);
  for (const key of [customer(id), member.in('acme')(id)]) await db.set(key, id === 0 ? { ...row, fax: '1' } : row);
}
await db.set(unversionedOf(dtp).note(await db.transaction((tx) => tx.next('number'))), 'the first note');

const ids = Array.from({ length: orderCount }, (_, id) => id);
const first = ordersOf(dtp, 1);
await db.setMany(ids.flatMap((id) => keysOf(first, id).map((key) => [key, orderOf(id)])));

/** Both spaces must be half rewritten when the process dies. So a migration takes one step at a time, and then none. */
async function migrateHalf(space) {
  const handle = await dtp.open('data', { timeoutMs: 60_000 });
  const transaction = handle.transaction.bind(handle);
  let hasRewritten = false;
  let previous = Promise.resolve();
  await new Promise((resolve, reject) => {
    const step = async (given) => {
      await sleep(10);
      return hasRewritten ? new Promise(() => resolve()) : transaction(...given);
    };
    handle.transaction = (...given) => (previous = previous.then(() => step(given)));
    const migrating = handle.migrate(space, { onProgress: ({ rewritten }) => void (hasRewritten ||= rewritten > 0) });
    migrating.then(() => reject(new Error('The migration has ended too early.')), reject);
  });
}

await Promise.all(Object.values(ordersOf(dtp, 2)).map(migrateHalf));
process.kill(process.pid, 'SIGKILL');
