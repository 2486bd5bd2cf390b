/** `db.usage` against sums that are computed from the rows. */
import { expect, it } from 'vitest';
import { featurePrefix, queue, space } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';

const ticket = space('ticket', { by: { title: (row) => row.title } });
const sizeOf = (rows) => ({
  keys: rows.length,
  bytes: rows.reduce((sum, [key, value]) => sum + encodeKey(key).length + encodeValue(value).length, 0),
});
const tickets = (key, count) => Array.from({ length: count }, (_, id) => [key(id), { title: `t${id}` }]);
const plain = tickets(ticket, 3);
const acme = tickets(ticket.family('acme'), 5);
const bolt = tickets(ticket.family('bolt'), 2);
const notes = [[['ticket\0', 1], 'x'.repeat(900)]];
const loose = [
  ['ticket', 1],
  ['ticket:1', 2],
  [[7, 7], 3],
];

it('counts by space, index, feature and family, within the rights of the user', async () => {
  const roles = { tenant: { read: [[['ticket', 'acme']], [['ticket', 'acme'], 1], ['ticket', 0]] }, none: {} };
  await simulate({ nodes: apiNodes, roles, users: { ann: ['tenant'], bob: ['none'] } }, async ({ db, cluster }) => {
    await db.setMany([...notes, ...loose]);
    await db.setMany([...plain, ...acme, ...bolt]);
    await db.enqueue(queue('mails'), 'hello');
    const usage = await db.usage({ families: 1 });
    expect(usage).toMatchObject({
      spaces: [
        { space: 'ticket\0', families: 0, ...sizeOf(notes) },
        { space: 'ticket', families: 2, ...sizeOf([...plain, ...acme, ...bolt]) },
      ],
      indexes: [{ space: 'ticket', index: 'title', keys: 10 }],
      families: [{ family: ['ticket', 'acme'], ...sizeOf(acme) }],
      other: sizeOf(loose),
      isComplete: true,
    });
    const keys = await db.count({ startsWith: featurePrefix('queue', 'mails') });
    expect(usage.features).toContainEqual({ feature: 'queue', name: 'mails', keys, bytes: expect.any(Number) });
    expect(await db.usage({ space: 'ticket' })).toMatchObject({ spaces: [usage.spaces[1]], indexes: usage.indexes });

    const ann = await cluster.connect({ user: 'ann' });
    expect(await ann.usage()).toMatchObject({ ...sizeOf([plain[0], ...acme]), indexes: [], isComplete: false });
    await expect(ann.usage({ space: 'note' })).rejects.toMatchObject({ code: 'not-allowed' });
    await expect((await cluster.connect({ user: 'bob' })).usage()).rejects.toMatchObject({ code: 'not-allowed' });
  });
});

it('lists the largest of any number of spaces with their exact sizes', async () => {
  await simulate({ nodes: 1 }, async ({ db }) => {
    const small = Array.from({ length: 2_100 }, (_, i) => [[`space-${i}`, 1], 'small']);
    const large = [
      [['a', 1], 0],
      [[['a', 'b'], 1], 'x'.repeat(5_000)],
    ];
    await db.setMany([...small, ...large]);
    const { spaces, other, keys } = await db.usage();
    expect([spaces.length, spaces[0]]).toEqual([1_000, { space: 'a', families: 1, ...sizeOf(large) }]);
    expect([keys, other.keys]).toEqual([2_102, 2_102 - 1_001]);
  });
});
