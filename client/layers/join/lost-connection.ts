/**
 * Remembers which errors mean that a joined database was unavailable. The application gets the driver's own error, and the same codes
 * from another service are an ordinary failure of a job.
 */
const socketCodes = /^(ECONN(REFUSED|RESET|ABORTED)|EPIPE|ETIMEDOUT|E(HOST|NET)UNREACH|ENOTFOUND|EAI_AGAIN|ENOENT)$/;
/** PostgreSQL, MySQL and the simulated database. PostgreSQL also uses 08P01 for a statement with too few parameters. */
const driverCodes =
  /^(0800\d|57P0[123]|53300|PROTOCOL_CONNECTION_LOST|ER_(SERVER_SHUTDOWN|CON_COUNT_ERROR|CONNECTION_KILLED)|connection-lost)$/;
/** `pg` and `mysql2` give these errors no code. */
const messages = /^Connection terminated|^Client has encountered a connection error|connection is in closed state$/;
const mongoNames = /^Mongo(Network(Timeout)?|ServerSelection)Error$/;
/** Where applications and ORMs keep the error that they wrap. */
const wrapperFields = ['cause', 'driverError', 'original', 'previous'];
const wrappersMax = 4;

const lost = new WeakSet<object>();

/** Call it with each error of a participant's connection. Returns the error. */
export function noteConnectionError<E>(error: E): E {
  if (!(error instanceof Error)) return error;
  const code = String((error as { code?: unknown }).code);
  if (socketCodes.test(code) || driverCodes.test(code) || messages.test(error.message) || mongoNames.test(error.name))
    lost.add(error);
  return error;
}

export function isLostConnection(error: unknown, wrappers = 0): boolean {
  if (typeof error !== 'object' || error === null || wrappers > wrappersMax) return false;
  try {
    return lost.has(error) || wrapperFields.some((field) => isLostConnection(Reflect.get(error, field), wrappers + 1));
  } catch {
    // A getter or proxy has thrown.
    return false;
  }
}
