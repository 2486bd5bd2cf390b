/** What a page, and the bytes of a row, show of other moments and other rows. */
import { expect, it } from 'vitest';
import { queue } from '../../../client/index.ts';
import { simulate } from '../../../node/testing/index.ts';
import { everywhere } from '../client/everywhere.ts';

it('a page reads the present unless it gets a timestamp, also beyond the history window', () =>
  simulate({ nodes: 1, history: { windowMs: 2_000 } }, async ({ db, sleep }) => {
    await db.setMany([1, 2].map((id) => [['post', id], id]));
    const { version } = await db.set(['post', 3], 3);
    const { next: cursor } = await db.page(['post'], { limit: 1 });
    await db.delete(['post', 2]);
    const valueAt = async (at) => (await db.page(['post'], { limit: 1, cursor, at })).rows[0].value;
    expect([await valueAt(undefined), await valueAt('now'), await valueAt(version)]).toEqual([3, 3, 2]);
    await sleep(20_000);
    expect(await valueAt(undefined)).toBe(3);
  }));

it('every byte array of a key, a value or a message has a buffer of its own', () =>
  everywhere({ nodes: 1 }, async ({ db }) => {
    const arrays = [1, 8, 100, 600, 70_000].map((length) => Buffer.alloc(length, length));
    const keys = arrays.map((_, i) => [['file', Buffer.of(1)], Buffer.of(i, i)]);
    const mails = queue('mails');
    await using watch = db.watch(keys[0].slice(0, 1));
    await watch.ready;
    await db.transaction((tx) => keys.forEach((key, i) => tx.set(key, { bytes: arrays[i] })));
    for (const bytes of arrays.slice(0, 3)) await db.enqueue(mails, { bytes });
    const messages = [];
    const worker = db.work(mails, ({ message }) => void messages.push(message));
    await worker.idle();
    await worker.stop();
    const rows = [
      ...(await db.list([]).toArray()),
      ...(await db.transaction((tx) => tx.list([]).toArray())),
      ...(await watch.next()).value.changes,
    ];
    const values = [...rows.map(({ value }) => value), ...(await db.getMany(keys)), await db.get(keys[0]), ...messages];
    const all = [...values.map(({ bytes }) => bytes), ...rows.flatMap(({ key }) => [key[0][1], key[1]])];
    expect(all).toHaveLength(54);
    expect(all.filter((bytes) => bytes.buffer.byteLength !== bytes.length)).toEqual([]);
    expect(new Set(all.map(({ buffer }) => buffer)).size).toBe(all.length);
  }));
