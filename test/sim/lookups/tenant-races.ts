/** Races of tenants whose window is too short for drawn faults. Each resolves to what has gone wrong. */
import { tenant, type Database, type Transaction } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { readAt } from '../../../client/ranges/point-read.ts';
import { routerOf } from '../../../client/router-of.ts';
import { readCopy } from '../../../client/data/spaces/records.ts';
import { ticksPerMs } from '../../../client/wire/instants.ts';
import { simulate } from '../../../node/testing/index.ts';

const org = tenant('org');
const first = org.space<string, 'text'>('note', { by: { text: (text) => text } });
const second = org.space<string>('note', { version: 2 });
const calls = { timeoutMs: 60_000 };

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'success',
    (error) => error.code,
  );
const unless = (actual: unknown, expected: unknown, symptom: string): string[] =>
  actual === expected ? [] : [`${symptom}: ${String(actual)}`];

async function dropIndexAndWrite(db: Database): Promise<void> {
  await db.migrate(second);
  await db.transaction((tx) => void (tx.set(second.in('a')(2), 'x'), tx.set('written', true)));
}

async function overtakenLookup(then: (tx: Transaction, overtake: () => Promise<void>) => unknown): Promise<string[]> {
  const { result } = await simulate({ nodes: 1 }, async ({ db, cluster }) => {
    const other = await cluster.connect();
    await db.set(first.in('a')(1), 'y');
    return codeOf(
      db.transaction(async (tx) => {
        await tx.count(first.in('a').by.text.equals('x'));
        await then(tx, () => dropIndexAndWrite(other));
      }, calls),
    );
  });
  return unless(result, 'index-not-built', 'stale-lookup');
}

export const tenantRaces = {
  'an index is dropped between a lookup and a later read': () =>
    overtakenLookup((tx, overtake) => overtake().then(() => tx.get('written'))),

  'an index is dropped while a commit is on its way': () =>
    overtakenLookup((tx, overtake) => {
      tx.set('none found', true);
      tx.attempt().beforeCommit('prepare', overtake);
    }),

  'a node that has no replica of an erased tenant coordinates a write to it': async () => {
    const { result } = await simulate({ nodes: 6 }, async ({ db }) => {
      const ids = ['a', 'b', 'c'];
      await db.migrate(second);
      for (const id of ids) await db.erase(org(id));
      const write = (id: string, n: number) =>
        db.transaction((tx) => void (tx.set(['plain', n], 1), tx.set(second.in(id)(n), 'x')));
      return Promise.all(ids.flatMap((id) => Array.from({ length: 12 }, (_, n) => codeOf(write(id, n)))));
    });
    return result.flatMap((code) => unless(code, 'tenant-erased', 'late-write'));
  },

  'a row is created again while its tenant is being deleted': async () => {
    const { result } = await simulate({ nodes: 1 }, async ({ db, cluster }) => {
      const other = await cluster.connect();
      await other.set(first.in('a')(1), 'old');
      cluster.slow(['c1'], 100);
      let created: Promise<unknown> | undefined;
      await db.deleteAll(org('a'), { onProgress: () => void (created = other.set(first.in('a')(1), 'new')) });
      await created;
      return other.reindex(first, { dryRun: true });
    });
    return unless(Object.values(result).join(), '1,0,0', 'wrong-entries');
  },

  'a node that is cut off is asked for the record of a space': async () => {
    const { result } = await simulate({ nodes: 3 }, async ({ db, cluster }) => {
      const other = await cluster.connect();
      await db.migrate(first);
      cluster.partition(['n3', 'c2'], ['n1', 'n2', 'c1']);
      await db.migrate(second, calls);
      return codeOf(readCopy(routerOf(other), 'org/note', { timeoutMs: 3_000 }));
    });
    return result === 'success' ? ['stale-record: a minority has answered'] : [];
  },

  'a row of a later page is updated at a version that the group of a global entry has not reached': async () => {
    const user = org.space<{ team: number }, 'team'>('user', { by: { team: (row) => row.team }, global: ['team'] });
    const { result } = await simulate({ nodes: 3, replicationFactor: 1 }, async ({ db, sleep }) => {
      const keys = [0, 1, 2, 3, 4].map((id) => user.in(id)(1));
      const missed = [] as string[];
      await db.setMany(keys.map((key) => [key, { team: 1 }]));
      for (const key of keys) {
        await sleep(1_000);
        const now = await db.set(key, { team: 1 });
        await readAt(routerOf(db), encodeKey(key), { at: now.version + 900 * ticksPerMs, line: null }, {});
        const { version } = await db.set(key, { team: 1 });
        const rows = await db.list(user.by.team.equals(1), { pageSize: 1 }).toArray();
        if (!rows.some((row) => row.version === version)) missed.push(`stale-row: ${key.join()}`);
      }
      return missed;
    });
    return result;
  },

  'an index is dropped between a lookup and a read after which the function throws': () =>
    overtakenLookup(async (tx, overtake) => {
      await overtake();
      if ((await tx.get('written')) === true) throw new Error('the written note was not found');
    }),
};

export function tryTenantRaces(seed: number): Promise<string[]> {
  const races = Object.values(tenantRaces);
  return races[seed % races.length]!();
}
