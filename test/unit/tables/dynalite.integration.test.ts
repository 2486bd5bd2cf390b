/** Sends the same random expressions to the operations and to dynalite, an independent implementation of the API. */
import { once } from 'node:events';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { open } from '../../../client/index.ts';
import { requireLibrary } from '../../libraries.ts';
import { expressions, item, parametersOf, values, withSortedSets } from './arbitraries.ts';
import { apiOf, declared, keySchema } from './helpers.ts';

const operations = {
  ConditionExpression: 'DeleteItem',
  UpdateExpression: 'UpdateItem',
  ProjectionExpression: 'GetItem',
};

async function startDynalite() {
  const server = requireLibrary('dynalite')({ createTableMs: 0 }).listen(0, '127.0.0.1');
  onTestFinished(() => new Promise((resolve) => server.close(resolve)));
  await once(server, 'listening');
  return async (operation: string, body: object) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}`, {
      method: 'POST',
      headers: {
        'content-type': 'application/x-amz-json-1.0',
        'x-amz-target': `DynamoDB_20120810.${operation}`,
        'x-amz-date': '20250101T000000Z',
        authorization: 'AWS4-HMAC-SHA256 Credential=a, Signature=b, SignedHeaders=c',
      },
      body: JSON.stringify({ TableName: 'things', ...body }),
    });
    const result = await response.json();
    return response.ok ? result : result.__type.split('#')[1];
  };
}

test.each(Object.entries(expressions))(
  'a random %s has the same result in dynalite',
  { timeout: 120_000 },
  async (parameter, expression) => {
    const db = await open(':memory:');
    onTestFinished(() => db.close());
    const api = apiOf(db);
    const theirs = await startDynalite();
    await api.create();
    await theirs('CreateTable', {
      AttributeDefinitions: declared({ id: 'S' }),
      KeySchema: keySchema('id'),
      BillingMode: 'PAY_PER_REQUEST',
    });
    await expect.poll(async () => (await theirs('DescribeTable', {})).Table.TableStatus).toBe('ACTIVE');
    const both = (operation: string, body: object) =>
      Promise.all([api.call(operation, body).catch((error) => error.type), theirs(operation, body)]);
    const Key = { id: { S: 'a' } };
    let accepted = 0;
    for (const [text, attributes, all] of await fc.sample(fc.tuple(expression, item, values), {
      seed: 1,
      numRuns: 400,
    })) {
      await both('PutItem', { Item: { ...Key, ...attributes } });
      const request = {
        Key,
        ...parametersOf(parameter, text, all),
        ...(parameter === 'UpdateExpression' && { ReturnValues: 'ALL_NEW' }),
      };
      const [actual, expected] = withSortedSets(await both(operations[parameter], request));
      expect.soft(actual, `${JSON.stringify([request, attributes])}`).toEqual(expected);
      if (typeof actual === 'object') accepted++;
    }
    expect(accepted).toBeGreaterThan(100);
  },
);
