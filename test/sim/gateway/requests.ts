/** Requests to the gateway's handler, without HTTP. */
import type { Handler, Request } from '../../../client/gateway/handler/handler.ts';

export interface Answer {
  readonly status: number;
  readonly result: string;
  readonly [member: string]: unknown;
}

export async function send(
  handler: Handler,
  operation: string,
  body: unknown,
  headers: Request['headers'] = {},
): Promise<Answer> {
  const response = await handler.handle({
    headers: { 'x-amz-target': `DynamoDB_20120810.${operation}`, ...headers },
    body: Buffer.from(JSON.stringify(body)),
  });
  if (response.status === 500 && (response.cause as { definite?: boolean }).definite === undefined)
    throw response.cause;
  return { ...(JSON.parse(response.body) as object), status: response.status, result: response.result };
}

export const tableNamed = (TableName: string): object => ({
  TableName,
  BillingMode: 'PAY_PER_REQUEST',
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
});

export const increment = (id: string, TableName = 'account'): object => ({
  TableName,
  Key: { id: { S: id } },
  UpdateExpression: 'ADD n :one',
  ExpressionAttributeValues: { ':one': { N: '1' } },
});
