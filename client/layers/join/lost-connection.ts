/**
 * Recognizes the errors that can mean that a joined database is unavailable. The application gets the driver's own error, and the same
 * codes from another service are an ordinary failure of a job.
 */
import type { Outcome } from '../../transaction/attempt.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Branch, Participant } from './participant.ts';
import { noteUnanswered } from './suspects.ts';

const socketCodes = /^(ECONN(REFUSED|RESET|ABORTED)|EPIPE|ETIMEDOUT|E(HOST|NET)UNREACH|ENOTFOUND|EAI_AGAIN|ENOENT)$/;
/** PostgreSQL, MySQL and the simulated database. PostgreSQL also uses 08P01 for a statement with too few parameters. */
const driverCodes =
  /^(0800\d|57P0[123]|53300|PROTOCOL_CONNECTION_LOST|ER_(SERVER_SHUTDOWN|CON_COUNT_ERROR|CONNECTION_KILLED)|connection-lost)$/;
/** `pg` and `mysql2` give these errors no code. */
const messages = /^Connection terminated|^Client has encountered a connection error|connection is in closed state$/;
const mongoNames = /^Mongo(Network(Timeout)?|ServerSelection)Error$/;

/** The server has refused the login, the database or a setting, or one side has refused the other's TLS. */
const refusalCodes = [
  /^(28\w{3}|3D000|42\w{3}|22023|55000|SQLITE_(CANTOPEN|NOTADB|CORRUPT|PERM|READONLY)\w*)$/,
  /^ER_(\w*(ACCESS_DENIED|PASSWORD|AUTH)\w*|BAD_DB_ERROR|HOST_NOT_PRIVILEGED|ACCOUNT_HAS_BEEN_LOCKED|SECURE_TRANSPORT_REQUIRED)$/,
  /CERT|^UNABLE_TO_VERIFY_LEAF_SIGNATURE$|^HANDSHAKE_NO_SSL_SUPPORT$/,
];
/** PgBouncer gives all its errors the code 08P01, and the drivers give some of theirs none. */
const refusalMessages = [
  /no such (database|user)|does not exist|unable to open database/i,
  /authentication failed|access denied|login rejected|not allowed$|^SASL/i,
  /certificate|SSL required|support SSL/i,
];

const codeOf = (error: Error): string => String((error as { code?: unknown }).code);

function isLostConnection(error: Error): boolean {
  const code = codeOf(error);
  return (
    socketCodes.test(code) || driverCodes.test(code) || messages.test(error.message) || mongoNames.test(error.name)
  );
}

/** Call it with each error of a participant's connection, without the participant if the job has sent nothing yet. Returns the error. */
export function noteConnectionError<E>(error: E, participant?: Pick<Participant, 'pending'>): E {
  return error instanceof Error && isLostConnection(error) ? noteUnanswered(error, participant) : error;
}

/** Call it as soon as an attempt has its outcome. The participant may have let the transaction's deadline pass. */
export function noteSilence(outcome: Outcome, { awaited }: Branch): void {
  if (outcome.kind !== 'failed' || awaited === undefined) return;
  const { error } = outcome;
  if (error instanceof DtpError && error.code === 'deadline-exceeded') noteUnanswered(error, awaited);
}

/** Takes a failure to connect. Proxies and hosted servers have their own errors for an outage, so only known refusals are not one. */
export function isServerUnavailable(error: unknown): boolean {
  if (!(error instanceof Error)) return true;
  return (
    !refusalCodes.some((codes) => codes.test(codeOf(error))) &&
    !refusalMessages.some((messages) => messages.test(error.message))
  );
}
