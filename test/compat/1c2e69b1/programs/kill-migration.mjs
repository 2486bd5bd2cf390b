/**
 * Fills the directory `data`, and kills itself while it migrates both spaces: node kill-migration.mjs <package> <moment>
 * At `rewriting`, some rows have version 2. At `turn`, another build of version 1 is about to get the turn.
 */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { keysOf, orderCount, orderOf, spacesOf } from './shop.mjs';

const [installed, moment] = process.argv.slice(2);
const load = (file) => import(pathToFileURL(path.resolve(installed, 'dist', 'client', file)).href);
const [dtp, { routerOf }, { readRecord }] = await Promise.all(
  ['index.js', 'router-of.js', 'schemas/records.js'].map(load),
);
const db = await dtp.open('data', { timeoutMs: 60_000 });

const ids = Array.from({ length: orderCount }, (_, id) => id);
const first = spacesOf(dtp, 1);
await db.setMany(ids.flatMap((id) => keysOf(first, id).map((key) => [key, orderOf(id)])));

/** Both spaces must be at the moment when the process dies. So a migration takes one step at a time, and none after it. */
async function migrateUntilMoment(name, space) {
  const handle = await dtp.open('data', { timeoutMs: 60_000 });
  const transaction = handle.transaction.bind(handle);
  let phase;
  let previous = Promise.resolve();
  await new Promise((resolve, reject) => {
    const step = async (given) => {
      await sleep(10);
      // In turn 2, the former build has lost the turn, and the new one does not have it yet.
      const hasArrived = moment === 'turn' ? (await readRecord(routerOf(db), name)).turn === 2 : phase === moment;
      return hasArrived ? new Promise(() => resolve()) : transaction(...given);
    };
    handle.transaction = (...given) => (previous = previous.then(() => step(given)));
    const migrating = handle.migrate(space, { onProgress: (progress) => void (phase = progress.phase) });
    migrating.then(() => reject(new Error(`The migration has ended before the moment ${moment}.`)), reject);
  });
}

const next = moment === 'turn' ? spacesOf(dtp, 1, (text) => String(text.toLowerCase())) : spacesOf(dtp, 2);
await Promise.all([migrateUntilMoment('order', next.order), migrateUntilMoment('org/order', next.tenantOrder)]);
process.kill(process.pid, 'SIGKILL');
