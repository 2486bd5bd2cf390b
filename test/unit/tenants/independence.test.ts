import { describe, expect, it } from 'vitest';
import { featurePrefix, queue, tenant } from '../../../client/index.ts';
import { run } from '../schemas/programs.ts';
import { found, globalEntries, open, org, tally, Ticket, ticket, upTo, user } from './desk.ts';

async function useTenant(db, id) {
  const tickets = ticket.in(id);
  const mine = [`${id}:1`, `${id}:2`];
  const lookup = tickets.by.status.equals('open');
  await db.set(tickets(1), open);
  await db.transaction(async (tx) => {
    tx.set(tickets((await tx.count(lookup)) + (await tx.next(tally.in(id)('next')))), open);
    tx.add(tally.in(id)('open'), 2);
  });
  expect(await found(db.list(lookup, { pageSize: 1 }))).toEqual(mine);
  expect(await db.transaction((tx) => found(tx.list(lookup)), { snapshot: org(id) })).toEqual(mine);
  const snapshot = await db.snapshot({ tenant: org(id) });
  await db.delete(tickets(1));
  expect(await found(snapshot.list(lookup))).toEqual(mine);
  await expect(snapshot.get(tally.in('other')(1))).rejects.toThrow('limited to the tenant');
  await expect(db.transaction((tx) => tx.count(ticket.all), { snapshot: org(id) })).rejects.toThrow(
    'limited to the tenant',
  );
  await snapshot.close();
  const newer = tenant('org')
    .space('ticket', Ticket, {
      version: 2,
      migrations: { 2: { keepsIndexes: true } },
      by: { status: (t) => [t.status, t.rank] },
    })
    .in(id);
  expect(await db.count(newer.by.status.equals('open'))).toBe(1);
}

describe('a tenant', () => {
  it('serves old and new handles while only two of its replicas are up', () =>
    run(
      async ({ db, cluster, sleep }) => {
        await Promise.all([db.migrate(ticket), db.migrate(tally)]);
        const shared = cluster.replicasOf(featurePrefix('index', 'org/ticket'));
        const id = upTo(100)
          .map(String)
          .find((each) => cluster.replicasOf(org(each)).every((node) => !shared.includes(node))) as string;
        const up = cluster.replicasOf(org(id)).slice(1);
        for (const node of cluster.nodes) if (!up.includes(node)) cluster.crash(node);
        await sleep(3_000);
        await expect(db.snapshot({ timeoutMs: 100 })).rejects.toMatchObject({ retryable: true });
        await useTenant(await cluster.connect(), id);
        await db.deleteAll(org(id));
        await db.delete(tally.in(id)('next'));
        await useTenant(db, id);
        await db.erase(org(id));
      },
      { nodes: 9 },
    ));

  it('needs a role with one prefix, also for a global index', () => {
    const all = [
      ['org'],
      [['org']],
      ...['ticket', 'user', 'tally'].map((name) => featurePrefix('index', `org/${name}`)),
    ];
    const roles = { a: { read: [org('a')], write: [org('a')] }, all: { read: all, write: all } };
    return run(
      async ({ cluster }) => {
        const own = await cluster.connect({ user: 'ann' });
        const service = await cluster.connect({ user: 'service' });
        await expect(own.set(ticket.in('a')(1), open)).rejects.toMatchObject({ code: 'not-allowed' });
        await service.set(user.in('secret')(1), { email: 'x' });
        await expect(own.set(ticket.in('a')(1), open)).rejects.toThrow('no version in force yet');
        await Promise.all([service.migrate(ticket), service.migrate(tally)]);
        await useTenant(own, 'a');
        for (const email of ['y', 'z']) await own.set(user.in('a')(1), { email, city: 'Oslo' });
        const refusal = await own.set(user.in('a')(2), { email: 'x' }).catch((error) => error);
        expect([refusal.code, JSON.stringify([refusal.message, refusal.details]).includes('secret')]).toEqual([
          'unique-violation',
          false,
        ]);
        for (const selector of [user.by.email.equals('x'), user.all, org('secret')])
          await expect(own.first(selector)).rejects.toMatchObject({ code: 'not-allowed' });
        await own.deleteAll(org('a'));
        expect(await globalEntries(service)).toBe(1);
      },
      { roles, users: { ann: ['a'], service: ['all'] } },
    );
  });

  it('can be joined with another database, and complete jobs from its snapshot', () =>
    run(async ({ db, cluster }) => {
      const billing = cluster.database('billing').participant(db, { prepare: false });
      const jobs = queue('jobs');
      const register = (id, email) =>
        db.transaction(async (tx) => {
          await (await tx.join(billing)).add('users', 1);
          tx.set(user.in(id)(await tx.count(user.in(id).by.email.range())), { email });
          tx.enqueue(jobs, id);
        });
      for (const email of ['x', 'y']) await register('a', email);
      await expect(register('b', 'x')).rejects.toMatchObject({ code: 'unique-violation' });
      const worker = db.work(jobs, (job) =>
        job.done(async (tx) => tx.add(tally.in('a')(1), await tx.count(user.in('a'))), { snapshot: org('a') }),
      );
      await worker.idle();
      await worker.stop();
      expect(await db.get(tally.in('a')(1))).toBe(4);
      await db.erase(org('a'));
      await expect(register('a', 'z')).rejects.toMatchObject({ code: 'tenant-erased' });
    }));
});
