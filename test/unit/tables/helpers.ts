/** Calls the gateway's operations directly, with plain transactions in place of the handler's receipts. */
import { toItem } from '../../../client/gateway/items/values.ts';
import { operationNamed } from '../../../client/gateway/operations/index.ts';
import type { Database } from '../../../client/index.ts';
import { spaceOf } from '../../../client/keys/space.ts';

export { toItem as item };

const overWire = (value: unknown) => JSON.parse(JSON.stringify(value));

export const keySchema = (...names: string[]) =>
  names.map((AttributeName, i) => ({ AttributeName, KeyType: i === 0 ? 'HASH' : 'RANGE' }));
export const declared = (types: Record<string, string>) =>
  Object.entries(types).map(([AttributeName, AttributeType]) => ({ AttributeName, AttributeType }));
export const index = (IndexName: string, ...names: string[]) => ({
  IndexName,
  KeySchema: keySchema(...names),
  Projection: { ProjectionType: 'ALL' },
});

/** All calls but `send` go to the table `things`. */
export function apiOf(db: Database, application?, convertsValues = false) {
  const context = {
    db,
    convertsValues,
    spaces: new Map(application && [['things', spaceOf(application.all())]]),
    write: (_tables, change) => db.transaction(change),
    putReserved: (tx, table, attributes) => tx.set(table, attributes),
  };
  const send = async (name: string, body: unknown) => overWire(await operationNamed(name)(context, overWire(body)));
  const call = (name: string, body = {}) => send(name, { TableName: 'things', ...body });
  return {
    send,
    call,
    create: (types: Record<string, string> = { id: 'S' }, key = ['id'], more = {}) =>
      call('CreateTable', {
        AttributeDefinitions: declared(types),
        KeySchema: keySchema(...key),
        BillingMode: 'PAY_PER_REQUEST',
        ...more,
      }),
    put: (fields, more = {}) => call('PutItem', { Item: toItem(fields), ...more }),
    get: async (id: string) => (await call('GetItem', { Key: toItem({ id }) })).Item,
    update: (id: string, UpdateExpression: string, values?, more = {}) =>
      call('UpdateItem', {
        Key: toItem({ id }),
        UpdateExpression,
        ExpressionAttributeValues: values && toItem(values),
        ...more,
      }),
    async pages(name: string, body = {}) {
      const items = [];
      let ExclusiveStartKey;
      do {
        const page = await call(name, { ...body, ExclusiveStartKey });
        items.push(...page.Items);
        ExclusiveStartKey = page.LastEvaluatedKey;
      } while (ExclusiveStartKey !== undefined);
      return items;
    },
  };
}
