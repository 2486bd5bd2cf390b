/** A cursor shows nothing of a row that `where` has left out. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Router } from '../../../client/connection/routing.ts';
import { open, space, tenant } from '../../../client/index.ts';
import { openBound, sealBound } from '../../../client/ranges/cursor-seal.ts';
import { xxh32 } from '../../../client/wire/placement/xxh32.ts';
import { CursorSecret } from '../../../node/reserved/cursor-secret.ts';
import { simulate } from '../../../node/testing/index.ts';
import { temporaryDirectory } from '../runtime/bench.ts';

const member = space<boolean>('member');
const where = (isPublic) => isPublic;
const shown = (cursor) =>
  cursor
    .split('.')
    .map((part) => Buffer.from(part, 'base64url').toString('latin1'))
    .join();
const idsOf = (rows) => rows.map(({ key }) => key.at(-1));

/** Two public rows, with hidden ones between them. */
const fill = (db, keyOf, hidden = 10_100) =>
  db.setMany(
    ['ann', ...Array.from({ length: hidden }, (_, i) => `hidden-${i}`), 'zoe'].map((id) => [
      keyOf(id),
      id.length === 3,
    ]),
    { timeoutMs: 60_000 },
  );

/** The cursor of a list that fails among hidden rows. */
async function interrupted(db, selector, rows, options = {}) {
  let seen = 0;
  const failing = (isPublic) => {
    if (++seen > rows) throw new Error('interrupted');
    return isPublic;
  };
  const list = db.list(selector, { where: failing, pageSize: 100, ...options });
  await expect(Array.fromAsync(list)).rejects.toThrow('interrupted');
  expect(shown(list.cursor)).not.toContain('hidden');
  return list.cursor;
}

function forged(cursor, change) {
  const fields = cursor.split('.').slice(0, -1);
  const text = fields.with(5, change(Buffer.from(fields[5], 'base64url')).toString('base64url')).join('.');
  return `${text}.${xxh32(text).toString(36)}`;
}

describe('a cursor at a row that where has left out', () => {
  it('is sealed in both directions of a page, and works after a restart', async () => {
    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    const before = await open(directory.path);
    await fill(before, member);
    const first = await before.page(member, { where, limit: 5 });
    const last = await before.page(member, { where, limit: 5, reverse: true });
    await before.close();

    await using db = await open(directory.path);
    const second = await db.page(member, { where, limit: 5, cursor: first.next });
    const back = await db.page(member, { where, limit: 5, cursor: second.previous });
    const reversed = await db.page(member, { where, limit: 5, reverse: true, cursor: last.next });
    expect([first, second, last, reversed].map(({ rows }) => idsOf(rows))).toEqual([
      ['ann'],
      ['zoe'],
      ['zoe'],
      ['ann'],
    ]);
    expect(idsOf((await db.page(member, { where, limit: 5, cursor: back.previous })).rows)).toEqual(['ann']);
    const unread = db.list(member, { cursor: first.next, limit: 0, at: 'now' });
    await unread.toArray();
    for (const cursor of [first.next, second.previous, back.previous, last.next, unread.cursor]) {
      expect(cursor).toMatch(/^[\w.-]+$/);
      expect(shown(cursor)).not.toContain('hidden');
    }
    expect(await db.count([])).toBe(10_102);
  });

  it('works for the role of a tenant, in another client, at level 6', () => {
    const org = tenant('org');
    const people = org.space<boolean>('member');
    const roles = { acme: { read: [org('acme')] } };
    return simulate({ nodes: 3, upgradedFrom: 'sixth', roles, users: { ann: ['acme'] } }, async ({ db, cluster }) => {
      const own = people.in('acme');
      await fill(db, own, 1_300);
      const clients = await Promise.all(cluster.nodes.map((near) => cluster.connect({ user: 'ann', near })));
      const cursors = await Promise.all(clients.map((client) => interrupted(client, own, 1_250)));
      for (const node of cluster.nodes) await cluster.restart(node);
      const other = await cluster.connect({ user: 'ann' });
      for (const cursor of cursors) expect(await other.list(own, { cursor, at: 'now' }).toArray()).toHaveLength(52);
    });
  });

  it('is refused if it is damaged, or is from another database', async () => {
    await using db = await open(':memory:');
    await fill(db, member, 1_300);
    const cursor = await interrupted(db, member, 1_250);
    const changes = [(bytes) => Buffer.from(bytes.with(20, bytes[20] ^ 1)), (bytes) => bytes.subarray(0, 5)];
    for (const damaged of [cursor.slice(1), cursor.replace('.s.', '.'), ...changes.map((each) => forged(cursor, each))])
      await expect(db.page(member, { limit: 1, cursor: damaged })).rejects.toThrow(
        /cursor: the cursor of a list expected/,
      );
    await using other = await open(':memory:');
    await expect(other.page(member, { limit: 1, cursor })).rejects.toMatchObject({ code: 'history-gone' });
  });

  it('is replaced by that of the last match if few rows were left out, or if the nodes have no secret', async () => {
    await using db = await open(':memory:');
    await fill(db, member);
    const keyFor = vi.spyOn(CursorSecret.prototype, 'keyFor');
    const cursor = await interrupted(db, member, 500);
    expect(idsOf(await db.list(member, { cursor, limit: 1 }).toArray())).toEqual(['hidden-0']);
    const older = vi.spyOn(Router.prototype, 'hasMemberBelow').mockImplementation((level) => level > 6);
    onTestFinished(() => [keyFor, older].forEach((spy) => spy.mockRestore()));
    expect(idsOf((await db.page(member, { where, limit: 5 })).rows)).toEqual(['ann', 'zoe']);
    expect(keyFor).not.toHaveBeenCalled();
  });
});

it('a sealed bound hides its length, and opens only with its key and subject', () => {
  const key = Buffer.alloc(32, 1);
  const bounds = ['', '\0', 'a\x01\0\0', '\xff'.repeat(63)];
  const sealed = bounds.map((bound) => sealBound(key, 's', bound));
  expect(sealed.map((each) => openBound(key, 's', each))).toEqual(bounds);
  expect(new Set(sealed.map(({ length }) => length)).size).toBe(1);
  expect([openBound(key, 't', sealed[0]), openBound(Buffer.alloc(32), 's', sealed[0])]).toEqual([undefined, undefined]);
});
