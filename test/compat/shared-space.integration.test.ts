/**
 * A client of 0.7.0 and a current one share a space. At level 6 every call of both works. At level 7 a space that the current client
 * has written may refuse 0.7.0, but no lookup is wrong and no unique value is taken twice.
 */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { presentClient as present } from '../sim/schemas/clients.ts';
import { outdated, run, warningsOf } from '../unit/schemas/programs.ts';
import { seventhRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const old = await simulatedClientOf(seventhRelease);
const clients = { '0.7.0': old, 'the current client': present };

const User = z.object({ email: z.string(), city: z.string(), cents: z.number(), note: z.string().optional() });
const by = { email: { lowerCase: 'email' }, city: (row) => row.city, note: ['city', 'note'] };
const convert = (row) => ({ ...row, cents: 100 * row.cents });
const keepsIndexes = ['email', 'city', 'note'];
const first = { version: 1, by };
const changes = {
  'a higher number': { version: 2, by },
  'a function that keeps the indexes': { version: 2, by, migrations: { 2: { convert, keepsIndexes } } },
  'a function and a new index': { version: 2, by: { ...by, cents: 'cents' }, migrations: { 2: convert } },
};

/** Counts the acknowledged rows, so that each lookup can be checked. */
function application(name, level, { cluster }) {
  let rows = 0;
  let hasPresentStarted = false;
  const rowOf = (id) => ({ email: `U${id}@example.com`, city: 'Oslo', cents: 1 });

  async function start(client, options) {
    const all = { ...options, unique: ['email'] };
    const space =
      name === 'user'
        ? client.space('user', User, all)
        : client.tenant('org').space('user', User, { ...all, global: ['email'] });
    const user = name === 'user' ? space : space.in('acme');
    const handle = await client.connect(cluster);
    hasPresentStarted ||= client === present;
    const insert = async (count = 1) => {
      await handle.setMany(Array.from({ length: count }, (_, i) => [user(rows + i), rowOf(rows + i)]));
      rows += count;
    };
    const unlessRefused = (action) =>
      action().catch((error) => {
        const mayBeRefused = level === 7 && client === old && hasPresentStarted;
        if (!mayBeRefused || !['space-outdated', 'index-not-built'].includes(error.code)) throw error;
      });
    const duplicate = () =>
      handle.set(user(-1), rowOf(0)).then(
        () => expect.unreachable('a unique value is taken twice'),
        (error) => (error.code === 'unique-violation' ? undefined : Promise.reject(error)),
      );
    return {
      handle,
      user,
      insert,
      migrate: (migrateOptions) => handle.migrate(space, migrateOptions),
      check: () => handle.reindex(space, { dryRun: true }),
      async expectToWork() {
        await unlessRefused(insert);
        await unlessRefused(duplicate);
        const inOslo = user.by.city.equals('Oslo');
        await unlessRefused(async () => expect(await handle.count(inOslo)).toBe(rows));
        await unlessRefused(async () => expect(await handle.transaction((tx) => tx.count(inOslo))).toBe(rows));
      },
    };
  }

  async function expectBothToWork(options) {
    const processes = [await start(old, options), await start(present, options)];
    const warnings = warningsOf(processes[1].handle);
    for (const each of [...processes, ...processes]) await each.expectToWork();
    expect(warnings).toEqual([]);
    // Both agree on the entries, also of rows without a note.
    if (level === 6) for (const each of processes) expect(await each.check()).toEqual({ rows, added: 0, removed: 0 });
  }

  return { start, expectBothToWork };
}

describe.each([6, 7].flatMap((level) => ['user', 'org/user'].map((name) => [level, name])))(
  'at level %i, in the space %s',
  (level, name) => {
    /** Runs a test on ten rows, which this client has written. */
    const runAfter = (client, options, test) =>
      run(
        async (simulation) => {
          const app = application(name, level, simulation);
          const founder = await app.start(client, options);
          await founder.insert(10);
          if (level === 7) expect(await simulation.db.finishUpgrade()).toMatchObject({ level });
          await test({ ...simulation, ...app, founder });
        },
        { upgradedFrom: 'sixth' },
      );

    describe.each(Object.keys(clients))('that %s has filled', (founding) => {
      it.each([
        ['with a version', first],
        ['without a version', { by }],
      ])('both work %s', (_what, options) =>
        runAfter(clients[founding], options, async ({ founder, expectBothToWork }) => {
          await founder.expectToWork();
          await expectBothToWork(options);
          await founder.expectToWork();
        }),
      );
    });

    it('0.7.0 works beside a higher version, until that is in force', () =>
      runAfter(old, first, async ({ start, founder }) => {
        const next = await start(present, { version: 2, by, migrations: { 2: { keepsIndexes } } });
        for (const each of [next, founder, next]) await each.expectToWork();
        await next.migrate();
        await expect(founder.insert()).rejects.toMatchObject(outdated());
        await next.expectToWork();
      }));

    describe.each(Object.keys(clients))('after a migration by %s', (migrator) => {
      it.each(Object.keys(changes))('both work with %s', (change) =>
        runAfter(old, first, async ({ start, expectBothToWork }) => {
          await (await start(clients[migrator], changes[change])).migrate();
          await expectBothToWork(changes[change]);
        }),
      );

      // At level 7, 0.7.0 need not be able to continue the work of the current client.
      const resumer = clients[migrator] === present && level === 6 ? old : present;
      it.each(['rewriting', 'cleaning'])(`that was killed while %s, ${resumer.name} resumes`, (fatal) =>
        runAfter(old, first, async ({ cluster, start, expectBothToWork, founder }) => {
          const options = changes['a function and a new index'];
          await founder.insert(290);
          const dying = await start(clients[migrator], options);
          await new Promise((resolve, reject) => {
            const migrating = dying.migrate({ onProgress: ({ phase }) => phase === fatal && resolve() });
            migrating.then(() => reject(new Error(`The migration had no phase ${fatal}.`)), reject);
          });
          cluster.crashClient(dying.handle);
          const other = await start(resumer, options);
          expect(await other.migrate()).toMatchObject({ rows: 300 });
          expect(await other.handle.count(other.user.by.cents.equals(100))).toBe(300);
          await expectBothToWork(options);
        }),
      );
    });
  },
);
