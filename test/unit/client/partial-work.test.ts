import { expect, it } from 'vitest';
import { retryRequest } from '../../../client/connection/retry-request.ts';
import { DtpError, queue, space } from '../../../client/index.ts';
import { withProgress } from '../../../client/partial-work.ts';
import { routerOf } from '../../../client/router-of.ts';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { simulate } from '../../../node/testing/index.ts';
import { FakeCluster, scriptAll } from './fake-cluster.ts';

const row = space<{ n: unknown }>('row', { by: { n: ({ n }) => n } });
const rows = (count) => Array.from({ length: count }, (_, n) => [row(n), { n }]);

it.each([
  ['deleteAll of a range', (db, options) => db.deleteAll(row, options)],
  ['deleteAll of a lookup', (db, options) => db.deleteAll(row.by.n.range({ start: 0 }), options)],
])('an interrupted %s reports what it has deleted', (_name, call) =>
  simulate({ nodes: 1 }, async ({ db }) => {
    await db.setMany(rows(700));
    const stop = new AbortController();
    const error = await call(db, { signal: stop.signal, onProgress: () => stop.abort() }).catch((cause) => cause);
    const deleted = 700 - (await db.count(['row']));
    expect(error).toMatchObject({ code: 'cancelled', definite: false, details: { partial: true, deleted } });
    expect(error.message).toBe(
      `deleteAll deleted ${deleted} of the keys; repeat the call to resume. Cause: the AbortSignal fired.`,
    );
    await expect(call(db, { signal: stop.signal })).rejects.toMatchObject({ code: 'cancelled', definite: true });
  }),
);

it('an interrupted purge reports what it has cancelled', () =>
  simulate({ nodes: 1 }, async ({ db, sleep }) => {
    const mails = queue('mails');
    for (let n = 0; n < 40; n++) await db.enqueue(mails, n, { priority: n % 5, orderBy: String(n % 10) });
    const stop = new AbortController();
    const purging = db.queues.purge(mails, { signal: stop.signal }).catch((cause) => cause);
    while ((await db.queues.status(mails)).depth > 35) await sleep(1);
    stop.abort();
    const error = await purging;
    expect(error).toMatchObject({ definite: false, details: { partial: true } });
    expect(error.message).toMatch(/^The purge of mails cancelled \d+ jobs; /);
  }));

it('a step that times out under overload does not say that the whole call wrote nothing', async () => {
  const cluster = new FakeCluster();
  const db = await cluster.connect();
  scriptAll(cluster, ([tag, request], session) => {
    if (tag !== Tag.commit) return false;
    session.send(addNames([Tag.failed, request, 'deadline-exceeded', 'the node is busy'], { overloaded: true }));
    return true;
  });
  const queued = await cluster.world.settle(db.set('k', 1, { timeoutMs: 200 }).catch((cause) => cause));
  expect(queued.details.overloaded).toBe(true);
  const { message } = withProgress(queued, { hasChanged: true, summary: '5 keys were written', counts: {} });
  expect(queued.message).toContain('Nothing was written');
  expect(message).not.toContain('Nothing was written');
});

it('setMany is definite only if that call wrote nothing', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    const given = [...rows(2), ['bad', Symbol()]];
    await expect(db.setMany(given)).rejects.toMatchObject({ definite: false, details: { written: 2 } });
    await expect(db.setMany(given, { skip: 2 })).rejects.toMatchObject({ definite: true, details: { written: 2 } });
  }));

it.each([
  { failures: ['outcome-unknown', 'unreachable', 'not-allowed'], reported: 'outcome-unknown' },
  { failures: ['outcome-unknown', 'cancelled'], reported: 'outcome-unknown' },
  { failures: ['unreachable', 'cancelled'], reported: 'cancelled' },
  { failures: ['unavailable', 'deadline-exceeded'], reported: 'unavailable' },
])('a request that fails with $failures reports $reported', ({ failures: codes, reported }) =>
  simulate({ nodes: 1 }, async ({ db }) => {
    const request = ({ failures }) => Promise.reject(new DtpError(codes[failures] ?? codes.at(-1), 'failed'));
    await expect(retryRequest(routerOf(db), { timeoutMs: 500 }, request)).rejects.toMatchObject({ code: reported });
  }),
);

it.each([
  { bounds: {}, left: [] },
  { bounds: { end: undefined }, left: [] },
  { bounds: { start: undefined, end: 5 }, left: ['a', 'c', 1n, 9, true] },
])('with everything, deleteAll takes the lookup $bounds', ({ bounds, left }) =>
  simulate({ nodes: 1 }, async ({ db }) => {
    await db.setMany(['a', 'c', 1n, 1, 9, true].map((n, i) => [row(i), { n }]));
    const count = await db.deleteAll(row.by.n.range(bounds), { everything: true, dryRun: true });
    expect(await db.deleteAll(row.by.n.range(bounds), { everything: true })).toBe(count);
    expect((await db.list(row).toArray()).map(({ value }) => value.n)).toEqual(left);
  }),
);
