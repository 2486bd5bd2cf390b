/** A replica's digests do not show that a key has left its place, so every page of a list needs a second replica. */
import { expect, it } from 'vitest';
import { simulate } from '../../../node/testing/index.ts';

const rows = 3_000;
const keyIndexByte = 'k'.charCodeAt(0);

it('a long list has the row whose key is damaged in the key index of one replica', () =>
  simulate({ nodes: 3 }, async ({ db, cluster, sleep }) => {
    await db.setMany(Array.from({ length: rows }, (_, id) => [['acct', id], 1]));
    await db.set(['bank', 1], 1);
    await sleep(15_000);
    const { disk } = cluster.world.host('n1');
    const indexed = [...disk.table.rows.entries()].filter(
      ([, { key }]) => key[0] === keyIndexByte && key.includes('acct'),
    );
    const [position, { key }] = indexed.at(-200);
    disk.flipTableKeyBit(position, key.indexOf('acct'), 4);
    for (let i = 0; i < 6; i++) expect(await db.count(['acct'])).toBe(rows);
  }));
