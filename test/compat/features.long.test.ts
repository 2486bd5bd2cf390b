/** The current package finishes the work that a killed program of 0.3.0 has left in its directory. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import * as present from '../../client/index.ts';
import { clusterStore, http, tccService } from '../../client/participants/http.ts';
import { start, surplus, total, transfers } from '../cluster/embedded-programs.ts';
import { eventually, runDtp } from '../cluster/harness.ts';
import { shopOf } from './cc3bc00c/programs/shop.mjs';
import { commandOf, load, released, thirdRelease } from './released.ts';

const release = await released(thirdRelease);

async function startService() {
  const store = await present.open(':memory:');
  const state = { isFailing: true, confirmed: [] };
  const confirm = (_tx, seat) => {
    if (state.isFailing) throw new Error('not now');
    state.confirmed.push(seat);
  };
  const { listener } = tccService(clusterStore(store, 'seats'), {
    try() {},
    confirm,
    cancel() {},
    onError() {},
    token: 'secret',
  });
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => (server.close().closeAllConnections(), store.close()));
  await once(server, 'listening');
  return { state, url: `http://127.0.0.1:${server.address().port}/` };
}

/** Resolves to the ledger's root. */
async function leaveUnfinished(directory, url, options) {
  const program = path.join(import.meta.dirname, thirdRelease, 'programs', 'leave-unfinished.mjs');
  const child = spawn(process.execPath, [program, release.directory, directory, url, JSON.stringify(options)]);
  onTestFinished(() => child.kill('SIGKILL'));
  let errors = '';
  child.stderr.on('data', (text) => (errors += text));
  const ended = once(child, 'exit');
  const [output] = await Promise.race([once(child.stdout, 'data'), ended]);
  child.kill('SIGKILL');
  expect({ end: await ended, errors }).toMatchObject({ end: [null, 'SIGKILL'] });
  return String(output).trim();
}

async function expectFinished(db, root) {
  const charged = [];
  const ship = (step) => `shipped with ${step.results.charge}`;
  const { user, mails, events, checkout } = shopOf(present, (step) => charged.push(step.id), ship);

  expect(await db.first(user.by.mail.equals('changed'))).toMatchObject({ key: ['user', 1] });
  expect(await db.count(user.by.born.range({ start: new Date(1_000) }))).toBe(2);
  await expect(db.set(user(4), { mail: 'm2' })).rejects.toThrow('mail');
  expect(await db.ledger.verify({ since: root })).toMatchObject({ intact: true, keys: 3 });
  expect(present.verifyConsistency(await db.ledger.proveConsistency(root), root, await db.ledger.root())).toBe(true);

  const handled = [];
  const published = [];
  expect(await db.queues.status(mails)).toMatchObject({ paused: true, depth: 4, schedules: [{ name: 'yearly' }] });
  await db.queues.retry(mails, 'dead');
  await db.queues.resume(mails);
  const workers = [
    db.work(mails, (job) => void handled.push(job.message)),
    db.runSaga(checkout),
    db.relay(events, async (messages) => void published.push(...messages.map(({ id }) => id))),
  ];
  const results = { charge: 'receipt', ship: 'shipped with receipt' };
  expect(await db.sagaResult(checkout, 'halfway', { timeoutMs: 60_000 })).toEqual({ status: 'completed', results });
  await eventually('the jobs have run', () => handled.length === 5 && published.length === 2);
  await Promise.all(workers.map((worker) => worker.stop()));
  expect(handled.toSorted()).toEqual(['dead', 'delayed', 'first', 'running', 'second']);
  expect([handled.indexOf('first') < handled.indexOf('second'), published, charged]).toEqual([true, ['e1', 'e2'], []]);
}

async function expectConfirmed(db, { url, state }) {
  state.isFailing = false;
  db.participants.add(http(url, { name: 'seats', token: 'secret' }));
  await eventually('the branch is confirmed', () => state.confirmed.length > 0);
  expect(state.confirmed).toEqual(['12A']);
}

it.each(['plain', 'encrypted'])('in a directory that is %s', async (kind) => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'dtp-features-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const directory = path.join(folder, 'data');
  const file = path.join(folder, 'key');
  writeFileSync(file, randomBytes(32).toString('hex'), { mode: 0o600 });
  const options = { audit: { writes: ['user'] }, ...(kind === 'encrypted' && { encryption: { key: { file } } }) };
  const service = await startService();
  const root = await leaveUnfinished(directory, service.url, options);

  await using reader = await present.open(directory, { ...options, readOnly: true });
  expect(await reader.count(['user'])).toBe(3);

  await using db = await present.open(directory, options);
  await expectFinished(db, root);
  await expectConfirmed(db, service);
  expect(await db.auditLog.verify()).toMatchObject({ intact: true });
});

it('in a backup', async () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'dtp-features-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const service = await startService();
  const root = await leaveUnfinished(path.join(folder, 'old'), service.url, {});
  expect(await runDtp(['backup', 'backup', '--data', 'old'], folder, commandOf(release))).toMatchObject({ code: 0 });
  expect(await runDtp(['restore-cluster', 'backup', '--data', 'new'], folder)).toMatchObject({ code: 0 });

  await using db = await present.open(path.join(folder, 'new'));
  // A restored cluster leaves the open branches of the old one to an operator.
  await expectFinished(db, root);
});

it('and 0.3.0 opens the directory again until the upgrade is finished', async () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'dtp-features-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const old = await load(release, 'client/index.js');
  for (const [i, { open }] of [old, present, old].entries()) {
    await using db = await open(folder);
    expect((await db.add('opened', 1)).value).toBe(i + 1);
  }
});

it('and 0.3.0 finds every acknowledged commit of a killed program', async () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'dtp-features-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const directory = path.join(folder, 'data');
  const old = await load(release, 'client/index.js');
  await (await old.open(directory)).close();
  const program = start(directory, transfers('a', 0));
  await program.prints(200);
  await program.kill();
  await using db = await old.open(directory);
  expect(await total(db)).toBe(0);
  expect(await surplus(db, program)).toEqual(Array(4).fill(expect.toBeOneOf([0, 1])));
});
