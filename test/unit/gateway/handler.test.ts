import { expect, it } from 'vitest';
import { z } from 'zod';
import { tableRights } from '../../../client/cli/security/role.ts';
import { loginsMax } from '../../../client/gateway/handler/logins.ts';
import { queue, saga, space, workflow } from '../../../client/index.ts';
import { increment, tableNamed } from '../../sim/gateway/requests.ts';
import { invocation, withGateway } from './simulated.ts';

const TableName = 'account';
const get = { TableName, Key: { id: { S: 'a' } } };
const reserved = (name: string, Item: object) => ({ TableName: `dtp.${name}`, Item });
const mails = queue('mails', z.string());
const trip = saga('trip', [{ name: 'book', action: ({ input }) => input }]);
const order = workflow('order', async (wf, input) => [input, await wf.receive('paid')]);
const exported = [mails, trip, order, null, 17];

it('commits a job, a saga, a workflow and a signal together with data, under a narrow role', () =>
  withGateway({ exported, users: {} }, async ({ db, call, userOf }) => {
    const user = await userOf(
      'shop',
      TableName,
      'dtp.queue.mails',
      'dtp.saga.trip',
      'dtp.workflow.order',
      'dtp.signal.order',
    );
    const transact = async (id: string, ...puts: object[]) =>
      call(
        'TransactWriteItems',
        { TransactItems: [...puts.map((Put) => ({ Put })), { Update: increment('a') }] },
        { ...user, ...invocation(id) },
      );
    const start = { id: { S: '17' }, input: { N: '5' } };
    const signal = reserved('signal.order', { id: start.id, channel: { S: 'paid' }, value: { BOOL: true } });
    const job = reserved('queue.mails', {
      message: { S: 'hello' },
      id: { NULL: true },
      runAt: { S: '2020-01-01 08:00:00.123456+01:00' },
    });
    expect((await transact('early', job, signal)).message).toMatch(/no run 17 of a workflow named order/);
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(
        await transact('start', job, job, reserved('saga.trip', start), reserved('workflow.order', start)),
      ).toEqual({ status: 200, result: 'ok' });
      expect((await call('PutItem', job, { ...user, ...invocation('alone') })).result).toBe('ok');
    }
    await transact('signal', signal);
    db.runSaga(trip);
    db.runWorkflow(order);
    expect(await db.sagaResult(trip, '17')).toMatchObject({ results: { book: 5 } });
    expect(await db.workflowResult(order, '17')).toMatchObject({ result: [5, true] });
    expect((await transact('signal', signal)).result).toBe('ok');
    expect((await transact('foreign', reserved('queue.other', job.Item))).result).toBe('AccessDeniedException');
    expect([await db.get([TableName, 'a']), (await db.queues.status(mails)).depth]).toEqual([{ n: 2 }, 3]);
  }));

it('names what is wrong with an item of a reserved table', () =>
  withGateway({ exported }, async ({ call }) => {
    const message = { S: 'hello' };
    const cases = [
      ['queues.mails', { message }, /reserved tables are dtp.queue.<name>/],
      ['queue.mails', { Message: message }, /no attribute Message/],
      ['queue.mails', { id: message }, /needs the attribute message/],
      ['queue.mails', { message: { N: '1' } }, /expected string/],
      ['queue.mails', { message, delayMs: { S: '5' } }, /delayMs/],
      ['queue.mails', { message, runAt: { S: '2030-01-01T08:00:00' } }, /with an offset/],
      ['saga.other', { input: message }, /--definitions/],
      ['signal.order', { id: message }, /channel/],
    ] as const;
    for (const [name, item, text] of cases)
      expect(await call('PutItem', reserved(name, item))).toMatchObject({
        status: 400,
        message: expect.stringMatching(text),
      });
  }));

const amounts = z.object({ cents: z.bigint(), rate: z.coerce.number(), email: z.string(), note: z.string() }).partial();
const account = space(TableName, amounts, { by: { email: ({ email }) => email }, unique: ['email'] });
const pay = workflow('pay', async (_wf, input) => input, { schema: amounts });

it('gives schemas the type of number that they expect, and refuses to round', () =>
  withGateway({ exported: [account, pay, queue('pay', amounts)] }, async ({ db, call }) => {
    const requests = (M: object) => [
      { TableName, Item: { ...get.Key, ...M } },
      reserved('queue.pay', { message: { M } }),
      reserved('workflow.pay', { ...get.Key, input: { M } }),
    ];
    for (const request of requests({ rate: { N: '9007199254740993' } }))
      expect((await call('PutItem', request)).message).toMatch('9007199254740993 at value.rate');
    for (const request of requests({ extra: { N: '1' } }))
      expect((await call('PutItem', request)).message).toMatch(/drop the attribute .*extra/);
    for (const request of requests({ cents: { N: '5' }, rate: { N: '1e20' } }))
      expect((await call('PutItem', request)).result).toBe('ok');
    db.runWorkflow(pay);
    expect((await db.workflowResult(pay, 'a')).result).toEqual({ cents: 5n, rate: 1e20 });
  }));

it('applies nothing of a refused batch, or says how much', () =>
  withGateway({ exported: [account] }, async ({ db, call }) => {
    await db.set(account('holder'), { email: 'taken' });
    const batch = async (bytes: number, email: object) => {
      const items = [...'abcdef'].map((S) => ({ id: { S }, note: { S: 'x'.repeat(bytes) } }));
      const requests = [...items, { id: { S: 'last' }, email }].map((Item) => ({ PutRequest: { Item } }));
      const { message } = await call('BatchWriteItem', { RequestItems: { account: requests } });
      return `${(await db.count([TableName])) - 1} rows. ${message}`;
    };
    expect(await batch(10_000, { S: 'taken' })).toMatch(/^0 rows. Key .* unique/);
    expect(await batch(200_000, { N: '1' })).toMatch(/^0 rows. The value .* expected string/);
    expect(await batch(200_000, { S: 'taken' })).toMatch(/^6 rows. Only the first 6 requests .* unique/);
  }));

it('bypasses no unknown index, by a role that cannot see it or by deleting the table', () =>
  withGateway({ users: {} }, async ({ db, call, userOf }) => {
    await db.set(account('holder'), { email: 'taken' });
    const ann = await userOf('ann', TableName);
    const { read, write } = tableRights(TableName);
    const isOther = (prefix: unknown) => !String(prefix).includes('index');
    await db.access.setRole('ann', { read: read.filter(isOther), write: write.filter(isOther) });
    expect((await call('UpdateItem', increment('a'), ann)).result).toBe('AccessDeniedException');
    expect((await call('DeleteTable', { TableName })).message).toMatch('--definitions');
  }));

it('leaves permissions to the nodes, also for what it has cached', () =>
  withGateway({ nodes: 3, users: {} }, async ({ db, call, userOf, handler, sleep }) => {
    const ann = await userOf('ann', TableName);
    const requests = {
      UpdateItem: increment('a'),
      GetItem: get,
      Scan: { TableName },
      DescribeTable: { TableName },
      ListTables: {},
    };
    const results = async () =>
      (await Promise.all(Object.entries(requests).map(([name, body]) => call(name, body, ann)))).map(
        ({ result }) => result,
      );
    expect(await results()).toEqual(Array(5).fill('ok'));
    await call('CreateTable', tableNamed('other'));
    expect((await call('Scan', { TableName: 'other' }, ann)).message).toBe(
      'User ann may not read the table other (dtp role set --table).',
    );

    await db.access.setRole('ann', { read: [[]], write: [[]], operate: true });
    for (const name of [
      'CreateTable',
      'UpdateTable',
      'DeleteTable',
      'UpdateTimeToLive',
      'TagResource',
      'UntagResource',
    ])
      expect((await call(name, { TableName }, ann)).message).toBe(`${name} needs a user with the permission admin.`);

    const other = tableRights('other');
    await db.access.setRole('ann', { read: [...tableRights(TableName).read, ...other.read], write: other.write });
    expect(await results()).toEqual(['AccessDeniedException', 'ok', 'ok', 'ok', 'ok']);
    const TransactItems = [
      { ConditionCheck: { ...get, ConditionExpression: 'attribute_exists(id)' } },
      { Update: increment('a', 'other') },
    ];
    expect((await call('TransactWriteItems', { TransactItems }, { ...ann, ...invocation('1') })).result).toBe('ok');

    await db.access.setRole('ann', {});
    expect(await results()).toEqual(Array(5).fill('AccessDeniedException'));
    await db.access.removeUser('ann');
    expect(await results()).toEqual(Array(5).fill('UnrecognizedClientException'));
    await sleep(3_000);
    expect(handler.logins.handles).toHaveLength(1);
  }));

it('bounds the handles, and the failed logins that reach the nodes', () =>
  withGateway({ users: {} }, async ({ db, cluster, call, userOf, handler }) => {
    const as = async (token: string) => (await call('GetItem', get, { 'x-amz-security-token': token })).result;
    const { 'x-amz-security-token': valid } = await userOf('ann', TableName);
    for (let user = 0; user < loginsMax; user++)
      expect(await as((await db.access.addUser(`u${user}`, { roles: ['ann'] })).token)).toBe('ok');
    expect([await as(valid), await as(`"${valid}"`), handler.logins.handles.length]).toEqual([
      'ok',
      'UnrecognizedClientException',
      loginsMax,
    ]);
    const before = cluster.clients.length;
    const wrong = (number: number) => as(`dtp_test_${String(number).padStart(64, '0')}`);
    for (let attempt = 0; attempt < 10; attempt++) expect(await wrong(0)).toBe('UnrecognizedClientException');
    expect(cluster.clients.length - before).toBeLessThanOrEqual(2);
    expect(await Promise.all(Array.from({ length: 100 }, (_, at) => wrong(at)))).toContain('ThrottlingException');
    expect(cluster.clients.length - before).toBeLessThan(32);
    expect(await as(valid)).toBe('ok');
  }));

it('runs a burst of large reads in turns, and throttles those that wait through an outage', () =>
  withGateway({}, async ({ call, cluster }) => {
    const Keys = Array.from({ length: 100 }, (_, at) => ({ id: { S: `${at}` } }));
    const burst = async () => {
      const answers = await Promise.all(
        Array.from({ length: 10 }, () => call('BatchGetItem', { RequestItems: { account: { Keys } } })),
      );
      return [...new Set(answers.map(({ result }) => result))];
    };
    cluster.crash('n1');
    expect(await burst()).toEqual(['InternalServerError', 'ThrottlingException']);
    await cluster.calm();
    expect(await burst()).toEqual(['ok']);
  }));
