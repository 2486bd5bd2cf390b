/** A client of 0.6.0 and a current one share a versioned space with index functions. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { routerOf } from '../../client/router-of.ts';
import { readRecord } from '../../client/data/spaces/records.ts';
import { presentClient as present } from '../sim/schemas/clients.ts';
import { outdated, run, warningsOf } from '../unit/schemas/programs.ts';
import { sixthRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const old = await simulatedClientOf(sixthRelease);
const clients = { '0.6.0': old, 'the current client': present };

const User = z.object({ email: z.string(), city: z.string(), cents: z.number(), note: z.string().optional() });
const by = { email: (row) => row.email.toLowerCase(), city: (row) => row.city };
const convert = (row) => ({ ...row, cents: 100 * row.cents });
const keepsIndexes = ['email', 'city'];
const first = { version: 1, by };
const changes = {
  'a higher number': { version: 2, by },
  'a function that keeps the indexes': { version: 2, by, migrations: { 2: { convert, keepsIndexes } } },
  'a function and a new index': { version: 2, by: { ...by, cents: (row) => row.cents }, migrations: { 2: convert } },
};

/** Counts the acknowledged rows, so that each lookup can be checked. */
function application(name, { cluster, db }) {
  let rows = 0;
  const rowOf = (id) => ({ email: `U${id}@example.com`, city: 'Oslo', cents: 1 });

  async function start(client, options, connectOptions = {}) {
    const all = { ...options, unique: ['email'] };
    const space =
      name === 'user'
        ? client.space('user', User, all)
        : client.tenant('org').space('user', User, { ...all, global: ['email'] });
    const user = name === 'user' ? space : space.in('acme');
    const handle = await client.connect(cluster, connectOptions);
    const insert = async (count = 1) => {
      await handle.setMany(Array.from({ length: count }, (_, i) => [user(rows + i), rowOf(rows + i)]));
      rows += count;
    };
    return {
      handle,
      user,
      insert,
      migrate: (migrateOptions) => handle.migrate(space, migrateOptions),
      async expectToWork() {
        await insert();
        await expect(handle.set(user(-1), rowOf(0))).rejects.toMatchObject({ code: 'unique-violation' });
        const inOslo = user.by.city.equals('Oslo');
        expect([await handle.count(inOslo), await handle.transaction((tx) => tx.count(inOslo))]).toEqual([rows, rows]);
      },
    };
  }

  async function expectBothToWork(options) {
    const processes = [await start(old, options), await start(present, options)];
    const warnings = processes.map(({ handle }) => warningsOf(handle));
    for (const each of [...processes, ...processes]) await each.expectToWork();
    expect(warnings.flat()).toEqual([]);
  }

  const turn = async () => (await readRecord(routerOf(db), name)).turn;
  return { start, expectBothToWork, turn };
}

/** Runs a test on ten rows of version 1, which this client has put into force. */
const runAfter = (name, client, test, options = {}) =>
  run(async (simulation) => {
    const app = application(name, simulation);
    const founder = await app.start(client, first);
    await founder.insert(10);
    await test({ ...simulation, ...app, founder });
  }, options);

describe.each(['user', 'org/user'])('in the space %s', (name) => {
  it('both work without a turn if 0.6.0 has put the version into force', () =>
    runAfter(name, old, async ({ expectBothToWork, turn }) => {
      await expectBothToWork(first);
      expect(await turn()).toBeUndefined();
    }));

  it('0.6.0 takes one turn if the current client has built the indexes', () =>
    runAfter(name, present, async ({ expectBothToWork, turn }) => {
      await expectBothToWork(first);
      await expectBothToWork(first);
      expect(await turn()).toBe(3);
    }));

  it('0.6.0 works beside a higher version with declarations, until that is in force', () =>
    runAfter(name, old, async ({ start, founder }) => {
      const declared = { email: { lowerCase: 'email' }, city: 'city' };
      const next = await start(present, { version: 2, by: declared, migrations: { 2: { keepsIndexes } } });
      for (const each of [next, founder, next]) await each.expectToWork();
      await next.migrate();
      await expect(founder.insert()).rejects.toMatchObject(outdated());
      await next.expectToWork();
    }));

  describe.each(Object.keys(clients))('after a migration by %s', (migrator) => {
    it.each(Object.keys(changes))('both work with %s', (change) =>
      runAfter(name, old, async ({ start, expectBothToWork, turn }) => {
        const { built } = await (await start(clients[migrator], changes[change])).migrate();
        await expectBothToWork(changes[change]);
        const hasCurrentClientBuilt = clients[migrator] === present && built.length > 0;
        expect(await turn()).toBe(hasCurrentClientBuilt ? 3 : undefined);
      }),
    );

    it.each(['rewriting', 'cleaning'])('that was killed while %s, the other one resumes', (fatal) =>
      runAfter(name, old, async ({ cluster, start, expectBothToWork, founder }) => {
        const options = changes['a function and a new index'];
        await founder.insert(290);
        const dying = await start(clients[migrator], options);
        await new Promise((resolve) => void dying.migrate({ onProgress: ({ phase }) => phase === fatal && resolve() }));
        cluster.crashClient(dying.handle);
        const other = await start(clients[migrator] === old ? present : old, options);
        expect(await other.migrate()).toMatchObject({ rows: 300 });
        expect(await other.handle.count(other.user.by.cents.equals(100))).toBe(300);
        await expectBothToWork(options);
      }),
    );
  });

  it('a higher version of 0.6.0 needs keepsIndexes or its migration if the current client has built the indexes', () =>
    runAfter(name, present, async ({ start, expectBothToWork }) => {
      await (await start(old, { version: 2, by, migrations: { 2: { keepsIndexes } } })).expectToWork();
      const higher = await start(old, changes['a higher number']);
      await expect(higher.insert()).rejects.toMatchObject(outdated());
      await higher.migrate();
      await expectBothToWork(changes['a higher number']);
    }));
});

it('0.6.0 with the rights of one tenant needs a migration by 0.6.0 with all rights', () => {
  const acme = [present.tenant('org')('acme')];
  return runAfter(
    'org/user',
    present,
    async ({ start }) => {
      const limited = await start(old, first, { user: 'acme' });
      await expect(limited.insert()).rejects.toMatchObject(outdated());
      await (await start(old, first)).migrate();
      await limited.expectToWork();
    },
    { roles: { acme: { read: acme, write: acme } }, users: { acme: ['acme'] } },
  );
});
