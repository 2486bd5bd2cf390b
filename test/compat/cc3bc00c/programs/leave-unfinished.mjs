/**
 * Leaves unfinished work of every kind in a directory, prints the ledger's root, and waits to be killed:
 * node leave-unfinished.mjs <package> <directory> <URL of a service> <options of open, as JSON>
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { shopOf } from './shop.mjs';

const [installed, directory, url, options] = process.argv.slice(2);
const load = (file) => import(pathToFileURL(path.join(installed, 'dist', 'client', file)).href);
const [dtp, { http }] = await Promise.all([load('index.js'), load('participants/http.js')]);
const db = await dtp.open(directory, JSON.parse(options));
const started = [];
/** A handler that never ends. */
function hanging() {
  let begin;
  started.push(new Promise((resolve) => (begin = resolve)));
  return () => new Promise(() => begin());
}
const { user, mails, events, checkout } = shopOf(dtp, () => 'receipt', hanging());

await db.ledger.add('user');
for (const i of [1, 2, 3]) await db.set(user(i), { mail: `m${i}`, born: new Date(i * 1_000) });
const root = await db.ledger.root();

await db.enqueue(mails, 'dead', { id: 'dead', priority: 2 });
await db.enqueue(mails, 'running', { id: 'running', priority: 1 });
const run = hanging();
const brief = { leaseMs: 1_000, onError() {} };
db.work(mails, (job) => (job.message === 'dead' ? Promise.reject(new dtp.PermanentError('refused')) : run()), brief);
await db.transaction((tx) => tx.startSaga(checkout, {}, { id: 'halfway' }));
db.runSaga(checkout, brief);
await Promise.all(started);
while ((await db.queues.deadLetter(mails, 'dead')) === undefined) await new Promise((go) => setTimeout(go, 20));
await db.queues.pause(mails);
for (const message of ['first', 'second']) await db.enqueue(mails, message, { orderBy: 'customer' });
await db.enqueue(mails, 'delayed', { delayMs: 500 });
await db.schedule(mails, 'yearly', { cron: '0 0 0 1 1 * 2099', message: 'scheduled' });
for (const id of ['e1', 'e2']) await db.enqueue(events, id, { id });

// The service fails every confirm, so the branch stays open.
const seats = http(url, { name: 'seats', headers: { authorization: 'Bearer secret' } });
const buying = db.transaction(
  async (tx) => {
    await (await tx.join(seats)).try('12A');
    tx.set('seat', '12A');
  },
  { timeoutMs: 3_000 },
);
buying.catch(() => {});
while (!(await db.has('seat'))) await new Promise((go) => setTimeout(go, 20));
await db.set(user(1), { mail: 'changed', born: new Date(0) });
console.log(root);
