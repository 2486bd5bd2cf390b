/** The diagnostics channel and the spans of calls, in simulated clusters that require logins. */
import { tracingChannel } from 'node:diagnostics_channel';
import { SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { expect, it, onTestFinished } from 'vitest';
import { instrument } from '../../../client/adapters/opentelemetry.ts';
import { EventKind } from '../../../client/wire/messages/events.ts';
import { CommitWaits } from '../../../node/metrics/commit-waits.ts';
import { Stage } from '../../sim/access/stage.ts';
import { inSpan, msOf, record } from './spans.ts';

/** The user may use the keys under `shop`, and may not read traces. */
async function open() {
  const stage = await Stage.open();
  await stage.settle(stage.db.access.setRole('shop', { read: [['shop']], write: [['shop']] }));
  const { token } = await stage.settle(stage.db.access.addUser('ann', { roles: ['shop'] }));
  const db = await stage.connect({ token });
  const { transaction } = await stage.settle(db.set(['shop', 'alice'], 1));
  const coordinator = transaction.split(':')[0];
  const others = stage.cluster.ids.filter((id) => id !== coordinator);
  const slowDisk = (id: string, delayMs: number) => (stage.world.host(id).disk.faults.delayMs = delayMs);
  return { stage, settle: stage.settle, db, coordinator, others, slowDisk };
}

it('the channel publishes each data call once, and nothing else', async () => {
  const { stage, settle, db } = await open();
  const seen: string[] = [];
  const subscribers = Object.fromEntries(
    ['start', 'asyncEnd', 'error'].map((name) => [name, ({ operation }) => seen.push(`${name} ${operation}`)]),
  );
  const channel = tracingChannel('dtp-cluster:call');
  channel.subscribe(subscribers);
  onTestFinished(() => void channel.unsubscribe(subscribers));
  await settle(db.delete(['shop', 'bob']));
  await expect(settle(db.get('foreign'))).rejects.toMatchObject({ code: 'not-allowed' });
  await settle(stage.db.status());
  expect(await settle(db.list(['shop']).toArray())).toHaveLength(1);
  expect(seen.join(', ')).toBe(
    'start delete, asyncEnd delete, start get, error get, asyncEnd get, start list, asyncEnd list',
  );
});

it('spans follow the database conventions, nest across retries, and show keys only on request', async () => {
  const { stage, settle, db, coordinator } = await open();
  const { all, named, childrenOf, stop } = record({ slowMs: 10_000 });
  const other = stage.db.transaction((tx) => tx.set(['shop', 'alice'], 2));
  await settle(other);
  await settle(
    inSpan('request', () =>
      db.transaction(async (tx) => {
        tx.set(['shop', 'bob'], await tx.get(['shop', 'alice']));
        await inSpan('work', async () => {});
      }),
    ),
  );
  const [transaction, ...rest] = childrenOf(named('request')[0]);
  expect(rest).toEqual([]);
  expect(transaction).toMatchObject({ name: 'transaction simulated', kind: SpanKind.CLIENT });
  expect(transaction.attributes).toEqual({
    'db.system.name': 'dtp-cluster',
    'db.namespace': 'simulated',
    'db.operation.name': 'transaction',
    'server.address': coordinator,
    'server.port': expect.any(Number),
    'dtp.node': coordinator,
    'dtp.attempts': 2,
    'dtp.transaction': expect.stringMatching(/^n\d:\d+:\d+$/),
  });
  expect(childrenOf(transaction).map(({ name }) => name)).toEqual(['work', 'work']);

  await expect(settle(db.get('secret'))).rejects.toThrow('secret');
  await expect(db.get('secret', { signal: AbortSignal.abort() })).rejects.toThrow('secret');
  expect(named('get').map(({ status, attributes }) => [status, attributes['error.type']])).toEqual([
    [{ code: SpanStatusCode.ERROR }, 'not-allowed'],
    [{ code: SpanStatusCode.ERROR }, 'cancelled'],
  ]);
  expect(JSON.stringify(all().map(({ attributes, events }) => [attributes, events]))).not.toMatch(/secret|alice/);

  stop();
  const withKeys = record({ keys: true, requireParentSpan: true });
  await settle(db.get(['shop', 'bob']));
  await settle(inSpan('request', () => db.get(['shop', 'alice'])));
  expect(withKeys.named('get').map(({ attributes }) => attributes['dtp.key'])).toEqual(["[ 'shop', 'alice' ]"]);
  expect(() => instrument({ slow: 5 })).toThrow('invalid option slow');
});

it('a slow commit shows which replicas it waited for, also as a member of a batch or behind another', async () => {
  const { settle, db, coordinator, others, slowDisk } = await open();
  const { named, childrenOf } = record();
  await settle(db.set(['shop', 'quick'], 1));
  expect(childrenOf(named('set')[0])).toEqual([]);

  // A wait of under 0.1 ms is not reported.
  slowDisk(coordinator, 5);
  slowDisk(others[0], 100);
  slowDisk(others[1], 700);
  await settle(Promise.all(['a', 'b', 'c'].map((name) => db.set(['shop', name], 1))));
  const commits = named('set').slice(1).flatMap(childrenOf);
  expect(commits.map(({ name }) => name)).toEqual(Array(3).fill(`commit ${coordinator}`));
  for (const commit of commits) {
    const waits = childrenOf(commit);
    const vote = (id: string) => waits.find(({ name }) => name === `vote ${id}`);
    expect(msOf(vote(coordinator).duration)).toBeLessThan(50);
    expect(msOf(vote(others[0]).duration)).toBeGreaterThan(100);
    expect(others.map((id) => vote(id).attributes['dtp.outcome'])).toEqual(['ok', 'unanswered']);
    expect(waits.map(({ name }) => name)).toContain(`accept ${others[0]}`);
    for (const { startTime, endTime } of waits) {
      expect(msOf(startTime)).toBeGreaterThanOrEqual(msOf(commit.startTime) - 0.01);
      expect(msOf(endTime)).toBeLessThanOrEqual(msOf(commit.endTime) + 0.01);
    }
  }

  const increment = () => db.transaction(async (tx) => tx.set(['shop', 'a'], (await tx.get(['shop', 'a'])) + 1));
  await settle(Promise.all([increment(), increment()]));
  const attempts = childrenOf(named('transaction')[1]).filter(({ name }) => name.startsWith('commit'));
  expect(attempts.map(({ attributes }) => attributes['dtp.outcome'])).toEqual(['aborted', 'ok']);
  const [longest] = childrenOf(attempts[0]).sort((a, b) => msOf(b.duration) - msOf(a.duration));
  expect(longest.name).toMatch(/^(queue|lock) /);
  expect(msOf(longest.duration)).toBeGreaterThan(100);
});

it('a commit whose coordinator is lost shows that, and where its outcome was learned', async () => {
  const { stage, settle, db, coordinator, others, slowDisk } = await open();
  const { named, childrenOf } = record();
  for (const id of others) slowDisk(id, 100);
  const write = db.set(['shop', 'a'], 1);
  await stage.world.runFor(30);
  stage.cluster.crash(coordinator, 60_000);
  await settle(write);
  const steps = childrenOf(named('set')[0]).map(
    ({ attributes }) => `${attributes['dtp.wait']} ${attributes['dtp.outcome']}`,
  );
  expect(steps.slice(0, 2)).toEqual(['commit lost', expect.stringMatching(/^resolve (ok|aborted)$/)]);
});

it('an overloaded coordinator limits the work that it spends on reports', () => {
  let nowMs = 10_000;
  const rows = [['n1', 1, 7, EventKind.queued, 0, 9_000, null, 0, 0, 'key', 'n2:1:5']];
  const trace = { since: () => ({ rows, scanned: 100_000 }) };
  const waits = new CommitWaits({ trace, topology: { self: 'n1' }, incarnation: 1, nowMs: () => nowMs });
  expect(waits.reportOf(7, 9_000, 25)).toEqual({ tookMs: 1_000, waits: [['lock', 'n1', 0, 1_000, 'n2:1:5']] });
  let reports = 0;
  for (; nowMs < 20_000; nowMs++) if (waits.reportOf(7, 9_000, 25) !== null) reports++;
  expect(reports).toBe(21);
});

it('every call has one complete span while a node leaves', async () => {
  const { stage, settle, db, coordinator } = await open();
  const { named, childrenOf } = record({ slowMs: 0 });
  await settle(stage.db.changeMembers({ drain: [coordinator], replicas: 2 }));
  let calls = 0;
  const hasMoved = (): boolean => (named('set').at(-1)?.attributes['dtp.node'] ?? coordinator) !== coordinator;
  while (!hasMoved() && calls < 200) {
    await settle(db.set(['shop', 'alice'], calls++));
    await stage.world.runFor(100);
  }
  const spans = named('set');
  expect([hasMoved(), spans.length]).toEqual([true, calls]);
  expect(spans.filter(({ status }) => status.code === SpanStatusCode.ERROR)).toEqual([]);
  const lastAttempts = spans.map((span) => childrenOf(span).findLast(({ name }) => name.startsWith('commit')));
  expect(lastAttempts.map((attempt) => attempt?.attributes['dtp.outcome'])).toEqual(Array(calls).fill('ok'));
});
