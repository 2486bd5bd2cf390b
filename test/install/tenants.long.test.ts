/**
 * A service with a hundred tenants, from the installed package. Its operator migrates it, restores two tenants and erases another,
 * while the rest serve. TENANT_ROWS is the size of the largest tenant, and TENANT_NODES that of the cluster.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { root } from '../tidy/sources.ts';
import { Project } from './project.ts';

const rows = Number(process.env['TENANT_ROWS'] ?? 20_000);
const nodes = Number(process.env['TENANT_NODES'] ?? 3);

const definitions = (fields, options) => `
  import { tenant } from 'dtp-cluster';
  import { z } from 'zod';
  export const org = tenant('org');
  export const user = org.space('user', z.object({ mail: z.string() }), {
    by: { mail: (u) => u.mail }, unique: ['mail'], global: ['mail'],
  });
  export const ticket = org.space('ticket', z.object({ status: z.string(), ${fields} }), { ${options} });`;
const status = 'status: (t) => t.status';
const prelude = (version) => `
  import assert from 'node:assert/strict';
  import { connect } from 'dtp-cluster';
  import { org, ticket, user } from './v${version}.mjs';
  const db = await connect();`;

/** Tenant t0 is the large one, t1 is restored from the history, and t2 is erased. */
const service = `${prelude(2)}
  const report = { calls: 0, failures: [], slowestMs: 0 };
  const added = Array(100).fill(0);
  let isOver = false;
  process.once('message', () => (isOver = true));
  async function call(work) {
    const startMs = performance.now();
    await work().catch((error) => report.failures.push(error.message));
    report.calls++;
    report.slowestMs = Math.max(report.slowestMs, Math.round(performance.now() - startMs));
  }
  async function serve(first) {
    for (let n = first; !isOver; n = n + 4 < 100 ? n + 4 : first) {
      const [id, number] = ['t' + n, 100 + added[n]++];
      const [tickets, mail] = [ticket.in(id), number + '@' + id];
      await call(() => db.transaction(async (tx) => {
        const old = await tx.first(tickets.by.status.equals('open'));
        tx.set(old.key, { ...old.value, status: 'closed' });
        tx.set(tickets(number), { status: 'open', cents: 100 });
        tx.set(user.in(id)(0), { mail });
      }));
      await call(async () => assert.deepEqual((await db.first(user.by.mail.equals(mail))).key[0], ['org', id]));
      await call(async () => assert.equal(await db.count(tickets.by.status.equals('open')), 10));
      await new Promise((resume) => setTimeout(resume, 100));
    }
  }
  process.send('serving');
  await Promise.all([3, 4, 5, 6].map(serve));
  for (let n = 3; n < 100; n++) await call(async () => assert.equal(await db.count(ticket.in('t' + n)), 100 + added[n]));
  await db.close();
  process.send(report);`;

it(`migrates, restores and erases among 100 tenants, one with ${rows} rows, and no call of the others fails`, async () => {
  const project = new Project();
  onTestFinished(() => project.remove());
  await project.install();
  cpSync(path.join(root, 'node_modules/zod'), path.join(project.directory, 'node_modules/zod'), {
    recursive: true,
    dereference: true,
  });
  await project.up(await freePorts(nodes));
  const timed = async (what, ...args) => {
    const startMs = performance.now();
    const output = await project.run(...args);
    console.log(`${((performance.now() - startMs) / 1_000).toFixed(1)} s: ${what}`);
    return output;
  };
  const dtp = (line) => timed(`dtp ${line}`, 'node_modules/.bin/dtp', ...line.split(' '));
  const run = (what, version, code) =>
    timed(what, '--input-type=module', '-e', `${prelude(version)} ${code}; await db.close();`);
  project.write('v1.mjs', definitions('euros: z.number()', `by: { ${status} }`));
  project.write(
    'v2.mjs',
    definitions(
      'cents: z.number()',
      `version: 2, migrations: { 2: { convert: ({ euros, ...rest }) => ({ ...rest, cents: 100 * euros }), keepsIndexes: ['status'] } },
      by: { ${status}, dear: (t) => (t.cents >= 9900 ? t.cents : undefined) }`,
    ),
  );
  await run(
    'load',
    1,
    `function* all() {
      for (let n = 0; n < 100; n++) {
        for (let i = 0; i < 10; i++) yield [user.in('t' + n)(i), { mail: i + '@t' + n }];
        for (let i = 0; i < (n === 0 ? ${rows} : 100); i++)
          yield [ticket.in('t' + n)(i), { status: i % 10 === 0 ? 'open' : 'closed', euros: i % 100 }];
      }
    }
    await db.setMany(all())`,
  );
  project.write('service.mjs', service);
  const serving = fork('service.mjs', { cwd: project.directory, execArgv: [] });
  onTestFinished(() => void serving.kill());
  await once(serving, 'message');

  await dtp('backup before');
  expect(await dtp('migrate --definitions v2.mjs')).toContain('org/ticket: version 2 is in force');
  const at = await run(
    'mistakes',
    2,
    `await db.deleteAll(ticket.in('t0').by.status.equals('open'));
    await db.set(ticket.in('t0')(1), { status: 'open', cents: 9999 });
    await db.set(user.in('t0')(1), { mail: 'changed' });
    await db.set(user.in('t0')(10), { mail: 'new' });
    console.log(String((await db.set(user.in('t2')(10), { mail: '1@t0' })).version));
    await db.deleteAll(org('t1'))`,
  );
  const exactly = '--overwrite --delete-new --definitions v2.mjs';
  expect(await dtp(`restore-keys --tenant org:t1 --at ${at.trim()} ${exactly}`)).toContain('110 keys put back');
  const restore = `restore-keys before --tenant org:t0 ${exactly}`;
  await expect(dtp(restore)).rejects.toThrow("already has '1@t0'");
  expect(await dtp('erase --tenant org:t2 --yes')).toContain('111 rows deleted');
  expect(await dtp(restore)).toContain(`${rows / 10} keys put back; 2 overwritten; 1 deleted`);
  await run(
    'audit',
    2,
    `for (const [id, count] of [['t0', ${rows}], ['t1', 100]]) {
      let i = 0;
      for await (const { key, value } of db.list(ticket.in(id)))
        assert.deepEqual([key[2], value], [i, { status: i % 10 === 0 ? 'open' : 'closed', cents: 100 * (i++ % 100) }]);
      assert.equal(i, count);
      assert.equal(await db.count(ticket.in(id).by.status.equals('open')), count / 10);
      assert.equal(await db.count(ticket.in(id).by.dear.equals(9900)), count / 100);
      assert.deepEqual((await db.first(user.by.mail.equals('1@' + id))).key[0], ['org', id]);
    }
    await assert.rejects(db.set(user.in('t2')(1), { mail: 'late' }), { code: 'tenant-erased' })`,
  );

  serving.send('stop');
  const [report] = await once(serving, 'message');
  console.log(`${report.calls} calls of other tenants; the slowest took ${report.slowestMs} ms`);
  expect([...new Set(report.failures)]).toEqual([]);
  expect(report.calls).toBeGreaterThan(200);

  const { tenants } = JSON.parse(await dtp('usage --top 200 --json'));
  expect([tenants.length, tenants[0]]).toMatchObject([99, { tenant: ['org', 't0'], keys: 2 * rows + rows / 100 + 20 }]);
  await dtp('erase --tenant org:t0 --yes');
  for (const space of ['org/user', 'org/ticket'])
    expect(await dtp(`reindex ${space} --dry-run --definitions v2.mjs`)).toContain('to add: 0. Entries to remove: 0.');
});
