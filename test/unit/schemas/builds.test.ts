/** Several builds of the index functions under one version. */
import { Session } from 'node:inspector';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { featurePrefix, space, tenant } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { changeRecord, readRecord } from '../../../client/schemas/records.ts';
import { outdated, run, warningsOf } from './programs.ts';

const notBuilt = { code: 'index-not-built' };
const plain = (mail) => mail.trim();
const reworded = (mail) => mail.trimStart().trimEnd();
const withoutTag = (mail) => mail.trim().split('+')[0];
const onlyUntagged = (mail) => (mail.includes('+') ? undefined : mail.trim());
const optionsOf = (normalize, version = 1) => ({ version, by: { mail: (u) => normalize(u.mail) }, unique: ['mail'] });
const inTenants = (normalize) => tenant('org').space('user', optionsOf(normalize));
const turnOf = async (db, name) => (await readRecord(routerOf(db), name)).turn;

describe.each([
  ['user', (...given) => space('user', optionsOf(...given)), (user) => user],
  ['org/user', (...given) => tenant('org').space('user', optionsOf(...given)), (user) => user.in('acme')],
])('in the space %s', (name, define, at) => {
  const set = (db, user, mail) => db.set(at(user)(mail), { mail });
  const count = (db, user, mail) => db.count(at(user).by.mail.equals(mail));

  it('refuses a changed helper that a row shows, and in a higher version any', () =>
    run(async ({ db }) => {
      await set(db, define(plain), 'ann');
      await expect(set(db, define(withoutTag, 2), 'bob')).rejects.toMatchObject(outdated());
      await set(db, define(plain), 'bob+shop');
      for (const changed of [define(withoutTag), define(onlyUntagged)]) {
        await expect(set(db, changed, 'bob')).rejects.toMatchObject(outdated({ index: 'mail' }));
        await expect(count(db, changed, 'bob')).rejects.toMatchObject(notBuilt);
        await expect(db.transaction((tx) => count(tx, changed, 'bob'))).rejects.toMatchObject(notBuilt);
        await expect(db.migrate(changed)).rejects.toMatchObject(outdated());
      }
      expect(await count(db, define(plain), 'bob+shop')).toBe(1);
    }));

  it('commits no write that rests on a snapshot in which another build has added a row since', () =>
    run(async ({ db, cluster }) => {
      const other = await cluster.connect();
      await set(other, define(plain), 'ann');
      const store = async (tx) => {
        tx.set('bobs', await count(tx, define(withoutTag), 'bob'));
        await set(other, define(plain), 'bob+shop');
      };
      await expect(db.transaction(store, { snapshot: true })).rejects.toMatchObject(notBuilt);
    }));

  it('relies on keepsIndexes only if each version since the one in force has it', () =>
    run(async ({ db }) => {
      const kept = { keepsIndexes: ['mail'] };
      const third = (normalize, migrations) =>
        (name === 'user' ? space : tenant('org').space)('user', { ...optionsOf(normalize, 3), migrations });
      await set(db, define(plain), 'ann');
      for (const changed of [third(withoutTag, { 2: kept }), third(withoutTag, { 3: kept })]) {
        await expect(set(db, changed, 'bob+shop')).rejects.toMatchObject(outdated());
        await expect(count(db, changed, 'bob')).rejects.toMatchObject(notBuilt);
      }
      await set(db, third(reworded, { 2: kept, 3: kept }), 'bob');
      expect(await count(db, define(plain), 'bob')).toBe(1);
    }));

  it('lets two builds overlap without a failed call, in turns until they are stated to be the same', () =>
    run(async ({ db, cluster, sleep }) => {
      const [old, next, other] = [define(plain), define(reworded), await cluster.connect()];
      const warnings = warningsOf(db);
      const work = async (handle, user, prefix) => {
        for (let i = 0; i < 6; i++, await sleep(600)) {
          await handle.transaction(async (tx) => (await count(tx, user, prefix + i)) || set(tx, user, prefix + i));
          expect([await count(other, next, prefix + i), await count(db, old, prefix + i)]).toEqual([1, 1]);
        }
      };
      await set(db, old, 'ann');
      await Promise.all([work(db, old, 'a'), work(other, next, 'b')]);
      expect(warnings).toContainEqual(expect.stringContaining('sameIndexes'));
      await other.migrate(next, { sameIndexes: true });
      const turn = await turnOf(db, name);
      await Promise.all([work(db, old, 'c'), work(other, next, 'd'), db.migrate(old, { sameIndexes: true })]);
      expect(await turnOf(db, name)).toBe(turn);
    }));

  it('compares only the changed rows when a build returns, and none in its own turn', () =>
    run(async ({ db, cluster }) => {
      const [old, next] = [define(reworded), define(plain)];
      await set(db, old, 'row1');
      await set(db, next, 'row2');
      const trim = vi.spyOn(String.prototype, 'trimStart');
      onTestFinished(() => trim.mockRestore());
      for (const rows of [['row2'], []]) {
        trim.mockClear();
        await set(await cluster.connect(), old, 'last');
        expect([...new Set(trim.mock.contexts)].filter((text) => text.startsWith('row'))).toEqual(rows);
      }
    }));

  it('refuses a build as soon as another has written a row on which they differ, until a repair', () =>
    run(async ({ db, cluster, sleep }) => {
      const [old, next, other] = [define(plain), define(withoutTag), await cluster.connect()];
      await set(db, old, 'ann');
      await set(other, next, 'cy');
      const before = await other.snapshot();
      let isWritten = false;
      const writing = set(db, old, 'bob+shop').then(() => (isWritten = true));
      for (let isLast = false; !isLast; await sleep(100)) {
        isLast = isWritten;
        const found = await count(other, next, 'bob').catch((error) => error.code);
        expect(isLast ? [notBuilt.code] : [0, notBuilt.code]).toContain(found);
      }
      await writing;
      await expect(set(other, next, 'bob')).rejects.toMatchObject(outdated());
      await expect(other.migrate(next, { sameIndexes: true })).rejects.toMatchObject(outdated());
      const between = await other.snapshot();

      await other.reindex(next);
      expect([await count(other, next, 'bob'), await count(before, next, 'ann')]).toEqual([1, 1]);
      await expect(count(between, next, 'bob')).rejects.toMatchObject(notBuilt);
      await expect(count(db, old, 'bob+shop')).rejects.toMatchObject(notBuilt);
    }));

  it('fences a writer that has not heard of the other build', () =>
    run(async ({ db, cluster }) => {
      await set(db, define(withoutTag), 'ann');
      await set(await cluster.connect(), define(plain), 'bob+shop');
      await expect(set(db, define(withoutTag), 'bob')).rejects.toMatchObject(outdated());
    }));

  it('compares what the former build writes just before the fence, and leaves it the turn', () =>
    run(async ({ db, cluster, sleep }) => {
      await set(db, define(plain), 'ann');
      const taking = set(await cluster.connect(), define(withoutTag), 'bob').catch((error) => error);
      await sleep(600);
      await set(db, define(plain), 'bob+shop');
      expect(await taking).toMatchObject(outdated());
      const turn = await turnOf(db, name);
      await db.migrate(define(plain));
      expect(await turnOf(db, name)).toBe(turn);
    }));

  it.each([plain, withoutTag])('commits no lookup that another build has made incomplete meanwhile (%#)', (first) =>
    run(async ({ db, cluster }) => {
      const other = await cluster.connect();
      await set(db, define(first), 'ann');
      const counting = db.transaction(async (tx) => {
        tx.set(['count'], await count(tx, define(withoutTag), 'bob'));
        await set(other, define(plain), 'bob+shop');
      });
      await expect(counting).rejects.toMatchObject(notBuilt);
    }),
  );

  it('notices an entry too many among the changes', () =>
    run(async ({ db }) => {
      await set(db, define(onlyUntagged), 'ann');
      await set(db, define(plain), 'bob+shop');
      await expect(count(db, define(onlyUntagged), 'bob+shop')).rejects.toMatchObject(notBuilt);
    }));

  it('fences a build after millions of turns', () =>
    run(async ({ db, cluster }) => {
      await set(db, define(withoutTag), 'ann');
      await changeRecord(routerOf(db), name, (now) => ({ ...now, turn: 2 ** 24 - 2 }));
      await set(await cluster.connect(), define(plain), 'bob+shop');
      await expect(set(db, define(withoutTag), 'bob')).rejects.toMatchObject(outdated());
    }));

  it.each([
    ['a cache', (cache) => (mail) => (cache[mail] ??= mail.trim())],
    ['a bound helper', () => plain.bind(null)],
  ])('warns the first process of %s, and one statement covers later processes and versions', (_, helperOf) =>
    run(async ({ db, cluster }) => {
      const warnings = warningsOf(db);
      await set(db, define(helperOf({})), 'ann');
      expect(warnings).toEqual([expect.stringContaining('sameIndexes')]);
      await db.migrate(define(helperOf({ a: 'a' })), { sameIndexes: true });
      await db.migrate(define(helperOf({ b: 'b' }), 2));
      const other = await cluster.connect();
      const later = warningsOf(other);
      await set(other, define(helperOf({ c: 'c' }), 2), 'bob');
      expect([await turnOf(db, name), later]).toEqual([undefined, []]);
    }),
  );

  const cachedAlias = (aliases, cache) => (mail) => (cache[mail] ??= aliases[mail] ?? mail);
  const boundAlias = (aliases) => ((table, mail) => table[mail] ?? mail).bind(null, aliases);

  it.each([
    ['cached', true, cachedAlias],
    ['bound', false, boundAlias],
    ['bound', true, boundAlias],
  ])(
    'lets no statement cover a changed table of a %s helper in a higher version (migrated: %s)',
    (_, isMigrated, helperOf) =>
      run(async ({ db }) => {
        const [v1, v2] = [define(helperOf({ bob: 'robert' }, {})), define(helperOf({ bob: 'bobby' }, {}), 2)];
        await set(db, v1, 'ann');
        await db.migrate(define(helperOf({ bob: 'robert' }, { a: 'a' })), { sameIndexes: true });
        if (isMigrated) await db.migrate(v2);
        await set(db, v2, 'bob');
        expect(await count(db, v2, 'bobby')).toBe(1);
        await expect(count(db, v1, 'robert')).rejects.toMatchObject(notBuilt);
        await expect(set(db, v1, 'robert')).rejects.toMatchObject(outdated());
      }),
  );

  it('refuses an edited table beside a cache, although a statement covers all processes', () =>
    run(async ({ db }) => {
      await set(db, define(cachedAlias({ bob: 'robert' }, {})), 'ann');
      await db.migrate(define(cachedAlias({ bob: 'robert' }, { a: 'a' })), { sameIndexes: true });
      const [edited, higher] = [1, 2].map((version) => define(cachedAlias({ bob: 'bobby' }, {}), version));
      for (const each of [edited, higher]) await expect(set(db, each, 'bob')).rejects.toMatchObject(outdated());
      await expect(count(db, edited, 'ann')).rejects.toMatchObject(notBuilt);
      await expect(db.migrate(edited, { sameIndexes: true })).rejects.toMatchObject(outdated());
    }));

  it('refuses an unreadable edit that a row shows, although a statement covers all processes', () =>
    run(async ({ db }) => {
      await db.migrate(define(boundAlias({ bob: 'robert' })), { sameIndexes: true });
      await set(db, define(boundAlias({ bob: 'robert' })), 'bob');
      const edited = define(boundAlias({ bob: 'bobby' }));
      await expect(set(db, edited, 'bobby')).rejects.toMatchObject(outdated());
      await expect(count(db, edited, 'bobby')).rejects.toMatchObject(notBuilt);
      await expect(db.transaction((tx) => count(tx, edited, 'bobby'))).rejects.toMatchObject(notBuilt);
    }));

  it('extends a statement to an edit only by its name, and notices later that it was wrong', () =>
    run(async ({ db, sleep }) => {
      const [old, edited] = [define(plain), define(withoutTag)];
      await db.migrate(old, { sameIndexes: true });
      await set(db, edited, 'ann');
      await db.migrate(old, { sameIndexes: true });
      const { details } = await db.migrate(edited, { sameIndexes: true }).catch((error) => error);
      const options = { sameIndexes: true, acceptFunctions: [details.function] };
      await db.migrate(edited, options);
      await expect(db.migrate(define(onlyUntagged), options)).rejects.toMatchObject(outdated({ index: 'mail' }));

      await set(db, old, 'bob+shop');
      for (let i = 0; i < 2; i++, await sleep(10_000)) await count(db, edited, 'ann');
      await expect(count(db, edited, 'bob')).rejects.toMatchObject(notBuilt);
      await expect(set(db, edited, 'bob')).rejects.toMatchObject(outdated());
      await db.delete(at(old)('bob+shop'));
      await set(db, edited, 'bob');
    }));

  it('notices a changed table after a statement on processes that do not differ', () =>
    run(async ({ db }) => {
      await set(db, define(cachedAlias({ bob: 'robert' }, {})), 'bob');
      await db.migrate(define(cachedAlias({ bob: 'robert' }, {})), { sameIndexes: true });
      await expect(set(db, define(cachedAlias({ bob: 'bobby' }, {})), 'bobby')).rejects.toMatchObject(outdated());
    }));

  it.each([cachedAlias, boundAlias])('notices a changed table after keepsIndexes (%#)', (helperOf) =>
    run(async ({ db }) => {
      const migrations = { 2: { keepsIndexes: ['mail'] } };
      const second = (bob) =>
        (name === 'user' ? space : tenant('org').space)('user', { ...optionsOf(helperOf({ bob }, {}), 2), migrations });
      await set(db, define(helperOf({ bob: 'robert' }, {})), 'bob');
      await db.migrate(second('robert'));
      await expect(set(db, second('bobby'), 'bobby')).rejects.toMatchObject(outdated());
    }),
  );

  it('does not join a statement with one on a function that a repair has replaced', () =>
    run(async ({ db }) => {
      await set(db, define(plain), 'bob+shop');
      await db.migrate(define(reworded), { sameIndexes: true });
      await db.reindex(define(withoutTag));
      await db.migrate(define(withoutTag), { sameIndexes: true });
      await expect(set(db, define(plain), 'bob+work')).rejects.toMatchObject(outdated());
    }));

  it('takes no turn in a rolling deployment', () =>
    run(async ({ db, cluster }) => {
      for (const version of [1, 2, 1]) await set(await cluster.connect(), define(plain, version), 'ann');
      expect(await turnOf(db, name)).toBeUndefined();
      await db.migrate(define(plain, 2));
      await set(await cluster.connect(), define(plain, 2), 'bob');
      expect(await turnOf(db, name)).toBeUndefined();
    }));

  it('lets the application work throughout a migration in another build, with the statement', () =>
    run(async ({ db, cluster, sleep }) => {
      const app = define(plain, 2);
      for (const each of [define(plain), app]) await set(db, each, 'ann');
      await sleep(1_000);
      expect((await readRecord(routerOf(db), name)).details).toMatchObject({ deployed: { version: 2 } });
      let isDone = false;
      const migrating = (await cluster.connect())
        .migrate(define(reworded, 2), { sameIndexes: true })
        .finally(() => (isDone = true));
      for (let i = 0; !isDone; i++, await sleep(100)) {
        await set(db, app, `u${i}`);
        expect(await count(db, app, `u${i}`)).toBe(1);
      }
      await migrating;
      await set(db, app, 'bob');
      expect(await turnOf(db, name)).toBeUndefined();
    }));

  it('names the remedy at the timeout, and finishes the change of turn', () =>
    run(async ({ db, sleep }) => {
      await set(db, define(plain), 'ann');
      const write = () => db.set(at(define(reworded))(1), { mail: 'bob' }, { timeoutMs: 500 });
      await expect(write()).rejects.toThrow('sameIndexes');
      await sleep(2_000);
      await write();
    }));

  it.each([1, 2])('goes on after a process has died in step %i of a change of turn', (step) =>
    run(async ({ db, cluster, sleep }) => {
      const [other, reader] = [await cluster.connect(), await cluster.connect()];
      await set(db, define(plain), 'ann');
      const transaction = other.transaction.bind(other);
      let calls = 0;
      other.transaction = (...given) => (++calls === step ? new Promise(() => {}) : transaction(...given));
      void other.migrate(define(reworded));
      await sleep(2_000);
      expect(await turnOf(reader, name)).toBe(step);
      for (const each of [plain, reworded]) await set(db, define(each), 'bob');
      expect(await count(reader, define(plain), 'bob')).toBe(1);
    }),
  );

  it.each([
    ['keeps', plain],
    ['rebuilds', (mail) => mail.toUpperCase()],
  ])('compares a build that starts during a migration that %s the index', (what, before) =>
    run(async ({ db, cluster }) => {
      await set(db, define(before), 'bob+shop');
      const onProgress = ({ phase }) => expect(phase).not.toBe('rewriting');
      await expect(db.migrate(define(plain, 2), { onProgress })).rejects.toThrow();
      const [other, changed] = [await cluster.connect(), define(withoutTag, 2)];
      await set(db, define(reworded, 2), 'ann');
      const { code } = await set(other, changed, 'cy').catch((error) => error);
      expect(code).toBe(what === 'keeps' ? 'space-outdated' : undefined);
      await db.migrate(define(plain, 2));
      await expect(count(other, changed, 'bob')).rejects.toMatchObject(notBuilt);
    }),
  );

  it('runs a higher version whose cache has other contents', () =>
    run(async ({ db }) => {
      const cache = {};
      const cached = (mail) => (cache[mail] ??= mail.trim());
      const [v1, v2] = [define(cached), define(cached, 2)];
      for (const [i, user] of [v1, v2, v1].entries()) await set(db, user, `ann${i}`);
      expect([await count(db, v1, 'ann1'), await count(db, v2, 'ann2')]).toEqual([1, 1]);
    }));

  it('compares the rows at each start in a runtime without an inspector', () => {
    const connect = vi.spyOn(Session.prototype, 'connect').mockImplementation(() => {
      throw new Error('Not implemented');
    });
    onTestFinished(() => connect.mockRestore());
    return run(async ({ db, cluster }) => {
      await set(db, define(plain), 'bob+shop');
      expect(await count(await cluster.connect(), define(plain), 'bob+shop')).toBe(1);
      for (const version of [1, 2])
        await expect(set(db, define(withoutTag, version), 'bob')).rejects.toMatchObject(outdated());
    });
  });
});

it('compares all rows when the history lacks the changes', () =>
  run(
    async ({ db, sleep }) => {
      const [old, changed] = [plain, withoutTag].map((each) => space('user', optionsOf(each)));
      await db.set(changed(0), { mail: 'ann' });
      await db.setMany(Array.from({ length: 1_001 }, (_, i) => [old(i), { mail: i < 1_000 ? `u${i}` : 'bob+shop' }]));
      await sleep(20_000);
      await expect(db.count(changed.by.mail.equals('u1'))).rejects.toMatchObject(notBuilt);
      await db.delete(changed(1_000));
      expect(await db.count(changed.by.mail.equals('u1'))).toBe(1);
    },
    { history: { windowMs: 2_000 } },
  ));

it('refuses to migrate a large space in another build than the application’s, without the statement', () =>
  run(
    async ({ db, sleep }) => {
      const [app, script] = [plain, reworded].map((tidy) =>
        space('user', { version: 1, by: { mail: (u) => u.mail && tidy(u.mail) } }),
      );
      await db.setMany(Array.from({ length: 10_001 }, (_, i) => [['user', i], {}]));
      await db.set(app(1), { mail: 'ann' });
      await sleep(1_000);
      await expect(db.migrate(script)).rejects.toThrow('--same-indexes');
      await db.set(['user', 2], {});
      await db.migrate(script, { sameIndexes: true });
      await db.set(app(2), { mail: 'bob' });
      expect(await turnOf(db, 'user')).toBeUndefined();
    },
    { nodes: 1 },
  ));

it('compares all rows while version 1 is adopted, also if it names the index', () =>
  run(
    async ({ db }) => {
      const user = (options) => space('user', { by: { mail: (u) => u.mail }, ...options });
      await db.set(user()(-1), { mail: 'ann' });
      await db.setMany(Array.from({ length: 22_001 }, (_, i) => [['user', i], i < 22_000 ? {} : { mail: 'bob' }]));
      await expect(db.count(user({ version: 1 }).by.mail.equals('bob'))).rejects.toMatchObject(notBuilt);
      const naming = user({ version: 1, migrations: { 1: { keepsIndexes: ['mail'] } } });
      await expect(db.count(naming.by.mail.equals('bob'))).rejects.toMatchObject(notBuilt);
    },
    { nodes: 1 },
  ));

it('refuses lookups only in the indexes that differ', () =>
  run(async ({ db }) => {
    const [old, changed] = [plain, withoutTag].map((tidy) =>
      space('user', { version: 1, by: { a: (u) => tidy(u.mail), b: (u) => u.mail, c: (u) => tidy(u.mail) } }),
    );
    await db.set(old(1), { mail: 'bob+shop' });
    expect(await db.count(changed.by.b.equals('bob+shop'))).toBe(1);
    for (const name of ['a', 'c'])
      await expect(db.count(changed.by[name].equals('bob'))).rejects.toMatchObject(notBuilt);
  }));

it('finds a later row that the schema of the version in force indexes otherwise than an older one', () =>
  run(async ({ db }) => {
    const [v1, v2] = [z.string().toLowerCase(), z.string()].map((mail, i) =>
      space('user', z.object({ mail }), optionsOf(plain, i + 1)),
    );
    await db.set(v1(1), { mail: 'ann' });
    await db.migrate(v2);
    expect(await db.count(v1.by.mail.equals('ann'))).toBe(1);
    await db.set(v2(2), { mail: 'Bob' });
    await expect(db.count(v1.by.mail.equals('bob'))).rejects.toMatchObject(notBuilt);
  }));

it('lets a tenant’s role look up with another build, and write after the statement', () => {
  const rights = [tenant('org')('acme')];
  return run(
    async ({ db, cluster }) => {
      const [ann, next] = [await cluster.connect({ user: 'ann' }), inTenants(reworded)];
      for (const id of [1, 2]) {
        await db.set(inTenants(plain).in('acme')(id), { mail: `u${id}` });
        expect(await ann.count(next.in('acme').by.mail.range())).toBe(id);
      }
      await expect(ann.set(next.in('acme')(1), { mail: 'ann' })).rejects.toThrow('sameIndexes');
      await db.migrate(next, { sameIndexes: true });
      await db.set(inTenants(plain).in('bolt')(1), { mail: 'bob' });
      await ann.set(next.in('acme')(1), { mail: 'ann' });
    },
    { roles: { acme: { read: rights, write: rights } }, users: { ann: ['acme'] } },
  );
});

it('needs only the permissions of an index, and for lookups only to read', () => {
  const read = [['user'], [['user']], featurePrefix('index', 'user')];
  return run(
    async ({ cluster }) => {
      const [app, report] = [await cluster.connect({ user: 'app' }), await cluster.connect({ user: 'report' })];
      const all = space('user', optionsOf(withoutTag)).by.mail.range();
      for (const [i, each] of [plain, reworded].entries()) {
        await app.set(space('user', optionsOf(each))(i), { mail: `u${i}` });
        expect([await report.count(all), await report.transaction((tx) => tx.count(all))]).toEqual([i + 1, i + 1]);
      }
    },
    { roles: { app: { read, write: read }, report: { read } }, users: { app: ['app'], report: ['report'] } },
  );
});
