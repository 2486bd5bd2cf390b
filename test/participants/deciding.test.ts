/** A participant whose commit decides, with simulated databases. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { restoreCluster } from '../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../client/backup/take.ts';
import { featurePrefix, queue, saga, type BranchReport, type Transaction } from '../../client/index.ts';
import { featureFamily } from '../../client/keys/feature-keys.ts';
import { featureMark } from '../../client/wire/placement/feature-range.ts';
import { HoldIndex } from '../../node/store/hold-index.ts';
import { participantConformance, simulate } from '../../node/testing/index.ts';
import { MemoryDisk } from '../sim/memory-folder.ts';
import { tryScripts } from '../sim/planted/blocks/scripted.ts';
import { runDecidingBank } from '../sim/planted/deciding-bank.ts';
import { heldKeyScripts, strand } from '../sim/planted/held-keys.ts';
import { inCluster } from '../unit/backup/scene.ts';
import { valuesOf } from '../unit/ledger/helpers.ts';

const unprepared = { prepare: false };
const briefly = { timeoutMs: 1_500 };
const statesOf = ({ open }: BranchReport): string[] => open.map(({ state }) => state).sort();

// The evacuation is among the long tests.
const scripts = Object.entries(heldKeyScripts).filter(([name]) => !name.includes('evacuation'));

it.each(scripts)('keys stay held through %s', async (_name, script) => {
  expect(await tryScripts(1, [script])).toEqual([]);
});

it('a restarted node finds a hold without reading the tombstones of all earlier ones', () =>
  inCluster(async ({ db, cluster, sleep }) => {
    const billing = cluster.database('billing').participant(db, unprepared);
    const join = async (count: number): Promise<void> => {
      for (let left = count; left > 0; left -= 10)
        await Promise.all(Array.from({ length: 10 }, () => db.transaction((tx) => tx.join(billing))));
    };
    const neighbour = [featureFamily('participant', 'billing'), 'in the partition of the holds'];
    await join(200);
    await strand(db, (tx) => tx.set(neighbour, 1), 'other');
    await join(200);
    await sleep(25_000);
    cluster.crash('n1');
    const changed = vi.spyOn(HoldIndex.prototype, 'changed');
    onTestFinished(() => changed.mockRestore());
    await cluster.calm();
    await expect(db.set(neighbour, 2, { timeoutMs: 5_000 })).rejects.toThrow('dtp_other');
    expect(changed.mock.calls.length).toBeLessThan(150);
  }));

it('the bank stays exact', async () => {
  const { failures, fates } = await runDecidingBank(1);
  expect(failures).toEqual([]);
  expect(new Set(fates).size).toBe(3);
});

describe('a deciding participant', () => {
  it('conforms', () =>
    inCluster(async ({ db, cluster, sleep }) => {
      const database = cluster.database('billing');
      const create = () => database.participant(db, unprepared);
      const count = (id: string): number => database.get(id) ?? 0;
      expect(await participantConformance({ create, write: (sql, id) => sql.add(id, 1), count, sleep })).toHaveLength(
        2,
      );
    }));

  it('commits nothing after a second one, a crossed bound or too many bytes', () =>
    inCluster(async ({ db, cluster }) => {
      const database = cluster.database('billing');
      const [billing, stock] = [database, cluster.database('stock')].map((each) => each.participant(db, unprepared));
      const run = (work: (tx: Transaction) => unknown): Promise<unknown> =>
        db.transaction(async (tx) => (await tx.join(billing)).add('n', 1).then(() => work(tx)));
      const large = (count: number) => (tx: Transaction) => {
        for (let i = 0; i < count; i++) tx.set(['large', i], 'x'.repeat(400_000));
      };
      await expect(run((tx) => tx.join(stock).catch(() => {}))).rejects.toThrow('neither can "billing"');
      await expect(run((tx) => tx.add('n', -1, { min: 0 }))).rejects.toThrow(/min/);
      await expect(run(large(6))).rejects.toMatchObject({ code: 'transaction-too-large' });
      expect([database.get('n'), database.locked, await db.count([])]).toEqual([undefined, [], 0]);
      await run(large(5));
      expect(await db.get(['large', 4])).toHaveLength(400_000);
      expect(await db.count({ startsWith: [[featureMark, 'hold']] })).toBe(0);
    }));

  it('names the cause of its retries at the deadline, and never the ID of its hold', () =>
    inCluster(async ({ db, cluster, sleep }) => {
      const billing = cluster.database('billing').participant(db, unprepared);
      const retried = db.transaction((tx) => tx.attempt().retry(new Error('database is locked')), briefly);
      await expect(retried).rejects.toThrow('the last failure was: database is locked');
      const begin = billing.begin.bind(billing);
      billing.begin = async (...args) =>
        Object.assign(await begin(...args), { finish: () => sleep(2_000).then(() => 'rollback') });
      const error = await db
        .transaction((tx) => tx.join(billing).then(() => tx.add('n', 1)), briefly)
        .catch((thrown) => thrown);
      expect([error.code, error.details.transaction, await db.get('n')]).toEqual([
        'outcome-unknown',
        undefined,
        undefined,
      ]);
    }));

  it('does not report a rollback because recovery has deleted the marker', () =>
    inCluster(async ({ db, cluster, sleep }) => {
      const database = cluster.database('billing');
      const client = await cluster.connect();
      database.once('after', 'commit', () => {
        cluster.pause('c2', 1_000);
        database.crash();
        database.restart();
        void sleep(10).then(() => db.participants.recover(database.participant(db, unprepared)));
      });
      const call = client.transaction((tx) =>
        tx.join(database.participant(client, unprepared)).then(() => tx.add('n', 1)),
      );
      await expect(call).rejects.toMatchObject({ code: 'outcome-unknown' });
      expect(await db.get('n')).toBe(1);
    }));

  it('is recovered only by a user with rights to the keys, and soon after a transaction meets them', async () => {
    const rights = [featurePrefix('participant', 'billing')];
    const roles = { join: { read: rights, write: rights }, shop: { read: [['n']], write: [['n']] } };
    await simulate(
      { nodes: 1, roles, users: { shop: ['join', 'shop'], helper: ['join'] } },
      async ({ cluster, sleep }) => {
        const database = cluster.database('billing');
        const shop = await cluster.connect({ user: 'shop' });
        const helper = await cluster.connect({ user: 'helper' });
        const add = (db: typeof shop): Promise<void> =>
          db.transaction((tx) => tx.join(database.participant(db, unprepared)).then(() => tx.add('n', 1)), briefly);
        const die = async (): Promise<void> => {
          const client = await cluster.connect({ user: 'shop' });
          database.once('after', 'commit', () => cluster.crashClient(client));
          await Promise.race([add(client), sleep(300)]);
        };
        await add(shop);
        await die();
        const recoverer = database.participant(helper);
        const [{ branch }] = (await helper.participants.list(recoverer)).open;
        await expect(helper.participants.decide(branch, 'rollback')).rejects.toThrow('needs admin');
        const left = [{ branch, reason: expect.stringContaining('may not write the keys') }];
        expect(await helper.participants.recover(recoverer)).toMatchObject({ open: left, finished: [] });
        const { finished } = await shop.participants.recover(database.participant(shop, unprepared));
        expect(finished).toMatchObject([{ branch, decision: 'commit' }]);
        await expect(add(helper)).rejects.toMatchObject({ code: 'not-allowed' });
        await helper.close();
        await die();
        await add(shop);
        expect(await shop.get('n')).toBe(4);
      },
    );
  });
});

describe('while the database is unreachable', () => {
  it('errors name the branch, and snapshots, watches, other jobs and the ledger go on', () =>
    inCluster(async ({ db, sleep }) => {
      const mails = queue<string>('mails');
      const ran = [] as string[];
      const watched = [] as string[];
      const order = saga('order', [{ name: 'ship', action: () => void ran.push('saga') }]);
      await db.ledger.add('n');
      await db.set(['n', 0], 0, { expireInMs: 500 });
      db.work(mails, ({ message }) => void ran.push(message));
      db.runSaga(order);
      void (async () => {
        for await (const { changes } of db.watch(['n'])) watched.push(changes.map(({ key }) => key[1]).join());
      })();
      const { branch, report } = await strand(db, (tx) => {
        for (const i of [0, 1]) tx.set(['n', i], 1);
        tx.enqueue(mails, 'held');
        tx.startSaga(order, null);
      });
      await expect(db.get(['n', 1], briefly)).rejects.toThrow(branch);
      await expect(db.set(['n', 1], 5, briefly)).rejects.toThrow(branch);
      await expect(db.list(['n'], briefly).toArray()).rejects.toThrow(branch);
      await expect(db.set([[featureMark, 'hold', '0'], 'x'], 1)).rejects.toMatchObject({ code: 'not-allowed' });
      await db.transaction((tx) => (tx.set(['n', 2], 1), tx.enqueue(mails, 'other')));
      const snapshot = await db.snapshot();
      expect(await snapshot.count(['n'])).toBe(2);
      await sleep(1_000);
      expect(ran).toEqual(['other']);
      await report('commit');
      await sleep(2_000);
      expect([ran.sort(), watched.filter(Boolean)]).toEqual([
        ['held', 'other', 'saga'],
        ['2', '0,1'],
      ]);
      expect(await snapshot.count(['n'])).toBe(2);
      expect(await valuesOf(db, ['n', 0])).toEqual([0, 1]);
    }));

  it.each([
    ['commit', 'commit'],
    ['commit', 'rollback'],
    ['rollback', 'commit'],
    ['rollback', 'rollback'],
  ] as const)('an operator can %s, and a %s of the database is compared with that', (byHand, actual) =>
    inCluster(async ({ db, cluster }) => {
      const database = cluster.database('stock');
      const stock = database.participant(db);
      const { branch, report } = await strand(db, async (tx) => tx.set('n', await (await tx.join(stock)).add('n', 1)));
      expect(statesOf(await db.participants.list())).toEqual(['deciding', 'waiting']);
      await expect(db.participants.giveUp(branch)).rejects.toThrow('--commit or --rollback');
      await db.participants.decide(branch, byHand);
      await expect(db.participants.decide(branch, actual)).rejects.toMatchObject({ code: 'change-refused' });
      await db.participants.recover(stock);
      const expected = byHand === 'commit' ? 1 : undefined;
      expect([await db.get('n'), database.get('n'), database.locked]).toEqual([expected, expected, []]);
      expect(statesOf(await report(actual))).toEqual(byHand === actual ? [] : ['damaged']);
    }),
  );

  it.each(['a bulk load', 'transactions'])('a backup restored by %s has the keys free and unchanged', async (way) => {
    const backup = await inCluster(async ({ db, raw }) => {
      await db.set('n', 1);
      await strand(db, (tx) => tx.add('n', 1));
      return takeBackup(raw, new MemoryDisk().folder('b'));
    });
    await inCluster(
      async ({ db, raw, cluster }) => {
        await db.count([]);
        if (way === 'transactions') cluster.crash('n3');
        await restoreCluster(raw, backup);
        expect((await db.add('n', 10)).value).toBe(11);
        const { open } = await db.participants.list();
        expect(open).toMatchObject([{ state: 'other-timeline', reason: expect.not.stringContaining('hold') }]);
      },
      { nodes: 3, seed: 2 },
    );
  });
});
