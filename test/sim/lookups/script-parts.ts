/** The spaces and steps that the scripted lookups share. */
import assert from 'node:assert/strict';
import { claimsOf } from '../../../client/data/spaces/claims.ts';
import { knownRecord } from '../../../client/data/spaces/records.ts';
import { claimFor } from '../../../client/formats/space-record.ts';
import {
  featurePrefix,
  space,
  tenant,
  type Database,
  type Key,
  type ListOptions,
  type Row,
  type Transaction,
} from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { readAt } from '../../../client/ranges/point-read.ts';
import { select } from '../../../client/ranges/selector.ts';
import { routerOf } from '../../../client/router-of.ts';
import { ticksPerMs } from '../../../client/wire/instants.ts';
import { fieldsOf, namesOf } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { allOf } from '../../../node/testing/plan/releases.ts';
import type { Scene, Script } from '../planted/blocks/scripted.ts';

export type User = { email: string; team?: number; visits?: number };
export const users = (more: { version?: number; unique?: 'email'[] } = {}) =>
  space<User, 'email' | 'team'>('user', {
    by: { email: (row) => row.email, team: (row) => row.team },
    unique: ['email'],
    ...more,
  });
export const plain = users();
export const versioned = users({ version: 1 });
export const team = versioned.by.team.equals(1);
export const org = tenant<[number]>('org');
export const notes = org.space<string, 'text'>('note', { by: { text: (text) => text } });
export const threeGroups = { nodes: 3, replicationFactor: 1, partitions: 8 };
export const alone = { nodes: 1, replicationFactor: 1 };
/** There, `plain` shares its space with plain keys. */
export const atLevel6 = (shape: typeof alone): NonNullable<Script['shape']> => ({
  ...shape,
  releases: { ...allOf('present', shape.nodes), nodes: Array.from({ length: shape.nodes }, () => 'sixth') },
});

export const visit = async (tx: Transaction, key: Key): Promise<void> =>
  tx.set(key, { ...(await tx.get<User>(key)), visits: 1 });
export const fill = (db: Database, count: number): Promise<unknown> =>
  db.setMany(Array.from({ length: count }, (_, id) => [versioned(id), { email: `${id}`, team: 1 }]));

export async function entriesAt(db: Database, { version }: { version: number }): Promise<number> {
  const entries = await db.list({ startsWith: featurePrefix('index', 'user') }).toArray();
  return entries.filter((entry) => entry.version === version).length;
}

/** The list grows with each further request. */
export function readRequestsIn(cluster: Scene['cluster']): Tag[] {
  const requests: Tag[] = [];
  const counted: readonly Tag[] = [Tag.get, Tag.read, Tag.getAt, Tag.range, Tag.commit];
  cluster.rules.push({
    received: ({ message: [tag] }) => void (counted.includes(tag) && requests.push(tag)),
    sent() {},
  });
  return requests;
}

/** Updates a row at a version that the nodes of other groups have not reached. */
export async function updateAhead(db: Database, id: number): Promise<number> {
  const now = (await db.set(versioned(id), { email: `${id}`, team: 1 })).version;
  await readAt(routerOf(db), encodeKey(versioned(id)), { at: now + 900 * ticksPerMs, line: null }, {});
  await db.transaction((tx) => visit(tx, versioned(id)));
  return (await db.entry(versioned(id)))!.version;
}

/** `covers` returns the timestamp of a lookup. */
export function aheadOfIndex(prepare: (scene: Scene) => Promise<() => Promise<number | undefined>>): Script {
  return {
    shape: threeGroups,
    async run(scene) {
      const { db, sleep } = scene;
      await fill(db, 4);
      const covers = await prepare(scene);
      for (let id = 0; id < 4; id++) {
        await sleep(1_000);
        const version = await updateAhead(db, id);
        assert((await covers())! >= version, `the lookup misses the update of row ${id}`);
      }
    },
  };
}

export const timestampOf =
  (options: ListOptions) =>
  async ({ db }: Scene) =>
  async () => {
    const list = db.list(team, options);
    await list.toArray();
    return list.at;
  };

/** `read` returns rows 0 to 3, of which a different one has just been updated each time. */
export const seesUpdates = (read: (db: Database) => Promise<Row<User>[]>, rows = 4): Script => ({
  shape: threeGroups,
  async run({ db, sleep }) {
    await fill(db, rows);
    for (let id = 0; id < 4; id++) {
      await sleep(1_000);
      const version = await updateAhead(db, id);
      assert.equal((await read(db))[id]?.version, version, `the lookup misses the update of row ${id}`);
    }
  },
});

/** Deletes the first row at various moments of `first`. The second has been updated on a node that the page does not need. */
export const movesUp = ({ isStateAhead }: { isStateAhead: boolean }): Script => ({
  shape: { ...threeGroups, nodes: 5 },
  async run({ db, sleep }) {
    const router = routerOf(db);
    const nodeOf = (key: string) => router.groupOf(router.partitionOf(key))[0];
    const { range, lookup } = select(team, threeGroups.partitions);
    const { stateKey } = lookup!.index;
    const used = new Set([nodeOf(range.from), nodeOf(encodeKey(stateKey))]);
    const [head, next] = Array.from({ length: 50 }, (_, id) => id).filter((id) => {
      const node = nodeOf(encodeKey(versioned(id)));
      return !used.has(node) && used.add(node);
    }) as [number, number];
    for (let delayMs = 0; delayMs < 4; delayMs += 0.125) {
      const { version: now } = await db.set(versioned(head), { email: 'head', team: 1 });
      await sleep(1_500);
      const version = await updateAhead(db, next);
      if (isStateAhead) {
        await readAt(router, encodeKey(stateKey), { at: now + 2_000 * ticksPerMs, line: null }, {});
        await db.transaction(async (tx) => {
          claimsOf(tx.footprint).addExplicit('user', claimFor(knownRecord(router, 'user')!));
          tx.set(stateKey, await tx.get(stateKey));
        });
      }
      const deleting = sleep(delayMs).then(() => db.delete(versioned(head)));
      const [row] = await Promise.all([sleep(2).then(() => db.first(team)), deleting]);
      if (row?.key[1] !== head) assert.equal(row?.version, version, 'first misses the update of the next row');
      await sleep(1_000);
    }
  },
});

/** Leaves the entries of these rows behind. */
export async function deletePlainly(db: Database, ids: number[]): Promise<void> {
  await db.setMany(ids.map((id) => [plain(id), { email: `gone${id}`, team: 1 }]));
  for (const id of ids) await db.delete(['user', id]);
}

/** Returns the kinds of scans of rows that the nodes make from now on. */
export function rowScansIn(cluster: Scene['cluster']): Set<'keys' | 'space'> {
  const scans = new Set<'keys' | 'space'>();
  cluster.rules.push({
    received({ message }) {
      if (message[0] === Tag.scan && fieldsOf(message).from.startsWith(encodeKey(['user'])))
        scans.add('keys' in namesOf(message) ? 'keys' : 'space');
    },
    sent() {},
  });
  return scans;
}
