import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { matches } from '../../../client/gateway/expressions/conditions.ts';
import { parseExpressions } from '../../../client/gateway/expressions/request.ts';
import { compare } from '../../../client/gateway/items/attributes.ts';
import { Handler } from '../../../client/gateway/handler/handler.ts';
import { isBusy } from '../../../client/gateway/operations/index.ts';
import { featurePrefix, tableSpace } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { scenario, upTo } from '../queues/helpers.ts';
import { apiOf, declared, index, item } from './helpers.ts';

const addIndex = {
  AttributeDefinitions: declared({ g: 'S' }),
  GlobalSecondaryIndexUpdates: [{ Create: index('byG', 'g') }],
};
const dropIndex = { GlobalSecondaryIndexUpdates: [{ Delete: { IndexName: 'byG' } }] };
const entries = { startsWith: featurePrefix('index') };
const fill = (db, count: number) =>
  db.transaction((tx) => upTo(count).forEach((i) => tx.set(['things', `r${i}`], { g: 'x' })));

/** A gateway that freezes after the request's transaction and one step of the work. Resolves to a function that lets it finish. */
async function interrupted({ cluster, until }, operation: string, body = {}) {
  const db = await cluster.connect();
  const transaction = db.transaction.bind(db);
  let calls = 0;
  let thaw = () => {};
  const frozen = new Promise<void>((resolve) => (thaw = resolve));
  db.transaction = (fn) => (++calls > 2 ? frozen.then(() => transaction(fn)) : transaction(fn));
  await apiOf(db).call(operation, body);
  expect(isBusy(db)).toBe(true);
  return async () => {
    thaw();
    await until(() => !isBusy(db));
  };
}

test('another gateway finishes a change, and the first cannot harm a successor of the same name', () =>
  scenario(async (simulation) => {
    const { db, until } = simulation;
    const api = apiOf(db);
    const takeOver = () => api.call('DescribeTable').then(() => until(() => !isBusy(db)));
    await fill(db, 250);
    await api.create();
    const older = await tableSpace(db, 'things');
    const builder = await interrupted(simulation, 'UpdateTable', addIndex);
    expect(await db.count(entries)).toBe(100);
    await db.set(older('before the progress mark'), { g: 'x' });
    await takeOver();
    expect(await api.pages('Scan', { IndexName: 'byG' })).toHaveLength(251);

    const dropper = await interrupted(simulation, 'UpdateTable', dropIndex);
    await expect(api.call('Scan', { IndexName: 'byG' })).rejects.toThrow('does not have the specified index');
    await takeOver();
    await builder();
    expect(await db.count(entries)).toBe(0);
    await api.call('UpdateTable', addIndex);
    await dropper();
    expect(await api.pages('Scan', { IndexName: 'byG' })).toHaveLength(251);

    const deleter = await interrupted(simulation, 'DeleteTable');
    await expect(db.set(older('late'), {})).rejects.toThrow('does not exist');
    await takeOver();
    expect([await db.count(entries), await db.count(['things'])]).toEqual([0, 0]);
    await api.create();
    await fill(db, 250);
    await deleter();
    expect(await db.count(['things'])).toBe(250);
  }));

test('a gateway that gets no request finishes changes, at its start and later', () =>
  scenario(async (simulation) => {
    const { db, cluster, sleep } = simulation;
    await fill(db, 150);
    await apiOf(db).create();
    await interrupted(simulation, 'UpdateTable', addIndex);
    await new Handler(routerOf(db).environment, () => cluster.connect()).logins.use('', () => sleep(1_000));
    expect(await db.count(entries)).toBe(150 + 1);
    await interrupted(simulation, 'DeleteTable');
    await sleep(11_000);
    expect([await db.count(entries), await db.count(['things'])]).toEqual([0, 0]);
  }));

test('a get never applies the key of a deleted table to its successor', () =>
  scenario(async ({ db, cluster }) => {
    const one = apiOf(db);
    const other = apiOf(await cluster.connect());
    await one.create();
    await other.get('a');
    await one.call('DeleteTable');
    await one.create({ name: 'S' }, ['name']);
    await one.put({ name: 'a' });
    await expect(other.get('a')).rejects.toThrow('does not match the schema');
  }));

test('describes the warm throughput for which Terraform waits', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await api.create();
    await api.call('UpdateTable', { ...addIndex, WarmThroughput: { ReadUnitsPerSecond: 13_000 } });
    expect((await api.call('DescribeTable')).Table).toMatchObject({
      WarmThroughput: { Status: 'ACTIVE', ReadUnitsPerSecond: 13_000 },
      GlobalSecondaryIndexes: [{ WarmThroughput: { Status: 'ACTIVE' } }],
    });
  }));

test('refuses numbers that would cost far more than their text', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await api.create();
    const put = (count: number) =>
      api.call('PutItem', { Item: { id: { S: 'a' }, set: { NS: upTo(count).map((i) => `${i + 1}e120`) } } });
    await put(100);
    await expect(put(101)).rejects.toThrow('modulo 2^64');
    await expect(put(5_000)).rejects.toThrow('zeros');
  }));

test('a batch of gets ends early after many small values', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await api.create();
    for (const id of 'abc') await db.set(['things', id], { list: Array(130_000).fill(true) });
    const things = { Keys: [...'abc'].map((id) => item({ id })), ProjectionExpression: 'id' };
    expect(await api.send('BatchGetItem', { RequestItems: { things } })).toEqual({
      Responses: { things: things.Keys.slice(0, 2) },
      UnprocessedKeys: { things: { ...things, Keys: things.Keys.slice(2) } },
    });
  }));

test('contains finds long parts of repetitive text', async () => {
  const text = (length: number) =>
    fc.string({
      unit: fc.constantFrom('a'.repeat(90), `${'a'.repeat(89)}b`),
      minLength: length,
      maxLength: length + 2,
    });
  for (const [whole, part] of await fc.sample(fc.tuple(text(12), text(3)), { seed: 1, numRuns: 300 })) {
    const request = { FilterExpression: 'contains(whole, :p)', ExpressionAttributeValues: item({ ':p': part }) };
    expect(matches(parseExpressions(request, 'FilterExpression').condition, item({ whole }))).toBe(
      whole.includes(part),
    );
  }
});

test('the conditions of a transaction share a limit on what they search', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await api.create();
    for (const id of ['a', 'b']) await api.put({ id, t: 'x'.repeat(300_000) });
    const check = (id: string) => ({
      ConditionCheck: {
        TableName: 'things',
        Key: item({ id }),
        ConditionExpression: Array(100).fill('contains(t, :x)').join(' AND '),
        ExpressionAttributeValues: item({ ':x': 'x' }),
      },
    });
    const send = (...ids: string[]) => api.send('TransactWriteItems', { TransactItems: ids.map(check) });
    expect([await send('a'), await send('b')]).toEqual([{}, {}]);
    await expect(send('a', 'b')).rejects.toMatchObject({
      fields: {
        CancellationReasons: expect.arrayContaining([
          { Code: 'ValidationError', Message: expect.stringContaining('50 MB') },
        ]),
      },
    });
  }));

test('a build names and leaves out a value that is too long, and its item can still be changed', () =>
  scenario(async ({ db, until }) => {
    const api = apiOf(db);
    await api.create();
    await api.put({ id: 'long', g: 'x'.repeat(2_000) });
    await api.put({ id: 'other type', g: 1 });
    const warn = vi.spyOn(routerOf(db).environment, 'warn').mockImplementation(() => {});
    await api.call('UpdateTable', addIndex);
    expect(await api.pages('Scan', { IndexName: 'byG' })).toEqual([]);
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(/left out .*'long'/), 'DTP_ROW_NOT_INDEXED');
    await api.update('long', 'ADD n :n', { ':n': 1 });
    await expect(api.put({ id: 'long', g: 'y'.repeat(2_000) })).rejects.toMatchObject({ code: 'key-too-large' });
    await expect(api.put({ id: 'new', g: 'x'.repeat(2_000) })).rejects.toMatchObject({ code: 'key-too-large' });
    await api.put({ id: 'long', g: 'x' });
    await until(async () => (await api.call('DescribeTable')).Table.GlobalSecondaryIndexes[0].IndexStatus === 'ACTIVE');
    expect(await api.pages('Scan', { IndexName: 'byG' })).toEqual([item({ id: 'long', g: 'x' })]);
  }));

test('time to live covers old rows and both kinds of writer, until it is disabled', () =>
  scenario(async ({ db, sleep }) => {
    const api = apiOf(db);
    const now = Math.ceil((await api.create()).TableDescription.CreationDateTime);
    await api.call('UpdateTable', addIndex);
    const things = await tableSpace(db, 'things');
    const enable = (Enabled: boolean) =>
      api.call('UpdateTimeToLive', { TimeToLiveSpecification: { Enabled, AttributeName: 'due' } });
    const ids = async () => (await api.pages('Scan', { IndexName: 'byG' })).map(({ id }) => id.S);
    await api.put({ id: 'old', g: 'x', due: now + 5 });
    await enable(true);
    for (const [id, due] of Object.entries({ new: now + 5, later: now + 15, removed: now + 5, zero: 0 }))
      await api.put({ id, g: 'x', due });
    await api.update('removed', 'REMOVE due');
    await db.set(things.keyOf({ id: 'typescript' }), { g: 'x', due: now + 5 });
    expect(await ids()).toHaveLength(6);
    await sleep(8_000);
    await enable(false);
    await sleep(10_000);
    expect(await ids()).toEqual(['later', 'removed', 'zero']);
    expect(await db.count(entries)).toBe(3 + 1);
  }));

test('pages of one index value read each row once, and segments share a scan', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await fill(db, 200);
    await api.create();
    await api.call('UpdateTable', addIndex);
    const list = vi.spyOn(db, 'list');
    const query = {
      IndexName: 'byG',
      KeyConditionExpression: 'g = :g',
      ExpressionAttributeValues: item({ ':g': 'x' }),
      Limit: 10,
    };
    const all = await api.pages('Query', query);
    expect(list.mock.calls.map(([, options]) => options.limit)).toEqual(Array(21).fill(10));
    const segments = await Promise.all(
      upTo(3).map((Segment) => api.pages('Scan', { Segment, TotalSegments: 3, Limit: 30 })),
    );
    expect(segments.flat().sort((a, b) => compare(a.id, b.id))).toEqual(all);
    expect(all).toHaveLength(200);
  }));

test('a batch may be larger than a transaction, and an invalid one writes nothing', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await api.create();
    const things = upTo(12).map((i) => ({ PutRequest: { Item: item({ id: `r${i}`, text: 'x'.repeat(400_000) }) } }));
    await expect(api.send('BatchWriteItem', { RequestItems: { things: [...things, things[0]] } })).rejects.toThrow(
      'duplicates',
    );
    expect(await db.count(['things'])).toBe(0);
    await api.send('BatchWriteItem', { RequestItems: { things } });
    expect([await db.count(['things']), (await api.call('Scan', { Select: 'COUNT' })).Count]).toEqual([12, 3]);
  }));

const ascending = {
  N: [
    '-17.00000000000000000001',
    '-17',
    '0',
    '16.99999999999999999999',
    '17',
    '17.00000000000000000001',
    '9007199254740993',
  ],
  S: ['\0', 'a', 'a\0', 'a\0b', 'ab', '\uffff', '\u{10000}'],
  B: ['00', '0000', '00ff', '01', '01ff', 'ff', 'ffff'].map((hex) => Buffer.from(hex, 'hex').toString('base64')),
};

test.each(Object.entries(ascending))('queries on %s keys give exactly the matching items, in order', (type, texts) =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    const values = texts.map((text) => ({ [type]: text }));
    const GlobalSecondaryIndexes = [index('inverted', 'b', 'a'), index('compound', 'c', 'a', 'b')];
    await api.create({ a: type, b: type, c: 'S' }, ['a', 'b'], { GlobalSecondaryIndexes });
    const all = values.flatMap((a) => values.map((b) => ({ a, b, c: { S: 'c' } })));
    await Promise.all(all.map((Item) => api.call('PutItem', { Item })));
    const ranges = ['=', '<', '<=', '>', '>='].flatMap((operator) => [`? ${operator} :x`, `:x ${operator} ?`]);
    const query = fc.tuple(
      fc.constantFrom(
        [undefined, 'a = :p', 'b'],
        ['inverted', 'b = :p', 'a'],
        ['compound', 'c = :c', 'a'],
        ['compound', 'c = :c AND a = :p', 'b'],
      ),
      fc.constantFrom('', ...ranges, '? BETWEEN :x AND :y', ...Array(type === 'N' ? 0 : 3).fill('begins_with(?, :x)')),
      fc.array(fc.constantFrom(...values), { minLength: 3, maxLength: 3 }),
      fc.boolean(),
    );
    for (const [[IndexName, equality, name], range, [p, ...bounds], ScanIndexForward] of await fc.sample(query, {
      seed: 1,
      numRuns: 100,
    })) {
      const text = range === '' ? equality : `${equality} AND ${range.replace('?', name)}`;
      const [x, y] = bounds.sort(compare);
      const used = Object.entries({ ':p': p, ':x': x, ':y': y, ':c': { S: 'c' } }).filter(([key]) =>
        text.includes(key),
      );
      const request = { KeyConditionExpression: text, ExpressionAttributeValues: Object.fromEntries(used) };
      const { keyCondition } = parseExpressions(request, 'FilterExpression');
      const expected = all.filter((each) => matches(keyCondition, each));
      const found = await api.pages('Query', { ...request, IndexName, ScanIndexForward, Limit: 3 });
      expect({ request, found }).toEqual({ request, found: ScanIndexForward ? expected : expected.reverse() });
    }
  }),
);

test('a request with a wrong value in any place is answered or refused, and never causes an internal error', () =>
  scenario(async ({ db }) => {
    const api = apiOf(db);
    await api.create();
    const TableName = 'things';
    const Key = item({ id: 'a' });
    const Update = {
      TableName,
      Key,
      UpdateExpression: 'ADD #a :v',
      ExpressionAttributeNames: { '#a': 'a' },
      ExpressionAttributeValues: item({ ':v': new Set([1]) }),
    };
    const KeyConditions = { id: { ComparisonOperator: 'EQ', AttributeValueList: [Key.id] } };
    const requests = {
      UpdateTable: { TableName, ...addIndex },
      UpdateItem: {
        TableName,
        Key,
        AttributeUpdates: { b: { Action: 'PUT', Value: { B: 'AA==' } } },
        Expected: KeyConditions,
      },
      Query: { TableName, KeyConditions, ExclusiveStartKey: Key, Limit: 1, AttributesToGet: ['a'] },
      Scan: { TableName, Segment: 0, TotalSegments: 2 },
      BatchGetItem: { RequestItems: { things: { Keys: [Key] } } },
      BatchWriteItem: { RequestItems: { things: [{ PutRequest: { Item: item({ id: 'b', l: [{ m: true }] }) } }] } },
      TransactWriteItems: { TransactItems: [{ Update }] },
    };
    function* damaged(value: unknown) {
      yield* [null, [], [null], {}, { toString: 1, length: { toString: 1 } }, '', -1, 1e300, true];
      for (const [name, member] of typeof value === 'object' ? Object.entries(value) : [])
        for (const each of damaged(member)) yield Object.assign(structuredClone(value), { [name]: each });
    }
    const failures = [];
    for (const [name, request] of Object.entries(requests))
      for (const body of damaged(request))
        await api
          .send(name, body)
          .catch((error) => error.status === 400 || failures.push(`${JSON.stringify(body)}: ${error}`));
    expect(failures).toEqual([]);
  }));
