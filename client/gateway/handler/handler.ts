/** The gateway as a function from request to response. It uses no socket and no real clock, so the simulator can run it. */
import type { Database } from '../../database.ts';
import type { Environment } from '../../wire/environment.ts';
import { DtpError } from '../../wire/errors.ts';
import { ApiError } from '../api-error.ts';
import { operationNamed, resumeAll } from '../operations/index.ts';
import { Admission } from './admission.ts';
import { Application } from './application.ts';
import { demandOf } from './demand.ts';
import { isRepeated, outcomeUnknown, responseTo } from '../errors.ts';
import { parseBody } from './json.ts';
import { loginIn, Logins, type Open } from './logins.ts';
import { Writes } from './receipts.ts';

export interface Request {
  /** By lowercase name. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: Buffer;
}

export interface Response {
  readonly status: number;
  readonly body: string;
  /** `unknown` unless the gateway has such an operation. */
  readonly operation: string;
  /** `ok`, or the name of the exception. */
  readonly result: string;
  readonly cause?: unknown;
}

const targetPrefix = 'DynamoDB_20120810.';
const tableChanges = new Set([
  'CreateTable',
  'UpdateTable',
  'DeleteTable',
  'UpdateTimeToLive',
  'TagResource',
  'UntagResource',
]);
const namespaces: Readonly<Record<string, string>> = {
  ValidationException: 'com.amazon.coral.validate',
  SerializationException: 'com.amazon.coral.service',
  UnknownOperationException: 'com.amazon.coral.service',
};

export class Handler {
  readonly logins: Logins;
  readonly #application: Application;
  readonly #admission: Admission;
  readonly #convertsValues: boolean;

  constructor(environment: Environment, open: Open, application = new Application(), convertsValues = false) {
    this.#convertsValues = convertsValues;
    this.logins = new Logins(environment, async (token) => {
      const db = await open(token);
      void resumeAll({ db, spaces: application.spaces });
      return db;
    });
    this.#application = application;
    this.#admission = new Admission(environment.clock);
  }

  /** Never rejects. */
  async handle({ headers, body: bytes }: Request): Promise<Response> {
    let operation = 'unknown';
    let writes: Writes | undefined;
    try {
      const name = operationIn(headers['x-amz-target']);
      const run = operationNamed(name);
      operation = name;
      const login = loginIn(headers['x-amz-security-token']);
      const response = await this.logins.use(login, async (db) => {
        const { text, body } = parseBody(bytes);
        // Nodes that accept a client without a login give it all data.
        if (login !== '' && tableChanges.has(name)) await requireAdmin(db, name);
        const invocation = headers['amz-sdk-invocation-id'] ?? headers['aws-sdk-invocation-id'];
        writes = new Writes(db, { login, operation, text, body, invocation, signedAt: headers['x-amz-date'] });
        const { spaces, putReserved } = this.#application;
        const context = { db, spaces, putReserved, convertsValues: this.#convertsValues, write: writes.write };
        return this.#admission.run(login, demandOf(context, name, body, bytes.length), () => run(context, body));
      });
      return { status: 200, body: JSON.stringify(response), operation, result: 'ok' };
    } catch (cause) {
      const error = responseTo(cause);
      const isUnknown = writes?.isSafeToRepeat === false && isRepeated(error);
      return { ...failure(isUnknown ? outcomeUnknown(error) : error), operation, cause };
    }
  }
}

export function failure({ status, type, message, fields }: ApiError): Response {
  const __type = `${namespaces[type] ?? 'com.amazonaws.dynamodb.v20120810'}#${type}`;
  // Generated clients read the member that the API's model names.
  const member = ['TransactionCanceledException', 'IdempotentParameterMismatchException'].includes(type)
    ? 'Message'
    : 'message';
  return { status, body: JSON.stringify({ __type, [member]: message, ...fields }), operation: 'unknown', result: type };
}

function operationIn(target: string | undefined): string {
  if (target?.startsWith(targetPrefix) === true) return target.slice(targetPrefix.length);
  const problem = target === undefined ? 'The header X-Amz-Target is missing' : `${target} is not supported`;
  throw new ApiError(
    'UnknownOperationException',
    `${problem}. The gateway has operations such as ${targetPrefix}GetItem.`,
  );
}

/** Only the nodes know the rights, and only an administrator may read the roles. */
async function requireAdmin(db: Database, operation: string): Promise<void> {
  try {
    await db.access.export();
  } catch (error) {
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
    throw new ApiError('AccessDeniedException', `${operation} needs a user with the permission admin.`);
  }
}
