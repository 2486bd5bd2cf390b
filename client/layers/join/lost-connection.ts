/**
 * Recognizes the errors that can mean that a joined database is unavailable. The application gets the driver's own error, and the same
 * codes from another service are an ordinary failure of a job.
 */
import type { Participant } from './participant.ts';
import { noteUnanswered } from './suspects.ts';

const socketCodes = /^(ECONN(REFUSED|RESET|ABORTED)|EPIPE|ETIMEDOUT|E(HOST|NET)UNREACH|ENOTFOUND|EAI_AGAIN|ENOENT)$/;
/** PostgreSQL, MySQL and the simulated database. PostgreSQL also uses 08P01 for a statement with too few parameters. */
const driverCodes =
  /^(0800\d|57P0[123]|53300|PROTOCOL_CONNECTION_LOST|ER_(SERVER_SHUTDOWN|CON_COUNT_ERROR|CONNECTION_KILLED)|connection-lost)$/;
/** `pg` and `mysql2` give these errors no code. */
const messages = /^Connection terminated|^Client has encountered a connection error|connection is in closed state$/;
const mongoNames = /^Mongo(Network(Timeout)?|ServerSelection)Error$/;

/** A server or this process lacks resources, a replica is not ready, or a file is locked. */
const busyCodes = [
  /^(53\w{3}|E[MN]FILE|EADDRNOTAVAIL|SQLITE_BUSY\w*|PROTOCOL_SEQUENCE_TIMEOUT)$/,
  /^ER_(TOO_MANY_USER_CONNECTIONS|USER_LIMIT_REACHED|CANT_CREATE_THREAD|OUT_OF_RESOURCES|UNKNOWN_COM_ERROR|SERVER_OFFLINE_MODE)$/,
];
const busyMessages = /^timeout expired$|^database is locked$/;
/** PgBouncer gives all its errors the code 08P01. These are the ones that do not pass by themselves. */
const poolerRefusals = /no such (database|user)|authentication failed|does not exist|login rejected|not allowed$/i;

const codeOf = (error: Error): string => String((error as { code?: unknown }).code);

function isLostConnection(error: Error): boolean {
  const code = codeOf(error);
  return (
    socketCodes.test(code) || driverCodes.test(code) || messages.test(error.message) || mongoNames.test(error.name)
  );
}

/** Call it with each error of a participant's connection. Returns the error. */
export function noteConnectionError<E>(error: E, participant: Pick<Participant, 'pending'>): E {
  return error instanceof Error && isLostConnection(error) ? noteUnanswered(error, participant) : error;
}

/** Whether a failure to connect means that the server is down, starting or full. A wrong database, login or certificate does not. */
export function isServerUnavailable(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  if (codeOf(error) === '08P01') return !poolerRefusals.test(error.message);
  return (
    isLostConnection(error) || busyCodes.some((codes) => codes.test(codeOf(error))) || busyMessages.test(error.message)
  );
}
