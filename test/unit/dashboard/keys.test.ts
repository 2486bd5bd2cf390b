/** The key browser, and what it does with users' text. */
import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { readKey } from '../../../client/dashboard/keys.ts';
import { listRows } from '../../../client/dashboard/rows.ts';
import { encodedKeyText } from '../../../client/dashboard/text.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { QueueKeys } from '../../../client/jobs/queue/rows/rows.ts';
import { commandWith } from '../../../client/diagnosis/problem.ts';
import { open, type Database } from '../../../client/index.ts';

let db: Database;
beforeAll(async () => void (db = await open(':memory:')));
afterAll(() => db.close());

const keysOf = async (text: string) => (await listRows(db, { key: text })).rows.map(({ key }) => key);
const valuesOf = async (text: string) => (await readKey(db, text)).versions.map(({ value }) => value);

it('finds strings, tuples and families by their beginning', async () => {
  for (const key of ['user:1', ['invoice', 7], ['invoice', 7, 'line'], ['invoice', 70], [['order', 'bob'], 1]])
    await db.set(key, 1);
  expect(await keysOf('use')).toEqual(['user:1']);
  expect(await keysOf('["invoice",7]')).toEqual(['["invoice",7]', '["invoice",7,"line"]']);
  expect(await keysOf('order')).toEqual(['[["order","bob"],1]']);
  expect(await keysOf('nothing')).toEqual([]);
});

it('pages through a family', async () => {
  await db.transaction((tx) => Array.from({ length: 30 }, (_, id) => tx.set([['cart', 'bob'], id], id)));
  const first = await listRows(db, { key: 'cart' });
  const second = await listRows(db, { key: 'cart', cursor: first.next });
  expect([...first.rows, ...second.rows].map(({ key }) => JSON.parse(key)[1])).toEqual([...Array(30).keys()]);
  expect(second.next).toBeNull();
});

it('opens every key by the text that it lists, and escapes control characters', async () => {
  const keys = [['odd', 2n ** 70n], ['odd', new Uint8Array([0, 255])], ['odd', 'a\u202eb\n'], 'odd\u0007'];
  for (const key of keys) await db.set(key, '\u202e');
  const listed = await keysOf('odd');
  expect(listed).toHaveLength(keys.length);
  for (const key of listed)
    expect([key, (await readKey(db, key)).value]).toEqual([expect.stringMatching(/^[ -~]+$/), "'\\u202e'"]);
});

it('shortens large values', async () => {
  await db.set('large', Array(100).fill('x'.repeat(4_000)));
  expect((await readKey(db, 'large')).value).toHaveLength(20_001);
});

it('has the history of a deleted key, and limits that of a busy one', async () => {
  for (const value of [1, undefined, 2, undefined])
    await (value === undefined ? db.delete('gone') : db.set('gone', value));
  expect(await valuesOf('gone')).toEqual([null, '2', null, '1']);
  expect(await readKey(db, 'never')).toMatchObject({ value: null, versions: [] });
  for (let value = 0; value < 25; value++) await db.set('busy', value);
  expect(await valuesOf('busy')).toEqual(Array.from({ length: 20 }, (_, age) => String(24 - age)));
});

it.each(["it's", '$(echo x) `y`; z', '--all', 'a b'])('keeps %s one argument of a command', (name) => {
  const { stdout } = spawnSync('sh', ['-c', `npx() { printf '%s\\n' "$@"; }; ${commandWith('queue dead', name)}`], {
    encoding: 'utf8',
  });
  expect(stdout.trimEnd().split('\n').slice(3)).toEqual(name.startsWith('-') ? ['--', name] : [name]);
});

it('names internal keys by their meaning', () => {
  const keys = new QueueKeys({ feature: 'queue', name: 'mails' });
  const texts = [keys.chain('bob'), keys.control('usage'), ['cart', 1]].map((key) => encodedKeyText(encodeKey(key)));
  expect(texts).toEqual(['queue mails: ordering key bob', 'queue mails: use of the limit', '["cart",1]']);
});
