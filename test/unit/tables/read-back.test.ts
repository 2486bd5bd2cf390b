/** Data that clients of the gateway share with TypeScript. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { responseTo } from '../../../client/gateway/errors.ts';
import { space, tableSpace } from '../../../client/index.ts';
import { scenario } from '../queues/helpers.ts';
import { attributeOf, withSortedSets } from './arbitraries.ts';
import { apiOf, declared, index, item } from './helpers.ts';

const addIndex = {
  AttributeDefinitions: declared({ g: 'S' }),
  GlobalSecondaryIndexUpdates: [{ Create: index('byG', 'g') }],
};
const row = ['things', 'a'];
const withTable = (application, fn) =>
  scenario(async (simulation) => {
    const api = apiOf(simulation.db, application);
    await api.create();
    await fn({ ...simulation, api });
  });

const leaf = fc.constantFrom(
  z.any(),
  z.string().trim(),
  z.string().toLowerCase(),
  z.coerce.string(),
  z.coerce.number(),
  z.coerce.boolean(),
  z.coerce.date(),
  z.date(),
  z.bigint(),
  z.number().transform(Math.round),
  z.number().catch(0),
  z.any().default(1),
  z.any().transform(() => undefined),
);
const field = fc.oneof(
  leaf,
  leaf.chain((a) => fc.constantFrom(z.array(a), z.set(a), z.object({ a }), z.record(z.string(), a))),
);
const schemas = fc.option(
  field.chain((a) => fc.constantFrom(z.object({ a }), z.looseObject({ a: a.optional() }), a)),
  { freq: 3 },
);
const oldValues = fc
  .constantFrom(undefined, 5n, 0.1, NaN, new Date(0), { $decimal: '1' }, new Set([new Date(0)]), new Map([[1, 2]]))
  .chain((a) => fc.constantFrom(a, { a }, { a, b: a }, { a: [a] }, { a: { a } }));
const attribute = fc.oneof(
  attributeOf(fc.constantFrom('a', 'b', '__proto__', '$decimal', '$object', '$set'), {
    S: fc.constantFrom('a', ' A ', '5', '\ud800', '2030-01-01T00:00:00.000Z', '2030-01-01T01:00:00+01:00'),
    N: fc.constantFrom('0', '5', '0.5', '9007199254740993', '1.30000000000000004'),
    B: fc.constantFrom('', 'YQ=='),
  }),
  fc.constantFrom(
    ...Object.values(
      item({
        twice: { $set: [1, 1] },
        pairs: {
          $map: [
            [1, 2],
            [1, 3],
          ],
        },
        time: '2030-01-01T00:00:00Z',
        n: 5,
      }),
    ),
  ),
);
const items = fc.dictionary(fc.constantFrom('a', 'a', 'a', 'b', '$value'), attribute, { minKeys: 1, maxKeys: 2 });
const Key = item({ id: 'a' });
const writes = {
  put: (api, sent) => api.call('PutItem', { Item: { ...Key, ...sent } }),
  update: (api, sent) =>
    api.call('UpdateItem', {
      Key,
      AttributeUpdates: Object.fromEntries(Object.entries(sent).map(([name, Value]) => [name, { Value }])),
    }),
  batch: (api, sent) =>
    api.send('BatchWriteItem', { RequestItems: { things: [{ PutRequest: { Item: { ...Key, ...sent } } }] } }),
  transaction: (api, sent) =>
    api.send('TransactWriteItems', { TransactItems: [{ Put: { TableName: 'things', Item: { ...Key, ...sent } } }] }),
};

test('every attribute reads back as it was sent or the write is refused, whatever the schema and the old value', async () => {
  const counts = { accepted: 0, refused: 0 };
  const cases = fc.array(fc.tuple(oldValues, items, fc.constantFrom(...Object.keys(writes))), {
    minLength: 20,
    maxLength: 20,
  });
  for (const [schema, steps] of await fc.sample(fc.tuple(schemas, cases), { seed: 1, numRuns: 80 })) {
    // It can store values that the schema refuses.
    const unchecked = schema ? space('things', { version: 1 })('a') : row;
    await withTable(schema && space('things', schema), async ({ db, api }) => {
      for (const [old, sent, kind] of steps) {
        await (old === undefined ? db.delete(unchecked) : db.set(unchecked, old));
        const refusal = await writes[kind](api, sent).then(() => undefined, responseTo);
        counts[refusal ? 'refused' : 'accepted']++;
        const read = refusal ? undefined : await api.get('a');
        const actual = refusal
          ? { status: refusal.status, stored: await db.get(row) }
          : withSortedSets(Object.keys(sent).map((name) => read[name]));
        expect(actual, `${kind} of ${JSON.stringify(sent)}`).toEqual(
          refusal ? { status: 400, stored: old } : withSortedSets(Object.values(sent)),
        );
      }
    });
  }
  expect(counts.accepted).toBeGreaterThan(400);
  expect(counts.refused).toBeGreaterThan(400);
});

const dated = space('things', z.object({ at: z.date(), state: z.string().default('new') }));
test('a refusal names the attribute, and --convert-values accepts conversions but no loss', () =>
  withTable(dated, async ({ db, api }) => {
    const sent = { id: 'a', at: '1970-01-01T01:00:01+01:00' };
    await expect(api.put(sent)).rejects.toThrow(/attribute at .*1970-01-01T00:00:01.000Z.*--convert-values/);
    const converting = apiOf(db, dated, true);
    await converting.put(sent);
    expect(await db.get(row)).toEqual({ at: new Date(1_000), state: 'new' });
    await expect(converting.put({ ...sent, holder: 'me' })).rejects.toThrow('drop the attribute holder');
    await expect(api.call('UpdateItem', { Key, AttributeUpdates: { state: { Action: 'DELETE' } } })).rejects.toThrow(
      'has a default',
    );
  }));

const part = z.object({ n: z.number() });
test('an update keeps the stored fields that the schema hides', () =>
  withTable(space('things', z.object({ m: part, r: part, l: z.array(part) })), async ({ db, api }) => {
    await db.set(row, {
      m: { n: 1, x: 1 },
      r: { n: 1, x: 2 },
      l: [
        { n: 1, x: 3 },
        { n: 2, x: 4 },
      ],
      x: 5,
      y: 6,
    });
    await api.update('a', 'SET m.n = :n, r = :r REMOVE l[0], y', { ':n': 7, ':r': { n: 1 } });
    expect(await db.get(row)).toEqual({ m: { n: 7, x: 1 }, r: { n: 1 }, l: [{ n: 2, x: 4 }], x: 5 });
  }));

test('a number stays a decimal object only if the application chose that', () =>
  withTable(undefined, async ({ db, api }) => {
    await db.set(row, { computed: 0.1 + 0.2, price: { $decimal: '19.99' } });
    await api.update('a', 'ADD computed :n', { ':n': 1 });
    await api.put({ id: 'a', computed: 5, price: 5 });
    expect(await db.get(row)).toEqual({ computed: 5, price: { $decimal: '5' } });
  }));

test('an update that only removes creates no item, and an empty one does', () =>
  withTable(undefined, async ({ api }) => {
    expect(await api.update('a', 'REMOVE x DELETE s :s', { ':s': new Set([1]) }, { ReturnValues: 'ALL_NEW' })).toEqual(
      {},
    );
    expect(await api.get('a')).toBeUndefined();
    await api.call('UpdateItem', { Key });
    expect(await api.get('a')).toEqual(Key);
  }));

test('a row that does not fit the schema is read and indexed as it is stored', () =>
  withTable(space('things', part), async ({ db, api }) => {
    await db.set(row, { n: 'text', g: 'x' });
    await api.call('UpdateTable', addIndex);
    const stored = item({ id: 'a', n: 'text', g: 'x' });
    expect(await api.get('a')).toEqual(stored);
    expect(await api.pages('Scan')).toEqual([stored]);
    expect(await api.pages('Scan', { IndexName: 'byG' })).toEqual([stored]);
  }));

test('an index function that throws refuses the write', () =>
  withTable(space('things', { by: { mail: (value) => value.mail.trim() } }), async ({ api }) => {
    expect(await api.put({ id: 'a' }).catch(responseTo)).toMatchObject({
      status: 400,
      message: expect.stringContaining("index 'mail'"),
    });
  }));

test('tableSpace applies every expiry that a call gives, and reindexes indexes that were added later', () =>
  withTable(undefined, async ({ db, api, date }) => {
    const things = await tableSpace(db, 'things');
    await api.call('UpdateTable', addIndex);
    await api.call('UpdateTimeToLive', { TimeToLiveSpecification: { Enabled: true, AttributeName: 'due' } });
    const value = { g: 'x', due: Math.ceil(date() / 1_000) + 3_600 };
    const ofAttribute = new Date(value.due * 1_000);
    const expireAt = new Date(value.due * 1_000 + 5_000);
    const key = things('a');
    const keep = () => db.set(key, value, { keepExpiry: true });
    const update = () => api.update('a', 'ADD n :n', { ':n': 1 });
    const steps = [
      [keep, ofAttribute],
      [() => db.expire(key, null), undefined],
      [keep, undefined],
      [update, undefined],
      [() => db.transaction((tx) => tx.expire(key, { expireAt })), expireAt],
      [keep, expireAt],
      [update, expireAt],
      [() => api.update('a', 'SET due = due'), ofAttribute],
      [() => db.set(key, value, { expireAt }), expireAt],
      [() => db.setMany([[key, value]]), ofAttribute],
    ];
    for (const [step, expected] of steps) {
      await step();
      expect((await db.entry(key)).expiresAt, `${step}`).toEqual(expected);
      expect(await db.reindex(things, { dryRun: true })).toEqual({ rows: 1, added: 0, removed: 0 });
    }
  }));
