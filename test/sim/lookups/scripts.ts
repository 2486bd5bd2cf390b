/** The cases of lookups that random runs seldom reach. */
import assert from 'node:assert/strict';
import { space, type Database, type Key } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { present } from '../../../client/ranges/instant.ts';
import { asking } from '../../../client/ranges/page-call.ts';
import { Pager } from '../../../client/ranges/pages.ts';
import { select } from '../../../client/ranges/selector.ts';
import { routerOf } from '../../../client/router-of.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { RangeFlag } from '../../../client/wire/messages/range-messages.ts';
import { allOf } from '../../../node/testing/plan/releases.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { tryScripts, type Script } from '../planted/blocks/scripted.ts';
import { strand } from '../planted/held-keys.ts';
import {
  type User,
  aheadOfIndex,
  alone,
  atLevel6,
  deletePlainly,
  entriesAt,
  fill,
  movesUp,
  notes,
  org,
  plain,
  readRequestsIn,
  rowScansIn,
  seesUpdates,
  team,
  threeGroups,
  timestampOf,
  updateAhead,
  users,
  versioned,
  visit,
} from './script-parts.ts';

export const lookupScripts = {
  'an update writes only the entries that it changes': {
    shape: alone,
    async run({ db }) {
      const written = async (row: User, options = {}): Promise<number> =>
        entriesAt(db, await db.set(versioned(1), row, options));
      assert.equal(await written({ email: 'a', team: 1 }), 2);
      assert.equal(await written({ email: 'a', team: 1, visits: 1 }), 0);
      assert.equal(await written({ email: 'a', team: 2 }), 1);
      assert.equal(await written({ email: 'a', team: 2 }, { expireInMs: 60_000 }), 2);
      assert.equal(await written({ email: 'a', team: 2 }, { keepExpiry: true }), 0);
      assert.equal(await written({ email: 'a', team: 2 }), 2);
    },
  },

  'an unchanged unique value is checked without a version': {
    shape: atLevel6(alone),
    async run({ db }) {
      await db.set(plain(1), { email: 'a' });
      await db.setMany([
        [['user', 2], { email: 'a' }],
        [['user', 3], { email: 'b' }],
      ]);
      await assert.rejects(
        db.transaction((tx) => visit(tx, plain(2))),
        { code: 'unique-violation' },
      );
      await db.transaction((tx) => visit(tx, plain(3)));
      assert.equal((await db.first(plain.by.email.equals('b')))?.key[1], 3);
    },
  },

  'a miss is validated in both forms of an entry': {
    shape: atLevel6(alone),
    async run({ db }) {
      await db.set(plain(0), { email: 'other' });
      for (const [email, writer] of Object.entries({ a: plain, b: users({ unique: [] }) })) {
        let runs = 0;
        const found = await db.transaction(async (tx) => {
          const row = await tx.first(plain.by.email.equals(email));
          if (++runs === 1) await db.set(writer(email), { email });
          return row?.value;
        });
        assert.deepEqual(found, { email });
      }
    },
  },

  'a unique entry is validated, also in a transaction with the most keys': {
    shape: atLevel6(alone),
    async run({ db }) {
      // The other three keys are the entry, its row and the state of the index.
      for (const others of [0, 997]) {
        const email = `${others}`;
        const keys = Array.from({ length: others }, (_, i) => ['k', i]);
        await db.set(plain(others), { email });
        let runs = 0;
        const found = await db.transaction(async (tx) => {
          const [row] = await Promise.all([tx.first(plain.by.email.equals(email)), tx.getMany(keys)]);
          const entry = select(plain.by.email.equals(email), 1).lookup!.index.keyOf([email]);
          if (++runs === 1) await db.delete(entry);
          return row;
        });
        assert.equal(found, undefined);
      }
    },
  },

  'a transaction does not spend its only attempt on the entry of a lagging replica': {
    async run({ db, cluster, sleep, useOnly }) {
      const { network } = cluster.world;
      const token = plain.by.email.equals('token');
      await db.set(plain(1), { email: 'token' });
      network.refuse('n1', 'writer');
      const writer = await new Promise<Database>((resolve) =>
        cluster.addClient('writer', { random: new Random('writer'), hasty: false }, (client) => {
          resolve(client.db);
          return sleep(6_000);
        }),
      );
      await useOnly('n1');
      // A node that has just started trusts its copies only after some reads have confirmed them.
      for (let i = 0; i < 100; i++) await db.transaction((tx) => tx.get(['absent', i]));
      await Promise.all([db.count(token), writer.set(plain(2), { email: 'other' })]);
      const cut = network.partition(['n1'], ['n2', 'n3']);
      await writer.delete(plain(1));
      const finding = db.transaction((tx) => tx.first(token), { maxAttempts: 1 });
      const [found] = await Promise.all([finding, sleep(20).then(() => cut.heal())]);
      assert.equal(found, undefined);
    },
  },

  'first sees the writes of its transaction, and no expired row': {
    shape: alone,
    async run({ db, sleep }) {
      await fill(db, 2);
      await db.transaction(async (tx) => {
        tx.set(versioned(0), { email: 'moved' });
        assert.equal(await tx.first(versioned.by.email.equals('0')), undefined);
        tx.set(versioned(1), { email: '0' });
        assert.equal((await tx.first(versioned.by.email.equals('0')))?.key[1], 1);
      });
      await db.set(versioned(2), { email: 'guest' }, { expireInMs: 5 });
      await sleep(10);
      assert.equal(await db.first(versioned.by.email.equals('guest')), undefined);
    },
  },

  'a lookup returns no expired row whose entries have no expiry': {
    shape: atLevel6(alone),
    async run({ db, sleep }) {
      const guest = plain.by.email.equals('guest');
      for (const find of [() => db.first(guest), async () => (await db.list(guest).toArray())[0]]) {
        await db.set(plain(1), { email: 'guest' });
        assert(await find());
        await db.set(['user', 1], { email: 'guest' }, { expireInMs: 2 });
        await sleep(3);
        assert.equal(await find(), undefined);
      }
    },
  },

  'first needs no scan on a node of level 5': {
    shape: { ...alone, releases: { ...allOf('present', 1), nodes: ['fifth'] } },
    async run({ db, cluster, sleep }) {
      await db.set(plain(1), { email: 'a' });
      await db.count(plain.by.email.equals('a'));
      await sleep(200);
      const requests = readRequestsIn(cluster);
      assert(await db.first(plain.by.email.equals('a')));
      assert.deepEqual(requests, [Tag.get, Tag.get]);
    },
  },

  'a lookup waits for a held row on a later page': {
    shape: alone,
    async run({ db }) {
      await fill(db, 4);
      const stranded = await strand(db, (tx) => visit(tx, versioned(3)));
      await assert.rejects(db.list(team, { pageSize: 1, timeoutMs: 300 }).toArray());
      await stranded.report('commit');
    },
  },

  'a migration rebuilds an index that has lost values of updated rows': {
    shape: alone,
    async run({ db }) {
      const tagged = (version: number, hidden: string) =>
        space<string[]>('post', { version, by: { tag: (tags) => new Set(tags.filter((tag) => tag !== hidden)) } });
      const before = tagged(1, 'nothing');
      const after = tagged(2, 'private');
      for (let i = 0; i < 2; i++) await db.set(before(1), ['public', 'private']);
      await assert.rejects(db.count(after.by['tag']!.range()), { code: 'index-not-built' });
      assert.deepEqual((await db.migrate(after)).built, ['tag']);
    },
  },

  'the only node serves lookups while its disk rejects writes': {
    shape: alone,
    async run({ db, cluster, sleep }) {
      await fill(db, 3);
      cluster.world.host('n1').disk.faults.readOnly = true;
      await assert.rejects(db.set('refused', 1, { timeoutMs: 1_000 }));
      await sleep(1_000);
      assert.equal((await db.list(team, { pageSize: 1, timeoutMs: 1_000 }).toArray()).length, 3);
    },
  },

  'each read takes one request': {
    async run({ db, cluster, sleep }) {
      await fill(db, 3);
      await db.count(team);
      await sleep(200);
      const requests = readRequestsIn(cluster);
      await db.getMany([versioned(0), 'absent']);
      await db.page(team, { limit: 1 });
      assert.deepEqual(requests, [Tag.read, Tag.range]);
    },
  },

  'a page has the updates that commit below its timestamp while it waits': {
    shape: threeGroups,
    async run({ db, cluster, sleep }) {
      const router = routerOf(db);
      await fill(db, 20);
      await db.count(team);
      const nodeOf = (id: number): unknown => router.groupOf(router.partitionOf(encodeKey(versioned(id))))[0];
      const rowOnEachNode = new Map(Array.from({ length: 19 }, (_, i) => [nodeOf(i + 1), i + 1]));
      for (const id of rowOnEachNode.values()) {
        await sleep(1_000);
        await updateAhead(db, id);
        const ahead = router.groupOf(router.partitionOf(encodeKey(versioned(id))));
        const cut = cluster.world.network.partition(
          ahead,
          cluster.ids.filter((id) => !ahead.includes(id)),
        );
        const list = db.list(team, { limit: 1 });
        const rows = list.toArray();
        await sleep(20);
        const writing = db.transaction((tx) => visit(tx, versioned(0)));
        await sleep(20);
        cut.heal();
        await writing;
        assert.deepEqual(await rows, await db.list(team, { limit: 1, at: list.at }).toArray());
      }
    },
  },

  'the only page covers the updates of its rows': aheadOfIndex(timestampOf({ limit: 10 })),
  'the first page covers the updates of later rows': aheadOfIndex(timestampOf({ limit: 1 })),
  'a limit above the page size covers later pages': seesUpdates((db) =>
    db.list(team, { limit: 4, pageSize: 1 }).toArray(),
  ),
  'the cursor of db.page covers later pages': seesUpdates(async (db) => {
    const { rows, next } = await db.page(team, { limit: 1 });
    return [...rows, ...(await db.list(team, { cursor: next }).toArray())];
  }),
  'the cursor of a limited list covers later pages': seesUpdates(async (db) => {
    const list = db.list(team, { limit: 1 });
    return [...(await list.toArray()), ...(await db.list(team, { cursor: list.cursor }).toArray())];
  }),
  'first covers the update of a row behind stale entries': {
    shape: atLevel6(threeGroups),
    async run({ db, sleep }) {
      await deletePlainly(db, [-1]);
      await fill(db, 5);
      for (let id = 0; id < 4; id++) {
        await sleep(1_000);
        const version = await updateAhead(db, id);
        assert.equal((await db.first(team))?.version, version, `first misses the update of row ${id}`);
        await db.delete(versioned(id));
      }
    },
  },

  'first covers the update of a row that moves up during the call': movesUp({ isStateAhead: false }),
  'the same if the state of the index is newer than the page': movesUp({ isStateAhead: true }),

  'a limited list needs no other group, but then has no cursor': {
    shape: threeGroups,
    async run({ db, cluster, sleep }) {
      const router = routerOf(db);
      const nodeOf = (key: string) => router.groupOf(router.partitionOf(key))[0];
      await fill(db, 3);
      await db.first(team);
      const { range, lookup } = select(team, threeGroups.partitions);
      const needed = [range.from, encodeKey(lookup!.index.stateKey), encodeKey(versioned(0))].map(nodeOf);
      const other = cluster.ids.find((id) => !needed.includes(id))!;
      cluster.world.network.partition([other], [...cluster.ids, 'c1']);
      await sleep(3_000);
      const list = db.list(team, { limit: 1, timeoutMs: 1_500 });
      assert.equal((await list.toArray())[0]?.key[1], 0);
      assert.throws(() => list.cursor, { code: 'unavailable' });
    },
  },

  'a local lookup in a tenant needs no other group': {
    shape: { nodes: 5, partitions: 8 },
    async run({ db, cluster, sleep }) {
      const router = routerOf(db);
      const groupOf = (key: Key) => router.groupOf(router.partitionOf(encodeKey(key)));
      await db.migrate(notes);
      const state = groupOf(select(notes.in(0).by.text.range(), 8).lookup!.index.stateKey);
      const lost = (id: number) => state.filter((node) => !groupOf(notes.in(id)(1)).includes(node));
      const id = Array.from({ length: 50 }, (_, i) => i).find((each) => lost(each).length === 2)!;
      await db.set(notes.in(id)(1), 'x');
      await sleep(1_500);
      for (const node of lost(id)) cluster.world.network.partition([node], [...cluster.ids, 'c1']);
      await sleep(3_000);
      assert.equal(await db.count(notes.in(id).by.text.equals('x'), { staleMs: 1_000, timeoutMs: 1_500 }), 1);
    },
  },

  'a replica that is cut off serves local lookups': {
    async run({ db, cluster, sleep, useOnly }) {
      await Promise.all([fill(db, 1), db.set(notes.in(0)(1), 'x')]);
      await useOnly('n1');
      const local = { staleMs: 30_000, timeoutMs: 500 };
      const counts = () => Promise.all([db.count(team, local), db.count(notes.in(0).by.text.equals('x'), local)]);
      await counts();
      await sleep(2_000);
      cluster.world.network.partition(['n1'], ['n2', 'n3']);
      await sleep(2_000);
      assert.deepEqual(await counts(), [1, 1]);
    },
  },

  'first does not scan the space': {
    async run({ db, cluster, sleep }) {
      await fill(db, 5);
      await db.first(team);
      await sleep(200);
      const scans = rowScansIn(cluster);
      assert.equal((await db.first(team))?.key[1], 0);
      assert.deepEqual([...scans], ['keys']);
    },
  },

  'a count reads no rows, also in a snapshot': {
    shape: alone,
    async run({ db, cluster, sleep }) {
      await fill(db, 5);
      await db.count(team);
      await sleep(200);
      const snapshot = await db.snapshot();
      const scans = rowScansIn(cluster);
      const { version } = await db.set(versioned(0), { email: '0', team: 2 });
      await db.delete(versioned(1));
      const counts = [await snapshot.count(team), await db.count(team, { at: version }), await db.count(team)];
      assert.deepEqual(counts, [5, 4, 3]);
      assert.deepEqual([...scans], []);
    },
  },

  'a count skips the entries of rows that were deleted before the first version': {
    shape: atLevel6(alone),
    async run({ db }) {
      await deletePlainly(db, [-1]);
      await fill(db, 2);
      assert.equal(await db.count(team), 2);
      const second = users({ version: 2 });
      await db.migrate(second);
      assert.equal(await db.count(second.by.team.equals(1)), 2);
    },
  },

  'a count skips the stale entries of a space that adopts a version': {
    shape: atLevel6(alone),
    async run({ db }) {
      await db.set(plain(0), { email: '0', team: 1 });
      await db.set(users({ unique: [] })(0), { email: '0', team: 1 });
      await deletePlainly(db, [1]);
      const before = await db.snapshot();
      assert.equal(await db.count(team), 1);
      await db.migrate(versioned);
      const emails = versioned.by.email.range();
      assert.deepEqual([await db.count(team), await db.count(emails), await before.count(team)], [1, 1, 1]);
    },
  },

  'a count skips a row that has expired before its entry': {
    shape: alone,
    async run({ db, sleep }) {
      await fill(db, 2);
      await db.set(versioned(1), { email: '1', team: 1 }, { expireInMs: 5 });
      await sleep(10);
      assert.equal(await db.get(versioned(1)), undefined);
      const between = await db.snapshot();
      const { index } = select(team, 2).lookup!;
      assert.equal(await between.count(index.keyOf([1])), 2);
      assert.equal(await between.count(team), 1);
    },
  },

  'a count skips the entries that the deletion of a tenant has left': {
    shape: alone,
    async run({ db }) {
      const note = notes.in(0);
      await db.set(note(1), 'x');
      const onProgress = (): never => assert.fail('interrupted');
      await assert.rejects(db.deleteAll(org(0), { onProgress }));
      assert.equal(await db.count(note.by.text.equals('x')), 0);
    },
  },

  'a local page covers the updates before its bound': aheadOfIndex(async ({ db, sleep }) => {
    const scan = { range: select(team, 8).range, moment: { ...present, staleMs: 300 }, flags: RangeFlag.lookup };
    return async () => {
      await sleep(300);
      return (await new Pager(routerOf(db), asking(routerOf(db), {}), scan).next(10)).at;
    };
  }),
  'the page of a released client covers all updates': aheadOfIndex(async ({ cluster, sleep }) => {
    const db = await new Promise<Database>((resolve) =>
      cluster.addClient('released', { random: new Random('released'), hasty: false, release: 'fifth' }, (client) => {
        resolve(client.db);
        return sleep(8_000);
      }),
    );
    const scan = { range: select(team, 8).range, moment: present, flags: 0 };
    return async () => (await new Pager(routerOf(db), asking(routerOf(db), {}), scan).next(10)).at;
  }),
} satisfies Record<string, Script>;

export const tryLookupScripts = (seed: number): Promise<string[]> => tryScripts(seed, Object.values(lookupScripts));
