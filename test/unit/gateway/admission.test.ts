import { expect, it } from 'vitest';
import { Handler } from '../../../client/gateway/handler/handler.ts';
import { routerOf } from '../../../client/router-of.ts';
import { increment, send, tableNamed } from '../../sim/gateway/requests.ts';
import { upTo } from '../queues/helpers.ts';
import { invocation, withGateway } from './simulated.ts';

const get = (S: string, TableName = 'account') => ({ TableName, Key: { id: { S } } });
const batch = (from: number, table = 'account') => ({
  RequestItems: { [table]: { Keys: upTo(100).map((i) => get(`${from + i}`).Key) } },
});

/** The key stays held, because the joined database never answers its commit. */
function hold(db, key) {
  const down = () => Promise.reject(new Error('the database is unreachable'));
  return new Promise<void>((onCommit, reject) => {
    const finish = () => {
      onCommit();
      return down();
    };
    const begin = async () => ({ handle: {}, prepare: async () => {}, finish, release() {} });
    db.transaction(async (tx) => {
      await tx.join({
        name: 'billing',
        decides: true,
        begin,
        outcome: down,
        commit: down,
        rollback: down,
        pending: async () => [],
      });
      tx.set(key, {});
    }).catch(reject);
  });
}

it.each([
  ['BatchGetItem', batch(0), 10],
  ['GetItem', get('17'), 900],
  ['TransactGetItems', { TransactItems: [{ Get: get('17') }] }, 300],
  ['BatchGetItem', { RequestItems: { account: { Keys: [get('17').Key] } } }, 300],
  ['UpdateItem', increment('17'), 300],
  ['Scan', { TableName: 'account' }, 100],
  ['TransactWriteItems', { TransactItems: [{ Update: increment('17') }] }, 300],
])('requests of %s that wait for a held key delay no other key, table or user', (operation, body, count) =>
  withGateway({ users: {} }, async ({ db, call, userOf, sleep, now }) => {
    await call('CreateTable', tableNamed('other'));
    const ann = await userOf('ann', 'account');
    await hold(db, ['account', '17']);
    const results = [];
    for (let i = 0; i < count; i++) void call(operation, body).then(({ result }) => results.push(result));
    await sleep(300);
    const startMs = now();
    for (const request of [
      ['GetItem', get('free')],
      ['UpdateItem', increment('free')],
      ['Scan', { TableName: 'other' }],
      ['BatchGetItem', batch(0, 'other')],
      ['BatchGetItem', batch(100), ann],
    ])
      expect(await call(...request)).toMatchObject({ result: 'ok' });
    expect(now() - startMs).toBeLessThan(500);
    expect(results).toEqual(Array(Math.max(0, count - 768)).fill('ThrottlingException'));
  }),
);

it.each([2, 8])('batches that wait for held keys in %i tables leave room for another user', (count) =>
  withGateway({ users: {} }, async ({ db, call, userOf, sleep, now }) => {
    const ann = await userOf('ann', 'account');
    const tables = upTo(count).map((i) => `held${i}`);
    for (const table of tables) await call('CreateTable', tableNamed(table));
    for (const table of tables) await hold(db, [table, '17']);
    for (const table of tables) {
      const items = upTo(100).map((i) => get(`${i}`, table));
      for (let i = 0; i < 3; i++) void call('BatchGetItem', batch(0, table));
      void call('TransactGetItems', { TransactItems: items.map((Get) => ({ Get })) });
      void call('TransactWriteItems', { TransactItems: items.map((Delete) => ({ Delete })) });
    }
    await sleep(300);
    const startMs = now();
    expect(await call('BatchGetItem', batch(0), ann)).toMatchObject({ result: 'ok' });
    expect(await call('GetItem', get('free'))).toMatchObject({ result: 'ok' });
    if (count === 2) await call('BatchGetItem', batch(0));
    expect(now() - startMs).toBeLessThan(500);
  }),
);

it('serves 200 callers of one item through two gateways, although their turn comes after the timeout', () =>
  withGateway(
    {
      nodes: 3,
      distances: [
        ['n1', ['n2', 'n3'], 30],
        ['n2', 'n3', 30],
      ],
    },
    async ({ db, cluster, handler }) => {
      const gateways = [handler, new Handler(routerOf(db).environment, () => cluster.connect({ timeoutMs: 2_000 }))];
      const answers = await Promise.all(
        upTo(200).map((i) => send(gateways[i % 2], 'UpdateItem', increment('a'), invocation(`${i}`))),
      );
      expect(answers.filter(({ result }) => result !== 'ok').map(({ message }) => message)).toEqual([]);
      expect(await db.get(['account', 'a'])).toEqual({ n: 200 });
    },
  ));
