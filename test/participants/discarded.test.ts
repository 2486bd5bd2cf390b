/** Writes that a mistaken recovery or a restore has discarded are reported, kept, and can be completed. */
import { expect, it } from 'vitest';
import { restoreCluster } from '../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../client/backup/take.ts';
import { featurePrefix, queue, space } from '../../client/index.ts';
import { clusterStore, http, tccService } from '../../client/participants/http.ts';
import { featureMark } from '../../client/wire/placement/feature-range.ts';
import { encodeValue } from '../../client/wire/values/values.ts';
import { QueueKeys } from '../../client/jobs/queue/rows/rows.ts';
import { simulate } from '../../node/testing/index.ts';
import { MemoryDisk } from '../sim/memory-folder.ts';
import { strand } from '../sim/planted/held-keys.ts';
import { inCluster } from '../unit/backup/scene.ts';

const statesOf = ({ open }) => open.map(({ state }) => state);
const holdRows = { startsWith: [[featureMark, 'hold']] };

it('the right database finds a mistaken rollback, and an operator completes it once', () =>
  inCluster(async ({ db, cluster, sleep }) => {
    const mails = queue<string>('mails');
    const sent = [];
    const stock = cluster.database('stock').participant(db);
    db.work(mails, ({ message }) => void sent.push(message));
    await db.set('old', 1);
    const { branch, report } = await strand(db, async (tx) => {
      await (await tx.join(stock)).add('n', 1);
      tx.add('n', 5);
      tx.delete('old');
      for (const i of [0, 1]) tx.set(['large', i], String(i).repeat(400_000));
      tx.enqueue(mails, 'receipt');
    });
    expect(statesOf(await report('rollback'))).toEqual([]);
    await db.participants.recover(stock);
    cluster.crash('n1');
    await cluster.calm();
    expect(statesOf(await report('commit'))).toEqual(['damaged']);
    expect(await db.participants.discarded(branch)).toContainEqual({ key: 'n', value: 5, changed: false });
    await db.participants.decide(branch, 'commit');
    expect(await db.get('n')).toBe(5);
    expect(await db.get('old')).toBeUndefined();
    expect(await db.get(['large', 1])).toBe('1'.repeat(400_000));
    expect(statesOf(await report('commit'))).toEqual([]);
    await expect(db.participants.decide(branch, 'commit')).rejects.toThrow('is not deciding');
    const { open } = await db.participants.recover(stock);
    expect(open).toMatchObject([{ state: 'damaged' }]);
    await db.participants.forget(stock, open[0].branch);
    await sleep(3_000);
    expect(sent).toEqual(['receipt']);
  }));

it.each([
  ['keep', { raised: 11, deleted: undefined, untouched: 2 }],
  ['overwrite', { raised: 2, deleted: 2, untouched: 2 }],
])('later changes are refused by default, and an operator can %s them', (changed, expected) =>
  inCluster(async ({ db }) => {
    const keys = Object.keys(expected);
    for (const key of keys) await db.set(key, 1);
    const { branch, report } = await strand(db, (tx) => keys.forEach((key) => tx.add(key, 1)));
    await report('rollback');
    await db.add('raised', 10);
    await db.delete('deleted');
    await expect(db.participants.decide(branch, 'commit')).rejects.toThrow('--changed keep');
    expect(await db.get('untouched')).toBe(1);
    await db.participants.decide(branch, 'commit', { changed });
    for (const key of keys) expect(await db.get(key)).toBe(expected[key]);
  }),
);

it.each(['commit', 'rollback'])('a full transaction keeps the proof of its start after a report of %s', (decision) =>
  inCluster(async ({ db }) => {
    const proof = new QueueKeys(queue('mails')).proof('p');
    let count;
    const { branch, report } = await strand(db, (tx) => {
      tx.footprint.writeExtra(proof, encodeValue(true));
      // The branch's record is the last key.
      for (count = 0; tx.keyCount < 999; count++) tx.set([['rows'], count], 1);
    });
    await report(decision);
    if (decision === 'rollback') await db.participants.decide(branch, 'commit');
    expect([await db.get(proof), await db.count([['rows']])]).toEqual([true, count]);
  }),
);

const user = (version, by = {}) => space('user', { version, by: { email: 'email', ...by }, unique: ['email'] });
const withCity = user(2, { city: 'city' });

it.each([
  ['nothing', () => {}],
  ['a new index', (db) => db.migrate(withCity)],
  ['a taken unique value', (db) => db.set(withCity(3), { email: 'bob' })],
])('the indexes of a versioned space stay right after %s', (event, happen) =>
  inCluster(async ({ db }) => {
    await db.set(user(1)(1), { email: 'ann' });
    const { branch, report } = await strand(db, (tx) => {
      tx.set(withCity(2), { email: 'bob', city: 'Oslo' });
      tx.set('other', 1);
    });
    await report('rollback');
    await happen(db);
    const refusal = await db.participants.decide(branch, 'commit', { changed: 'overwrite' }).then(() => '', String);
    expect(refusal).toMatch(event === 'nothing' ? /^$/ : /indexes of its space/);
    if (refusal !== '') await db.participants.decide(branch, 'commit', { changed: 'keep' });
    expect([await db.has(withCity(2)), await db.get('other')]).toEqual([event === 'nothing', 1]);
    expect(await db.count(withCity.by.email.range())).toBe(await db.count(withCity));
  }),
);

it('a migration indexes a row that was held when it began', () =>
  inCluster(async ({ db, sleep }) => {
    await db.set(user(1)(1), { email: 'ann' });
    const { report } = await strand(db, (tx) => tx.set(user(1)(2), { email: 'bob', city: 'Oslo' }));
    await Promise.all([db.migrate(withCity), sleep(2_000).then(() => report('commit'))]);
    expect(await db.count(withCity.by.city.equals('Oslo'))).toBe(1);
  }));

it('a transaction of the most keys is kept for a day, and can be completed', () =>
  inCluster(async ({ db }) => {
    const { branch, report } = await strand(db, (tx) => {
      for (let i = 0; i < 999; i++) tx.set([['many'], i], i);
    });
    await report('rollback');
    const { expiresAt: inADay } = await db.set('day', 1, { expireInMs: 86_400_000 }).then(() => db.entry('day'));
    const [{ expiresAt }] = await db.list(holdRows).toArray();
    expect(Math.abs(inADay - expiresAt)).toBeLessThan(5_000);
    await db.participants.decide(branch, 'commit');
    expect(await db.count([['many']])).toBe(999);
    expect(await db.count(holdRows)).toBe(0);
  }));

it.each(['commit', 'rollback'])(
  'a call that recovery overtakes with a %s resolves only with its keys',
  async (answer) => {
    const rights = [featurePrefix('participant', 'billing')];
    const access = { roles: { join: { read: rights, write: [...rights, ['n']] } }, users: { helper: ['join'] } };
    await simulate({ nodes: 1, ...access }, async ({ db, cluster }) => {
      const database = cluster.database('billing');
      const helper = await cluster.connect({ user: 'helper' });
      const [billing, other] = [db, helper].map((each) => database.participant(each, { prepare: false }));
      other.outcome = async () => answer;
      other.remembersCommit = async () => answer === 'commit';
      const begin = billing.begin.bind(billing);
      let name;
      billing.begin = async (...args) => {
        [name] = args;
        const branch = await begin(...args);
        const finish = branch.finish.bind(branch);
        branch.finish = (decision) => finish(decision).finally(() => helper.participants.recover(other));
        return branch;
      };
      const error = await db
        .transaction((tx) => tx.join(billing).then(() => void tx.set('n', 1)))
        .catch((thrown) => thrown);
      const seen = { code: error?.code, n: await db.get('n'), states: statesOf(await db.participants.list()) };
      expect(seen).toEqual(
        answer === 'commit' ? { n: 1, states: [] } : { code: 'outcome-unknown', states: ['damaged'] },
      );
      await expect(helper.participants.discarded(name)).rejects.toMatchObject({ code: 'not-allowed' });
      await expect(helper.participants.decide(name, 'commit')).rejects.toMatchObject({ code: 'not-allowed' });
    });
  },
);

it.each(['a bulk load', 'transactions'])('writes can be completed after a restore by %s', async (way) => {
  const branches = {};
  const backup = await inCluster(async ({ db, raw }) => {
    for (const key of ['discarded', 'held', 'forgotten']) {
      await db.set(key, 1);
      const { branch, report } = await strand(
        db,
        (tx) => (tx.add(key, 1), tx.set([key, 'large'], 'x'.repeat(520_000))),
        key,
      );
      branches[key] = branch;
      if (key === 'discarded') await report('rollback');
    }
    return takeBackup(raw, new MemoryDisk().folder('b'));
  });
  await inCluster(
    async ({ db, raw, cluster }) => {
      await db.count([]);
      if (way === 'transactions') cluster.crash('n3');
      await restoreCluster(raw, backup);
      await db.participants.decide(branches.held, 'commit');
      expect(await db.get('held')).toBe(2);
      await expect(db.participants.decide(branches.discarded, 'commit')).rejects.toThrow('may have changed');
      await db.participants.decide(branches.discarded, 'commit', { changed: 'overwrite' });
      expect(await db.get('discarded')).toBe(2);
      const participant = cluster.database('forgotten').participant(db, { prepare: false });
      participant.forget = () => Promise.reject(new Error('the original needs the marker'));
      await db.participants.forget(participant, branches.forgotten);
      expect(statesOf(await db.participants.list())).toEqual([]);
      expect(await db.count(holdRows)).toBe(0);
    },
    { nodes: 3, seed: 2 },
  );
});

it.each([1, 3])('every call that waits for a held key names the branch, on %i nodes', async (nodes) => {
  await simulate({ nodes }, async ({ db }) => {
    const { branch } = await strand(db, (tx) => tx.set(['n', 1], 1));
    for (const options of [{ timeoutMs: 300 }, { timeoutMs: 1_000 }, { timeoutMs: 5_000 }]) {
      const calls = {
        get: () => db.get(['n', 1], options),
        getMany: () =>
          db.getMany(
            [
              ['n', 0],
              ['n', 1],
            ],
            options,
          ),
        list: () => db.list(['n'], options).toArray(),
        count: () => db.count(['n'], options),
        set: () => db.set(['n', 1], 2, options),
        read: () => db.transaction((tx) => tx.get(['n', 1]), options),
        listed: () => db.transaction((tx) => tx.list(['n']).toArray(), options),
      };
      for (const [name, call] of Object.entries(calls)) {
        const error = await call().catch((thrown) => thrown);
        expect.soft(error.details.held, `${name}: ${error.message}`).toBe(branch);
      }
    }
  });
});

it('the right service clears the damage that a copy of it has reported', () =>
  inCluster(async ({ db, cluster }) => {
    const serviceAt = (store, losesAnswers = false) => {
      const service = tccService(clusterStore(db, store), { try() {}, confirm() {}, cancel() {} });
      const fetch = async ({ pathname }, request) => {
        const { status, body } = await service.respond(pathname.slice(1), JSON.parse(request.body));
        return {
          status: losesAnswers && pathname === '/confirm' ? 502 : status,
          text: async () => JSON.stringify(body),
        };
      };
      return http('http://127.0.0.1', { name: 'seats', fetch });
    };
    const client = await cluster.connect();
    await client.transaction(async (tx) => (await tx.join(serviceAt('original', true))).try('12A'));
    await client.close();
    expect(statesOf(await db.participants.recover(serviceAt('copy')))).toEqual(['damaged']);
    expect(statesOf(await db.participants.recover(serviceAt('original')))).toEqual([]);
  }));

it.each([
  ['get', (db) => db.get(['n', 1])],
  ['list', (db) => db.list(['n']).toArray()],
  ['transaction', (db) => db.transaction((tx) => Promise.all([0, 1].map((i) => tx.get(['n', i]))))],
])('calls of %s that wait for a held key take no capacity from another client', (_, call) =>
  simulate({ nodes: 1 }, async ({ db, cluster, sleep, now }) => {
    await strand(db, (tx) => tx.set(['n', 1], 1));
    const clients = await Promise.all(Array.from({ length: 20 }, () => cluster.connect()));
    for (const client of clients) for (let i = 0; i < 30; i++) call(client).catch(() => {});
    await sleep(50);
    const startMs = now();
    await Promise.all(Array.from({ length: 30 }, (_each, i) => db.count(['free', i])));
    expect(now() - startMs).toBeLessThan(200);
  }),
);
