/** The dashboard in a real browser, against three nodes with TLS and logins. The cases share them and run in order. */
import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect as connectTcp } from 'node:net';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { featurePrefix, open, PermanentError, queue, saga, type Database } from '../../../client/index.ts';
import { Dtp, eventually, untilWhole, useClusters, type TestCluster } from '../harness.ts';
import { administer, asAdministrator, certify, secure, succeed } from '../tls/secured.ts';
import { launch, lowContrast, newPage, overflowing, screenshot, tabTo } from './browser.ts';

const makeCluster = useClusters();
const markup = '<img src=x onerror="document.title=1"><script>document.title=1</script>';
const faults: string[] = [];
const tokens = { operator: '', clerk: '' };
let cluster: TestCluster;
let db: Database;
let browser: Browser;
let page: Page;
let address: string;

const waitForText = (selector: string, text: string | RegExp, on = page) =>
  on.locator(selector, { hasText: text }).first().waitFor();
const textOf = (selector: string, on = page) => on.locator(selector).innerText();
const api = (route: string, headers: object = {}) =>
  fetch(`${address}/dashboard/${route}`, { headers: { 'x-dtp-dashboard': '1', ...headers } });

async function logIn(on: Page, token: string): Promise<void> {
  await on.getByLabel('token').fill(token);
  await on.keyboard.press('Enter');
}

const visit = (name: string, on = page) => on.getByRole('link', { name, exact: true }).click();

async function listKeys(on: Page, prefix: string): Promise<void> {
  await visit('Data', on);
  await on.getByRole('navigation', { name: 'Spaces' }).getByRole('link', { name: 'All keys' }).click();
  await on.getByLabel('Key begins with').fill(prefix);
  await on.keyboard.press('Enter');
}

async function startCommand(...words: string[]): Promise<{ dtp: Dtp; url: string }> {
  const dtp = new Dtp(['dashboard', '--no-open', '--timeout', '60000', ...words], cluster.directory);
  await eventually('the command prints its link', () => dtp.stdout.endsWith('\n') || dtp.child.exitCode !== null);
  expect(dtp.stdout + dtp.stderr).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/#[\w-]{43}\n/);
  return { dtp, url: dtp.stdout.trim() };
}

beforeAll(async () => {
  cluster = await makeCluster();
  await certify(cluster);
  secure(cluster, 'required', { partitions: 64, store: { journalSegmentBytes: 9 * 1_024 * 1_024 } });
  [browser] = await Promise.all([launch(), cluster.start()]);
  db = await administer(cluster);
  await untilWhole(db);
  await db.access.setRole('operator', { operate: true, read: [[]] });
  await db.access.setRole('clerk', { read: [['account'], featurePrefix('queue', 'mails')] });
  for (const name of ['operator', 'clerk']) tokens[name] = (await db.access.addUser(name, { roles: [name] })).token;
  for (let id = 1; id <= 30; id++) await db.set(['account', id], { balance: 100n * BigInt(id) });
  await db.set([markup, 'x'.repeat(200)], markup);
  // Plain HTTP may carry a token on loopback.
  address = cluster.node('n1').url.replace('ws', 'http');
  page = await newPage(browser, faults);
});

afterEach(() => {
  if (faults.length > 0) throw new Error(faults.splice(0).join('\n'));
});

afterAll(async () => {
  await browser?.close();
  await db?.close();
});

it('shows nothing before a login, and refuses a wrong token', async () => {
  for (const route of [
    'live',
    'rows',
    'key?key=a',
    'trace',
    'jobs',
    'job',
    'saga',
    'manual',
    'refresh',
    'spaces',
    'rows',
  ])
    expect((await api(route)).status).toBe(401);
  await page.goto(address);
  await logIn(page, `dtp_test_${'0'.repeat(64)}`);
  await waitForText('[role=alert]', 'wrong token');
  await screenshot(page, 'login');
  await logIn(page, ` ${tokens.operator} `);
  await waitForText('.attention', 'Nothing needs attention');
  expect(await page.locator('[data-node] .state b').allInnerTexts()).toEqual(['up', 'up', 'up']);
  expect(await page.locator('.ring').getAttribute('aria-label')).toBe('64 partitions with 3 replicas each');
  expect(await page.title()).toBe('● test');
  expect(await page.context().cookies()).toEqual([]);
});

it('browses keys and their history by keyboard, and shows markup as text', async () => {
  await listKeys(page, '');
  await waitForText('.rows', '<img src=x');
  await db.set(['account', 21], markup);
  await db.delete(['account', 21]);
  await db.set(['account', 21], { balance: 7n });
  await listKeys(page, 'account');
  await waitForText('.rows', '["account",20]');
  expect(await textOf('.rows')).not.toContain('balance');
  await page.getByRole('button', { name: 'Show values' }).click();
  await waitForText('.rows', 'balance');
  expect(await tabTo(page, 'Next')).toBe(true);
  await page.keyboard.press('Enter');
  await waitForText('.rows', '["account",30]');
  await page.goBack();
  await waitForText('.rows', '["account",21]');
  await page.getByLabel('Key begins with').focus();
  expect(await tabTo(page, '["account",21]')).toBe(true);
  await page.keyboard.press('Enter');
  await waitForText('.fields', '7n');
  expect(await tabTo(page, 'History')).toBe(true);
  await page.keyboard.press('Enter');
  await page.locator('.versions').waitFor();
  const values = await page.locator('.versions td:last-child').allInnerTexts();
  expect(values).toEqual(['{ balance: 7n }', 'deleted', `'${markup}'`, '{ balance: 2100n }']);
  await screenshot(page, 'history', false);
  expect(await page.locator('main img, main script').count()).toBe(0);
  await page.keyboard.press('Escape');
  await expect(page.evaluate(() => document.activeElement.textContent)).resolves.toBe('["account",21]');
  await listKeys(page, '["account"');
  await waitForText('.data .problem', 'is not JSON');
});

it('shows the load, the contended keys, and the trace of a slow transaction', async () => {
  const increment = () =>
    db.transaction(async (tx) => tx.set('counter', ((await tx.get<number | undefined>('counter')) ?? 0) + 1));
  await Promise.all(Array.from({ length: 30 }, increment));
  await visit('Transactions');
  await waitForText('.contended', 'counter');
  await waitForText('.reruns', 'key counter');
  await visit('Cluster');
  await eventually('the charts show commits', async () => {
    await increment();
    return !/commits\s+[0–]\s/.test(await textOf('figure:first-child .legend'));
  });
  await visit('Transactions');
  await screenshot(page, 'transactions');
  await page.locator('.slowest a').first().click();
  await waitForText('dialog', 'the longest wait');
  expect(await textOf('dialog')).toMatch(/a client asks to commit[^]*answers the client/);
  await screenshot(page, 'trace', false);
  await page.keyboard.press('Escape');
});

it('shows a transaction that waits for frozen replicas', async () => {
  // With one replica group, n1 coordinates.
  const others = cluster.nodes.slice(1);
  for (const node of others) node.pause();
  const write = db.set('counter', 0, { timeoutMs: 60_000 });
  try {
    await waitForText('.attention', 'Writes fail in all partitions');
    await waitForText('.waiting', /n1:\d+:\d+\s*the votes of its replicas/);
    await screenshot(page, 'frozen');
  } finally {
    for (const node of others) node.resume();
  }
  await expect(write).resolves.toBeDefined();
  await visit('Cluster');
  await waitForText('.attention', 'Nothing needs attention');
});

it('shows jobs, sagas and participants in doubt', async () => {
  const mails = queue<string>('mails');
  await db.enqueue(mails, markup, { id: "o'clock" });
  const worker = db.work(mails, () => Promise.reject(new PermanentError(markup)), { onError: () => {} });
  await eventually('the job has failed', async () => (await db.queues.status(mails)).deadLetters === 1);
  await worker.stop();
  await db.enqueue(mails, 'secret', { id: 'next' });
  await db.transaction((tx) => tx.startSaga(saga('trip', [{ name: 'hotel', action() {} }]), null));
  const branch = { handle: null, prepare: async () => {}, release() {} };
  const billing = {
    name: 'billing',
    begin: async () => branch,
    commit: async () => 'rollback',
    rollback: async () => {},
    pending: async () => [],
  };
  await db.transaction(async (tx) => void (await tx.join(billing), tx.set('paid', true)));
  await eventually('the branch is damaged', async () =>
    (await db.participants.list()).open.some(({ state }) => state === 'damaged'),
  );
  await visit('Queues');
  await eventually('the page has read both', async () => {
    await page.getByLabel('Refresh Queues').click();
    return /1 branch that ended against the decision[^]*Queue mails has 1 dead letter/.test(await textOf('.attention'));
  });
  await visit('mails');
  await waitForText('.jobs', markup);
  await screenshot(page, 'queue');
  await visit("o'clock");
  await page.locator('dialog').waitFor();
  await page.reload();
  await waitForText('dialog pre', markup);
  expect(await textOf('dialog .command code')).toBe("npx dtp queue retry mails 'o'\\''clock'");
  await screenshot(page, 'dead-letters', false);
  await page.keyboard.press('Escape');
  await visit('Waiting 1');
  await waitForText('.jobs', /next\s*the queue has no worker/);
  expect(await textOf('.queues')).toContain('has work, but no worker');
  const listed = await api('jobs?name=mails&state=waiting', { authorization: `Bearer ${tokens.clerk}` });
  expect([listed.status, (await listed.text()).includes('secret')]).toEqual([200, false]);
  await visit('Workflows');
  await waitForText('.runs', /running\s*hotel/);
  await waitForText('.workflows .problem', 'trip has work, but no worker');
  await visit('Transactions');
  await waitForText('.branches', /billing[^]*damaged/);
});

it('shows the same tuning as dtp status', async () => {
  await visit('Cluster');
  const printed = await succeed(cluster, 'status', '--tuning', ...asAdministrator);
  const titles = await page.locator('.tuning h3').allInnerTexts();
  expect(titles).toEqual(['Failure detection', 'Vote wait', 'Batch size', 'Send window', 'Repair pacing']);
  expect(printed.split('\n\n').map((section) => section.split('\n')[0])).toEqual(titles);
  expect(printed).toMatch(/^n3 +\d+ ms +at least 76\d ms +mean interval \d+ ms$/m);
});

it('has the rights of its user and no more, also after they change', async () => {
  const clerk = await newPage(browser, faults);
  await clerk.goto(address);
  await logIn(clerk, tokens.clerk);
  await waitForText('.denied', 'needs operate', clerk);
  expect(await clerk.locator('.nodes, .charts, .transactions, .tuning, .branches').count()).toBe(0);
  await listKeys(clerk, '');
  await waitForText('.data .problem', 'User clerk may not read', clerk);
  await listKeys(clerk, 'account');
  await waitForText('.rows', '["account",1]', clerk);
  await screenshot(clerk, 'clerk');
  const statusOf = async (route: string) => (await api(route, { authorization: `Bearer ${tokens.clerk}` })).status;
  const routes = ['key?key=counter', 'trace?transaction=n1:1:1', 'jobs?name=other', 'jobs?name=mails'];
  expect(await Promise.all(routes.map(statusOf))).toEqual([403, 403, 403, 200]);
  await db.access.removeUser('clerk');
  await waitForText('h1', 'Log in', clerk);
  expect(await textOf('main', clerk)).not.toContain('account');
  await clerk.close();
});

it('refuses another site, and ends a request that is never completed', async () => {
  const unfinished = connectTcp(Number(new URL(address).port), '127.0.0.1').on('error', () => {});
  const ended = once(unfinished.resume(), 'close');
  unfinished.write('GET /dashboard/live HTTP/1.1\r\nHost: 127.0');
  const site = createServer((_request, response) =>
    response.setHeader('content-type', 'text/html').end(`<iframe src="${address}"></iframe>`),
  );
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const foreign = await newPage(browser, []);
  await foreign.goto(`http://127.0.0.1:${site.address().port}`);
  const read = ([url, token]) =>
    fetch(url, { headers: { authorization: `Bearer ${token}`, 'x-dtp-dashboard': '1' } }).then(
      () => 'read',
      () => 'blocked',
    );
  expect(await foreign.evaluate(read, [`${address}/dashboard/spaces`, tokens.operator])).toBe('blocked');
  expect(foreign.frames().map((frame) => frame.url())).not.toContain(`${address}/`);
  await foreign.close();
  site.close();
  await ended;
});

it('says what a killed node means and how to fix it, in every size and scheme', async () => {
  await cluster.node('n2').kill();
  await waitForText('.attention > .critical:first-child', 'n2 is down');
  const item = page.locator('.attention > .critical:first-child');
  expect(await item.innerText()).toMatch(/Reads and writes continue[^]*npx dtp node --id n2/);
  expect(await page.locator('.ring').getAttribute('aria-label')).toBe('64 of 64 partitions lack a replica');
  await waitForText('.events', 'n2: down');
  await item.getByRole('button', { name: 'Read the runbook' }).click();
  await page.locator('dialog .manual').waitFor();
  await screenshot(page, 'runbook', false);
  await page.keyboard.press('Escape');
  for (const [width, colorScheme] of [
    [400, 'dark'],
    [1_280, 'light'],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    for (const [name, content] of [
      ['Queues', '.queues table'],
      ['Transactions', '.branches'],
      ['Cluster', '.charts canvas'],
    ]) {
      await visit(name);
      await page.locator(content).first().waitFor();
      expect([await overflowing(page), await lowContrast(page)]).toEqual([[], []]);
    }
    await screenshot(page, `killed-${width}-${colorScheme}`);
  }
  await cluster.node('n2').start();
  await waitForText('[data-node=n2] .state', 'up');
});

it('continues after its own node restarts, and the page of dtp dashboard does not even pause', async () => {
  const { dtp, url } = await startCommand(...asAdministrator);
  const first = await newPage(browser, faults);
  const second = await newPage(browser, faults);
  await first.goto(url);
  await waitForText('[data-node=n1] .state', 'up', first);
  expect(first.url()).not.toContain('#');
  await second.goto(url);
  await waitForText('[role=alert]', 'This link has been used already', second);
  await second.close();
  const [tab] = await Promise.all([
    first.context().waitForEvent('page'),
    first.getByText('Queues').click({ button: 'middle' }),
  ]);
  await waitForText('.queues', 'mails', tab);
  await tab.getByText('Log out').click();
  await waitForText('h1', 'Log in', tab);
  await tab.close();

  await cluster.node('n1').kill();
  await waitForText('.attention', 'This page is out of date');
  expect(await page.getByLabel('Other nodes').getByRole('link').allInnerTexts()).toEqual(['n2', 'n3']);
  await screenshot(page, 'stale', false);
  await waitForText('.attention', 'n1 is down', first);
  await cluster.node('n1').start();
  await waitForText('main:not(.stale) [data-node=n1] .state', 'up');
  await first.close();
  dtp.child.kill('SIGINT');
  expect((await dtp.ended).code).toBe(0);
});

it('follows a membership change', async () => {
  await untilWhole(db);
  // The change cannot finish while a remaining replica is frozen.
  cluster.node('n2').pause();
  try {
    await db.changeMembers({ drain: ['n3'], replicas: 2 }, { timeoutMs: 60_000 });
    await waitForText('.attention', 'A membership change is in progress');
    await waitForText('.operations', /Membership change\s*\d+ of \d+ moves/);
    await waitForText('[data-node=n3] .state', 'leaving');
    await screenshot(page, 'change');
  } finally {
    cluster.node('n2').resume();
  }
  await page.locator('.operations').waitFor({ state: 'detached' });
  await waitForText('.ring', '2 replicas each');
  await listKeys(page, 'counter');
  await waitForText('.rows', 'counter');
  await page.locator('.rows', { hasText: 'account' }).waitFor({ state: 'detached' });
  expect(await page.locator('.rows tbody th').first().innerText()).toBe('counter');
});

it('shows an embedded database that an application has open', async () => {
  const directory = path.join(cluster.directory, 'embedded');
  await using embedded = await open(directory);
  await embedded.set('greeting', 'hello');
  const { dtp, url } = await startCommand('--data', directory);
  await page.goto(url);
  await waitForText('.attention', 'The node is up');
  await listKeys(page, '');
  await page.getByRole('button', { name: 'Show values' }).click();
  await waitForText('.rows', 'hello');
  await visit('Transactions');
  await waitForText('.slowest', 'committed');
  await screenshot(page, 'embedded');
  dtp.child.kill('SIGTERM');
  expect((await dtp.ended).code).toBe(0);
});

it('dtp dashboard logs the browser in through a private file, and not through its arguments', async () => {
  const [program, written] = ['browser', 'arguments'].map((name) => path.join(cluster.directory, name));
  writeFileSync(program, '#!/bin/sh\necho "$@" > new && mv new arguments\n', { mode: 0o755 });
  await (await open(path.join(cluster.directory, 'opened'))).close();
  const dtp = new Dtp(['dashboard', '--data', 'opened'], cluster.directory, undefined, { BROWSER: program });
  await eventually('the browser has started', () => existsSync(written) || dtp.child.exitCode !== null);
  const target = readFileSync(written, 'utf8').trim();
  expect(target).toMatch(/^file:[^#]*$/);
  expect(statSync(fileURLToPath(target)).mode & 0o077).toBe(0);
  const tab = await browser.newPage();
  await tab.goto(target);
  await tab.getByText('Nothing needs attention').waitFor();
  await tab.close();
  dtp.child.kill('SIGTERM');
  await dtp.ended;
  expect(existsSync(fileURLToPath(target))).toBe(false);
});
