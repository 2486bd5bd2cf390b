/** The reads that look for erased fields in a space without a version. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { Peer } from '../../../client/connection/peer.ts';
import { space } from '../../../client/index.ts';
import { featureFamily } from '../../../client/keys/feature-keys.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { present } from '../../../client/ranges/instant.ts';
import { asking, UntracedPage } from '../../../client/ranges/page-call.ts';
import { Pager } from '../../../client/ranges/pages.ts';
import { select } from '../../../client/ranges/selector.ts';
import { routerOf } from '../../../client/router-of.ts';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { unpackRows } from '../../../client/wire/messages/packed-rows.ts';
import type { Watch } from '../../../client/wire/messages/range-messages.ts';
import { run, warningsOf } from './programs.ts';

const tickets = () => space('ticket', z.object({ a: z.string().optional() }));
const fill = (db, keyOf, value = {}) => db.setMany(Array.from({ length: 300 }, (_, i) => [keyOf(i), value]));

it('close ends the calls of the program at once, and every close waits for the check', () =>
  run(async ({ db: other, cluster }) => {
    const db = await cluster.connect();
    const warnings = warningsOf(db);
    await db.set(['ticket', 299], { rare: 1 });
    await fill(db, tickets());
    const earlier = db.transaction(async (tx) => tx.set('earlier', await Promise.resolve(1)));
    void db.close();
    const codes = [earlier, db.set('later', 1), db.get('later')].map((call) => call.catch(({ code }) => code));
    await db.close();
    expect(warnings).toEqual([expect.stringContaining('rare')]);
    expect(await Promise.all(codes)).toEqual(['closed', 'closed', 'closed']);
    expect([await other.has('earlier'), await other.has('later')]).toEqual([false, false]);
  }));

it('the reads are not traced', () =>
  run(async ({ db, sleep }) => {
    const operations = [];
    const note = ({ operation }) => operations.push(operation);
    await fill(db, (i) => ['ticket', i]);
    subscribe('tracing:dtp-cluster:call:start', note);
    onTestFinished(() => void unsubscribe('tracing:dtp-cluster:call:start', note));
    await fill(db, tickets());
    await sleep(500);
    expect(operations).toEqual(['transaction']);
  }));

it.each([0, 250])('says once that writes are unchecked if the user may read only %i rows', (readable) =>
  run(
    async ({ cluster, sleep }) => {
      const db = await cluster.connect({ user: 'ann' });
      const [warnings, ticket] = [warningsOf(db), tickets()];
      await fill(db, (i) => ticket(i < readable ? 'own' : 'other', i));
      await sleep(500);
      expect(warnings).toEqual([expect.stringMatching(/not checked .* not-allowed/)]);
    },
    { roles: { clerk: { read: [['ticket', 'own']], write: [['ticket']] } }, users: { ann: ['clerk'] } },
  ),
);

it('fast writes of values without fields cause no reads', () =>
  run(async ({ db, sleep }) => {
    const page = space('page', z.string());
    await fill(db, page, 'a');
    await sleep(500);
    const ask = vi.spyOn(Peer.prototype, 'ask');
    onTestFinished(() => ask.mockRestore());
    await fill(db, page, 'b');
    await sleep(500);
    const questions = ask.mock.calls.flatMap(([, { kind, compose }]) =>
      kind === 'question' ? [compose(1, 1, 1)] : [],
    );
    // The periodic look for built indexes reads no rows of the space, and can fall into this time.
    expect(questions.filter((question) => question.at(-1)?.indexCheck !== true)).toEqual([]);
  }));

describe.each([
  ['the space', [['ticket']]],
  ['two parts', ['a', 'z'].map((part) => ['ticket', part])],
])('for a user who may read %s', (_, read) => {
  it.each([1, 2])('names a field that was added just before write %i of a key in a batch', (nth) =>
    run(
      async ({ cluster, sleep }) => {
        const db = await cluster.connect({ user: 'ann' });
        const [warnings, ticket] = [warningsOf(db), tickets()];
        await db.set(['ticket', 'z', 2], { deleted: 1 });
        await fill(db, (i) => ticket('a', i));
        await db.set(ticket('a', 0), {});
        await Promise.all(Array.from({ length: 40 }, (_, i) => db.set(ticket('a', i), {})));
        if (nth === 2) await db.set(ticket('z', 1), {});
        await Promise.all([db.set(['ticket', 'z', 1], { rare: 1 }), db.delete(['ticket', 'z', 2])]);
        await Promise.all([1, 2].map((id) => db.set(ticket('z', id), {})));
        await sleep(500);
        expect(warnings).toEqual([expect.stringContaining('declare: rare.')]);
      },
      { roles: { clerk: { read, write: [['ticket']] } }, users: { ann: ['clerk'] } },
    ),
  );
});

it('names a field that was added between the start of a transaction and its commit', () =>
  run(async ({ db, sleep }) => {
    const warnings = warningsOf(db);
    await db.transaction(async (tx) => {
      tx.set(tickets()(1), {});
      await sleep(100);
      await db.set(['ticket', 1], { rare: 1 });
    });
    await sleep(500);
    expect(warnings).toEqual([expect.stringContaining('declare: rare.')]);
  }));

it.each([
  ['set', (db, key) => db.set(key, {})],
  ['transaction', (db, key) => db.transaction((tx) => tx.set(key, {}))],
])('says that a %s with an unknown outcome is unchecked', (_, write) =>
  run(async ({ db, cluster, sleep }) => {
    const warnings = warningsOf(db);
    const failure = write(db, tickets()(1)).catch(({ code }) => code);
    await sleep(0);
    for (const node of cluster.nodes) cluster.crash(node);
    expect([await failure, warnings]).toEqual(['outcome-unknown', [expect.stringContaining('not checked')]]);
  }),
);

it('many single writes share their reads, also of one key', () =>
  run(async ({ db, sleep }) => {
    const ticket = tickets();
    await fill(db, ticket);
    await sleep(500);
    const begin = vi.spyOn(UntracedPage.prototype, 'begin');
    onTestFinished(() => begin.mockRestore());
    await Promise.all(Array.from({ length: 200 }, (_, i) => db.set(ticket(i % 50), {})));
    await sleep(500);
    expect(begin.mock.calls.length).toBeLessThan(15);
  }));

it('a watch of some keys reports only those within its range', () =>
  run(async ({ db }) => {
    const [router, versions] = [routerOf(db), []];
    for (const name of 'abc') versions.push((await db.set([name], 1)).version);
    const [a, c] = [encodeKey(['a']), encodeKey(['c'])];
    const rest = [a, c, 0, router.view.partitions, versions[0] - 1, null, 0, null];
    const compose = (...head) => addNames([Tag.watch, ...head, ...rest] as Watch, { upTo: versions[2], keys: [a, c] });
    const { rows } = await asking(router, {})({ route: { partition: 0, detour: null }, isWatch: true, compose });
    expect(unpackRows(rows)).toEqual([a, versions[0], expect.anything()]);
  }));

it('names a field that migrate passes on and the schema strips', () =>
  run(async ({ db, sleep }) => {
    const migrate = ({ title, ...rest }) => ({ ...rest, subject: title });
    const [warnings, ticket] = [warningsOf(db), space('ticket', z.object({ subject: z.string() }), { migrate })];
    await db.set(['ticket', 1], { title: 'a', rare: 1 });
    await db.set(ticket(1), await db.get(ticket(1)));
    await sleep(500);
    expect(warnings).toEqual([expect.stringContaining('declare: rare.')]);
  }));

it('a writer without rights on indexes learns of those of its space, and of nothing else', () =>
  run(
    async ({ db: admin, cluster, sleep }) => {
      const db = await cluster.connect({ user: 'ann' });
      const [warnings, router] = [warningsOf(db), routerOf(db)];
      await db.set(tickets()('own', 1), { a: 'a' });
      await sleep(500);
      expect(warnings).toEqual([]);
      await admin.reindex(space('ticket', z.object({ a: z.string() }), { by: { a: ({ a }) => a } }));
      await db.set(tickets()('own', 2), { a: 'b' });
      await sleep(500);
      expect(warnings).toEqual([expect.stringContaining('is written without the')]);

      const ask = (question) =>
        asking(
          router,
          {},
        )({ ...question, compose: (...all) => addNames(question.compose(...all), { indexCheck: true }) });
      const entries = [['ticket'], ['ticket', 'a']].map((parts) => ({
        startsWith: [featureFamily('index', ...parts)],
      }));
      for (const selector of [...entries, [featureFamily('index', 'tick')], ['ticket']]) {
        const { range } = select(selector, router.view.partitions);
        const pager = new Pager(router, ask, { range, moment: present, flags: 0, isUrgent: true });
        await expect(pager.next(10)).rejects.toMatchObject({ code: 'not-allowed' });
      }
    },
    { roles: { clerk: { read: [['ticket', 'own']], write: [['ticket', 'own']] } }, users: { ann: ['clerk'] } },
  ));

it('with an older node, such a writer says once that it cannot check for indexes', () =>
  run(
    async ({ cluster, sleep }) => {
      const db = await cluster.connect({ user: 'ann' });
      const warnings = warningsOf(db);
      vi.spyOn(routerOf(db), 'hasMemberBelow').mockReturnValue(true);
      for (const id of [1, 2, 3]) await db.set(tickets()(id), {});
      await sleep(500);
      expect(warnings).toEqual([expect.stringContaining('not checked for built indexes')]);
    },
    { roles: { clerk: { read: [['ticket']], write: [['ticket']] } }, users: { ann: ['clerk'] } },
  ));

it('the keys of a watch never widen what its user may read, even if they are malformed', () =>
  run(
    async ({ db, cluster }) => {
      const [router, versions] = [routerOf(await cluster.connect({ user: 'ann' })), []];
      for (const name of 'ab') versions.push((await db.set([name], 1)).version);
      const [a, b] = [encodeKey(['a']), encodeKey(['b'])];
      const watch = (to, keys) => {
        const rest = [a, to, 0, router.view.partitions, versions[0] - 1, null, 0, null];
        const compose = (...head) => addNames([Tag.watch, ...head, ...rest] as Watch, { upTo: versions[1], keys });
        return asking(router, {})({ route: { partition: 0, detour: null }, isWatch: true, compose });
      };
      for (const keys of [[b], [a, a, b], [], b, null, [1, null, [b], '', '\xff', a], Array(1_001).fill(b)])
        expect(unpackRows((await watch(`${a}\xff`, keys)).rows)).toEqual([a, versions[0], expect.anything()]);
      await expect(watch(`${b}\xff`, [a])).rejects.toMatchObject({ code: 'not-allowed' });
    },
    { roles: { clerk: { read: [['a']] } }, users: { ann: ['clerk'] } },
  ));

it('replacing a row for which migrate throws is done, and warns', () =>
  run(async ({ db: other, cluster }) => {
    const db = await cluster.connect();
    const warnings = warningsOf(db);
    const ticket = space('ticket', z.object({ a: z.string() }), { migrate: (old) => ({ a: old.b.trim() }) });
    await db.set(['ticket', 1], { rare: 1 });
    await db.set(ticket(1), { a: 'new' });
    await db.close();
    expect(await other.get(ticket(1))).toEqual({ a: 'new' });
    expect(warnings).toEqual([expect.stringContaining('a replaced row could not be read')]);
  }));
