/** Indexes under two versions of an application, and index functions that fail. */
import { expect, it, vi } from 'vitest';
import { space } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { scenario, upTo } from '../queues/helpers.ts';
import { atLevel6 } from '../schemas/programs.ts';

const ids = async (rows) => (await rows.toArray()).map(({ key }) => key[1]).sort();
const withMail = (mail, options = {}) => space('user', { by: { mail }, ...options });

it.each([true, false])('finds each row once while writers disagree on unique, which was %s', (wasUnique) =>
  atLevel6(async ({ db, random }) => {
    const warn = vi.spyOn(routerOf(db).environment, 'warn');
    const versions = [wasUnique, !wasUnique].map((is) => withMail((u) => u.mail, { unique: is ? ['mail'] : [] }));
    const mails = new Map();
    for (const reader of versions) {
      await db.reindex(reader);
      for (let step = 0; step < 40; step++) {
        const id = random.pick(upTo(4));
        const mail = random.pick([...'abc']);
        const writer = random.pick(versions);
        // The index may not be built for the writer that differs from the reader.
        const refusals = ['unique-violation', ...(writer === reader ? [] : ['index-not-built'])];
        await db.set(writer(id), { mail }).then(
          () => mails.set(id, mail),
          (error) => refusals.includes(error.code) || Promise.reject(error),
        );
        const lookup = reader.by.mail.equals(mail);
        const expected = [...mails.keys()].filter((each) => mails.get(each) === mail).sort();
        expect(await ids(db.list(lookup, { pageSize: 1 }))).toEqual(expected);
        expect(await db.transaction((tx) => ids(tx.list(lookup)))).toEqual(expected);
        expect(expected.length === 0 ? [undefined] : expected).toContain((await db.first(lookup))?.key[1]);
        expect(await db.count(reader.by.mail.range())).toBe(mails.size);
      }
      for (const id of mails.keys()) await db.set(reader(id), { mail: mails.set(id, `${id}`).get(id) });
    }
    expect(warn).not.toHaveBeenCalled();
  }),
);

it('names the row for which an index function throws, and what reindex has done before', () =>
  atLevel6(async ({ db }) => {
    const warn = vi.spyOn(routerOf(db).environment, 'warn').mockImplementation(() => {});
    const user = withMail((u) => u.mail.toLowerCase());
    const details = { key: ['user', 500], index: 'mail' };
    await expect(db.set(user(500), {})).rejects.toMatchObject({ name: 'TypeError', details });
    await db.set(user(500), { mail: 'a' });
    await db.set(['user', 500], {});
    const onInvalid = vi.fn();
    expect(await ids(db.list(user.by.mail.range(), { onInvalid }))).toEqual([]);
    expect(onInvalid.mock.lastCall[0]).toMatchObject({ details });
    expect(await db.count(user.by.mail.range())).toBe(0);
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(/skip a row.*500/), 'DTP_ROW_NOT_INDEXED');
    await db.setMany(upTo(100).map((id) => [['user', id], { mail: 'b' }]));
    await expect(db.reindex(user)).rejects.toMatchObject({
      code: 'value-invalid',
      definite: false,
      details: { ...details, added: 100 },
    });
  }));

it('calls a function of one parameter no more often than one of two', () =>
  scenario(async ({ db }) => {
    const calls = { name: 0, pattern: 0, two: 0 };
    const by = {
      name: (u) => (calls.name++, u.mail),
      pattern: ({ mail }) => (calls.pattern++, mail),
      two: (_u, key) => (calls.two++, key[1]),
    };
    await db.set(space('user', { by })(1), { mail: 'a' });
    expect(calls).toMatchObject({ name: calls.two, pattern: calls.two });
  }));

const withFlag = (u, keepCase = false) => (keepCase ? u.mail : u.mail.toLowerCase());
const withSuffix = (u, suffix = '') => u.mail + suffix;
it.each([
  { fn: withFlag, value: 'Ann' },
  { fn: withFlag.bind(null), value: 'Ann' },
  { fn: withFlag, passKey: false, value: 'ann' },
  { fn: (u, form = 'NFC') => u.mail.normalize(form), passKey: false, value: 'Ann' },
  { fn: withFlag, passKey: true, value: 'Ann' },
  { fn: withSuffix, value: 'Annuser,7' },
  { fn: withSuffix, passKey: false, value: 'Ann' },
  { fn: (_u, key = []) => key[1], value: 7 },
  { fn: (_u, key = []) => key, value: 'user' },
  { fn: (...args) => args[1][1], value: 7 },
])('indexes $value with an optional second parameter and passKey $passKey', ({ fn, passKey, value }) =>
  scenario(async ({ db }) => {
    const user = withMail(fn, { passKey });
    await db.set(user(7), { mail: 'Ann' });
    expect(await db.count(user.by.mail.equals(value))).toBe(1);
  }),
);
