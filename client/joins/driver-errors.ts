/** Sorts the errors of joined systems by the table under "Outages" in docs/queues.md. */
import { DtpError } from '../wire/errors.ts';
import { meaningOfAnswer, type DriverError } from './server-codes.ts';

/**
 * `outage`: the system is down, overloaded or out of connections, or a lock is awaited. `unclear`: any other failure that does not reject
 * the request. It can be due to the system or to the request.
 */
export type Trouble = 'outage' | 'unclear';

/** Each matches a code, a class name or a message, because `pg`, `mysql2` and poolers give some errors no code of their own. */
const down = [
  /^(ECONNREFUSED|ETIMEDOUT|E(HOST|NET)(UNREACH|DOWN)|EADDRNOTAVAIL|EMFILE|ENOTFOUND|EAI_AGAIN|ENOENT|UND_ERR_CONNECT_TIMEOUT)$/,
  /^(57P0[23]|53300|ER_(CANT_CREATE_THREAD|SERVER_SHUTDOWN|CON_COUNT_ERROR|TOO_MANY_USER_CONNECTIONS|USER_LIMIT_REACHED)|connection-lost)$/,
  /^Mongo(ServerSelection|PoolCleared|WaitQueueTimeout)Error$/,
  /^timeout expired$|^no more connections allowed|^Max client connections reached/,
];
/** A request can end its own connection, for example by its size. PostgreSQL also uses 08P01 for too few parameters. */
const disconnected = [
  /^(ECONN(RESET|ABORTED)|EPIPE|0800\d|57P01|PROTOCOL_(CONNECTION_LOST|SEQUENCE_TIMEOUT)|ER_CONNECTION_KILLED)$/,
  /^MongoNetwork(Timeout)?Error$/,
  /^Connection terminated|^Client has encountered a connection error|connection is in closed state$|^Query read timeout$/,
];

/** MongoDB has aborted the transaction: after a failover, but also for its age, or after an error that the function has caught. */
const abortedInMongodb: readonly unknown[] = [251, 290];

/** Where applications and ORMs keep the error that they wrap. */
const wrapperFields = ['cause', 'driverError', 'original', 'previous'];
const causesMax = 12;

/** The error, followed by those that it wraps. */
export function withCauses(error: unknown): object[] {
  const found = new Set([error]);
  try {
    for (const each of found)
      if (isObject(each) && found.size < causesMax)
        for (const field of wrapperFields) found.add(Reflect.get(each, field));
  } catch {
    // A getter or proxy has thrown.
  }
  return [...found].filter(isObject);
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

function matches(error: unknown, patterns: readonly RegExp[]): boolean {
  const { code, name, message } = (error ?? {}) as Partial<DriverError>;
  return [code, name, message].some((text) => typeof text === 'string' && patterns.some((each) => each.test(text)));
}

export const isDown = (error: unknown): boolean => matches(error, down);

/** For an error of `Participant.begin`. Undefined if the function is at fault, because it has used the pool. */
export function troubleOfJoin(error: unknown): Trouble | undefined {
  if (!(error instanceof DtpError)) return isDown(error) || matches(error, disconnected) ? 'outage' : 'unclear';
  if (error.code === 'unreachable' && error.cause !== undefined) return troubleOfJoin(error.cause);
  if (error.code === 'invalid-argument' && error.details['participant'] === undefined) return undefined;
  return error.retryable ? 'outage' : 'unclear';
}

/** For an error of a participant's connection. Undefined if the server or the driver has rejected the request. */
export function troubleOfRequest(error: unknown): Trouble | undefined {
  if (!(error instanceof Error) || error instanceof DtpError) return undefined;
  const meaning = meaningOfAnswer(error);
  if (meaning !== undefined) return meaning === 'rejection' ? undefined : meaning;
  // The connection is open, so this concerns a file that the request reads, and not the server's socket.
  if ((error as DriverError).code === 'ENOENT') return undefined;
  return isDown(error) ? 'outage' : matches(error, disconnected) ? 'unclear' : undefined;
}

/** For an error after which the function runs again. That is a wait for a lock, unless MongoDB only labels it as transient. */
export function troubleOfRetry(error: unknown): Trouble {
  const isUnclear = (each: Partial<DriverError>): boolean =>
    String(each.name).startsWith('Mongo') && (abortedInMongodb.includes(each.code) || matches(each, disconnected));
  return withCauses(error).some(isUnclear) ? 'unclear' : 'outage';
}
