/** Clients of 0.6.0 take turns to write a space. Their lookups and unique values are right only if the nodes enforce that. */
import { describe, expect, it } from 'vitest';
import { routerOf } from '../../client/router-of.ts';
import { readRecord } from '../../client/data/spaces/records.ts';
import { presentClient } from '../sim/schemas/clients.ts';
import { run, warningsOf } from '../unit/schemas/programs.ts';
import { sixthRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const old = await simulatedClientOf(sixthRelease);
const notBuilt = { code: 'index-not-built' };

// The first two agree on all rows. The third differs for an address with a tag.
const plain = (mail) => mail.trim();
const reworded = (mail) => mail.trimStart().trimEnd();
const withoutTag = (mail) => mail.trim().split('+')[0];

describe.each(['user', 'org/user'])('builds of the index functions of %s', (name) => {
  function define(normalize, client = old) {
    const options = { version: 1, by: { mail: (row) => normalize(row.mail) }, unique: ['mail'] };
    return name === 'user' ? client.space('user', options) : client.tenant('org').space('user', options).in('acme');
  }
  const set = (db, user, mail) => db.set(user(mail), { mail });

  it('the nodes refuse a writer that has not heard of the other build', () =>
    run(async ({ cluster }) => {
      const db = await old.connect(cluster);
      await set(db, define(withoutTag), 'ann');
      await set(await old.connect(cluster), define(plain), 'bob+shop');
      await expect(set(db, define(withoutTag), 'bob')).rejects.toMatchObject({ code: 'space-outdated' });
    }));

  it('a transaction does not commit if the other build has made its lookup incomplete', () =>
    run(async ({ cluster }) => {
      const db = await old.connect(cluster);
      const other = await old.connect(cluster);
      await set(db, define(withoutTag), 'ann');
      const counting = db.transaction(async (tx) => {
        tx.set(['count'], await tx.count(define(withoutTag).by.mail.equals('bob')));
        await set(other, define(plain), 'bob+shop');
      });
      await expect(counting).rejects.toMatchObject(notBuilt);
    }));

  it('a current client writes and looks up without delay while two builds take turns', () =>
    run(async ({ db, cluster, sleep }) => {
      const other = await old.connect(cluster);
      await set(other, define(plain), 'ann');
      const warnings = warningsOf(other);
      let isDone = false;
      const takeTurns = async () => {
        for (const [i, each] of [reworded, plain, reworded].entries()) await set(other, define(each), `old ${i}`);
        isDone = true;
      };
      const user = define(plain, presentClient);
      const write = async () => {
        for (let i = 0; !isDone; i++, await sleep(50)) {
          await db.set(user(i), { mail: `new ${i}` }, { timeoutMs: 300 });
          expect(await db.count(user.by.mail.equals(`new ${i}`), { timeoutMs: 300 })).toBe(1);
        }
      };
      await Promise.all([takeTurns(), write()]);
      expect(warnings).toEqual([expect.stringContaining('take turns')]);
      expect((await readRecord(routerOf(db), name)).turn).toBe(9);
      expect(await other.count(define(reworded).by.mail.range())).toBe(await db.count(user));
    }));
});

describe('before a version is in force', () => {
  const by = { city: (row) => row.city };
  const before = old.space('user', { by });
  const user = old.space('user', { version: 1, by });

  async function takeTurn(db) {
    await db.set(before(0), { city: 'Oslo' });
    await db.transaction(async (tx) => tx.set(['count'], await tx.count(user.by.city.equals('Oslo'))));
  }

  it('a lookup has no write skew with a plain write that comes after its last comparison', () =>
    run(async ({ db: other, cluster }) => {
      const db = await old.connect(cluster);
      await db.set(before(1), { city: 'Oslo' });
      const moveUnlessClosed = async (tx) => (await tx.has(['closed'])) || tx.set(['user', 2], { city: 'Rome' });
      const closingIfEmpty = db.transaction(async (tx) => {
        if ((await tx.count(user.by.city.equals('Rome'))) === 0) tx.set(['closed'], true);
        tx.attempt().beforeCommit('prepare', () => other.transaction(moveUnlessClosed));
      });
      await expect(closingIfEmpty).rejects.toMatchObject(notBuilt);
      expect(await other.get(['closed'])).toBeUndefined();
    }));

  it('the nodes end the turn of a killed program, and keep the order of the writes that wait for that', () =>
    run(
      async ({ db, cluster }) => {
        const holder = await old.connect(cluster);
        await takeTurn(holder);
        cluster.crashClient(holder);
        const keys = [1, 2, 3, 4, 5, 6].map((id) => ['user', id]);
        await Promise.all(keys.flatMap((key) => [1, 2, 3].map((n) => db.set(key, { n }))));
        expect(await db.getMany(keys)).toEqual(keys.map(() => ({ n: 3 })));
        expect(await readRecord(routerOf(db), 'user')).toMatchObject({ turn: 2, isChangingTurn: false });
      },
      { nodes: 3 },
    ));
});
