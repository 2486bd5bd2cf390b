/** No write gives a row more entries than fit into a transaction, and a row that has more is not stuck. */
import { expect, it } from 'vitest';
import { underClaim } from '../../../client/data/spaces/claims.ts';
import { featureFamily } from '../../../client/keys/feature-keys.ts';
import { space } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { spaceOf } from '../../../client/keys/space.ts';
import { inSlices } from '../../../client/ranges/steps.ts';
import { run } from './programs.ts';

const numbers = (length, from = 0) => Array.from({ length }, (_, i) => from + i);
const define = (more = {}) => space('list', { by: { member: { each: 'members' } }, ...more });
const entriesIn = (db) => db.count({ startsWith: [featureFamily('index', 'list', 'member')] });

/** As 0.7.0 leaves a row that has grown in steps. */
async function storeWide(db, list, members) {
  const row = encodeKey(list('news'));
  const entries = spaceOf(list('news')).indexes[0].entriesOf(row, { members });
  const writes = [
    [['list', 'news'], { members }],
    ...entries.values().map(({ key }) => [key, Buffer.from(row, 'latin1')]),
  ];
  for (const some of inSlices(writes, 1_000))
    await underClaim(db, { name: 'list', claim: 1 }, (tx) => some.forEach(([key, value]) => tx.set(key, value)));
}

it('refuses the write that passes the limit, and replaces the widest row', () =>
  run(async ({ db }) => {
    const list = define();
    await db.set(list('news'), { members: numbers(999) });
    await expect(db.update(list('news'), { members: numbers(1_000) })).rejects.toMatchObject({
      code: 'transaction-too-large',
      details: { key: ['list', 'news'], index: 'member', actual: 1_000, allowed: 999 },
    });
    await db.set(list('news'), { members: numbers(10, -10) });
    expect(await entriesIn(db)).toBe(10);
  }));

it.each([
  ['deletes', {}, (db, list) => db.delete(list('news')), 0],
  ['replaces', { unique: ['member'] }, (db, list) => db.set(list('news'), { members: [5, 2_000] }), 1],
  ['deletes by a lookup', {}, (db, list) => db.deleteAll(list.by.member.equals(7)), 0],
  [
    'deletes with its space',
    {},
    (db, list) => db.deleteAll(list.all).then(() => db.set(list(1), { members: [-1] })),
    0,
  ],
])('%s a row that is too wide, and no count includes it meanwhile', (_, options, change, withFive) =>
  run(async ({ db, cluster, sleep }) => {
    const list = define(options);
    const next = define({ ...options, version: 2 });
    await db.set(list(1), { members: [-1] });
    await storeWide(db, list, numbers(1_200));
    await db.update(list('news'), { title: 'It can change without growing.' });
    await expect(db.migrate(next)).rejects.toThrow("1200 of them in the index 'member'");

    const reader = await cluster.connect();
    let isDone = false;
    const changing = change(db, next).finally(() => (isDone = true));
    for (; !isDone; await sleep(5)) {
      const hasRow = (await reader.get(list('news')))?.members.includes(1_199) === true;
      expect(await reader.count(list.by.member.equals(1_199))).toBeLessThanOrEqual(Number(hasRow));
    }
    await changing;
    expect(await db.count(list.by.member.equals(5))).toBe(withFive);
    expect(await entriesIn(db)).toBe(1 + 2 * withFive);
    expect(await db.migrate(next)).toMatchObject({ built: [] });
  }),
);
