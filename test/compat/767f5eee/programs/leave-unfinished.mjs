/**
 * Leaves runs in mid-flight, a stream and a held key in the working directory. It prints the identities of the steps
 * that have begun, and kills itself: node leave-unfinished.mjs <package> <path of better-sqlite3>
 */
import { writeSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { shopOf } from './shop.mjs';

const [installed, driver] = process.argv.slice(2);
const load = (file) => import(pathToFileURL(path.resolve(installed, 'dist', 'client', file)).href);
const [dtp, { sqlite }, { default: Sqlite }] = await Promise.all(
  ['index.js', 'participants/sqlite.js', driver].map(load),
);
const db = await dtp.open('data', { timeoutMs: 60_000 });
const stream = await db.backup('series', { continuous: true, onError() {} });
while ((await dtp.listBackups('series')).length === 0) await sleep(20);

const begun = {};
const { order, parcel } = shopOf(dtp, async (name, { id, idempotencyKey }) => {
  begun[name] = { id, idempotencyKey };
  if (name === 'charge step' || name === 'refund undo') await new Promise(() => {});
});
for (const each of [order, parcel]) db.runWorkflow(each, { leaseMs: 1_000, concurrency: 8, onError() {} });
for (const id of ['step', 'signal', 'cancel', 'child', 'undo']) {
  await db.transaction((tx) => tx.startWorkflow(order, { stopsAt: id, placedAt: new Date(7) }, { id }));
  const hasStopped = async () =>
    id === 'step' ? 'charge step' in begun : (await db.workflows.get(order, id)).steps.length > 2;
  while (!(await hasStopped())) await sleep(20);
}
await db.transaction((tx) => tx.cancelWorkflow(order, 'undo'));
while (!('refund undo' in begun)) await sleep(20);
await stream.stop();
writeSync(1, JSON.stringify(begun));

// The process dies after SQLite has committed, and before the cluster learns of that.
const books = sqlite(new Sqlite('books.db').exec('CREATE TABLE paid (cents)'), { name: 'books' });
const { exec } = Sqlite.prototype;
Sqlite.prototype.exec = function (sql) {
  exec.call(this, sql);
  if (sql === 'COMMIT' && this.prepare('SELECT * FROM paid').get()) process.kill(process.pid, 'SIGKILL');
  return this;
};
await db.transaction(async (tx) => {
  (await tx.join(books)).exec('INSERT INTO paid VALUES (450)');
  tx.set('paid', 450);
});
process.exit(1);
