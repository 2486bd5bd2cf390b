/**
 * What the answers of each kind of server mean. A rejection must be known as one, and an outage must be one that no request can cause,
 * because work waits for it without a limit. Every other answer is unclear.
 */

export type Meaning = 'rejection' | 'outage' | 'unclear';

export interface DriverError extends Error {
  readonly code?: unknown;
  /** MySQL. */
  readonly sqlState?: string;
  readonly errno?: number;
  /** PostgreSQL. A pooler names no routine. */
  readonly severity?: string;
  readonly routine?: string;
  /** `node:sqlite`. */
  readonly errcode?: number;
  /** MongoDB. */
  readonly codeName?: string;
  readonly errorLabels?: readonly string[];
}

const span = (first: number, last: number): number[] => Array.from({ length: last - first + 1 }, (_, i) => first + i);

const postgres = {
  /** Shutdown, start-up, and too many connections. */
  outages: /^(57P0[23]|53300)$/,
  /**
   * The classes of triggers, features, grants, data, constraints, cursors, routines, savepoints, schemas, syntax, views, size limits and
   * objects' states. Also statements that do not fit a transaction, deferred constraints, and `temp_file_limit`.
   */
  rejections: /^(0[9AFLPZ]|2[0-47BDF]|3[489BF]|4[245]|54|P0)|^(2500[1-57]|25P01|40002|53400|5500[06]|55P0[24])$/,
  /** Within those classes: a missing privilege, a name that a pooler's other client has prepared, and a sequence's end. */
  exceptions: /^(42501|42P05|2200H)$/,
  /** Whatever the code: RAISE, a row that a policy forbids, wrong parameters, and a null byte in the text. */
  rejectingRoutines: ['exec_stmt_raise', 'ExecWithCheckOptions', 'exec_bind_message', 'pq_getmsgend'],
  /** Whatever the code: a connection's outdated plan, the stop before a wraparound, and a full queue of notifications. */
  failingRoutines: ['RevalidateCachedQuery', 'GetNewTransactionId', 'GetNewMultiXactId', 'PreCommit_Notify'],
};

function ofPostgres({ code, routine = '' }: DriverError): Meaning {
  const state = String(code);
  if (postgres.rejectingRoutines.includes(routine)) return 'rejection';
  if (postgres.outages.test(state)) return 'outage';
  if (postgres.failingRoutines.includes(routine) || postgres.exceptions.test(state)) return 'unclear';
  return postgres.rejections.test(state) ? 'rejection' : 'unclear';
}

/** By number, because the states 42000 and HY000 are general, and `mysql2` gives MariaDB's own errors the names of MySQL's. */
const mysql = {
  /** Shutdown, and the limits of connections, threads, a user's queries, prepared statements and transactions. */
  outages: [1040, 1053, 1135, 1203, 1226, 1461, 1637],
  /** General errors, connections, read-only transactions, logins, a missing database, rollbacks, interruptions and XA. */
  unclearStates: /^(HY|08|25|28|3D|40|70|XA)/,
  /** Within those states. */
  rejections: new Set([
    // Values: missing, of a wrong type, character set or time zone, or against a view's or a table's check.
    ...[
      1210, 1298, 1300, 1364, 1366, 1369, 1411, 1423, 1525, 1882, 1906, 3105, 3751, 3752, 3819, 3854, 3988, 4078, 4079,
    ],
    // Collations and partitions.
    ...[1267, 1270, 1271, 1273, 1526, 1591, 1735, 1747, 1748, 3995],
    // Statements that cannot run as they are written.
    ...[
      1093, 1096, 1111, 1137, 1175, 1191, 1193, 1214, 1221, 1228, 1229, 1238, 1283, 1288, 1295, 1345, 1347, 1348, 1356,
    ],
    ...[1393, 1394, 1395, 1422, 1424, 1442, 1443, 1471, 1568, 1706, 3028, 3029, 3065, 4099, 4124, 4178],
    // Too large or too deep.
    ...[1038, 1116, 1117, 1153, 1197, 1301, 1390, 1436, 1456, 1473, 1705, 1713, 3008, 3170, 3636],
    // Geometry, JSON, recursive queries, windows and regular expressions. The last two spans are MariaDB's.
    ...[
      span(3033, 3037),
      span(3140, 3158),
      span(3573, 3599),
      span(3684, 3700),
      span(4002, 4024),
      span(4035, 4048),
    ].flat(),
  ]),
  /** In other states: the end of AUTO_INCREMENT, missing privileges, a missing database or engine, and a table that its engine has lost. */
  exceptions: [167, 1044, 1049, 1142, 1143, 1227, 1286, 1370, 1932],
  /** Of SIGNAL, unless it chooses its own. */
  signal: { errno: 1644, state: '45000' },
};

function ofMysql({ errno = 0, sqlState = '' }: DriverError): Meaning {
  if (errno === mysql.signal.errno || sqlState === mysql.signal.state || mysql.rejections.has(errno))
    return 'rejection';
  if (mysql.outages.includes(errno)) return 'outage';
  // An error before the login has no state.
  return sqlState === '' || mysql.unclearStates.test(sqlState) || mysql.exceptions.includes(errno)
    ? 'unclear'
    : 'rejection';
}

/** Syntax or a missing table, size, a constraint, a type, misuse, an authorizer's refusal, and the number of parameters. */
const sqliteRejections = { ERROR: 1, TOOBIG: 18, CONSTRAINT: 19, MISMATCH: 20, MISUSE: 21, AUTH: 23, RANGE: 25 };

function ofSqlite({ code, errcode }: DriverError): Meaning {
  const isRejection =
    errcode === undefined
      ? Object.hasOwn(sqliteRejections, String(code).split('_')[1] as string)
      : Object.values(sqliteRejections).includes(errcode & 0xff);
  return isRejection ? 'rejection' : 'unclear';
}

const mongodb = {
  rejections: new Set([
    // Values, types, field names, paths, updates and validation.
    ...[2, 9, 14, 15, 16, 22, 28, 29, 30, 34, 40, 52, 53, 54, 55, 56, 57, 61, 66, 111, 121, 241, 11000],
    // Missing, existing or invalid collections, indexes and views.
    ...[26, 27, 48, 67, 68, 73, 85, 86, 166, 167, 171, 197, 201, 291, 13297],
    // Commands, options, operators and scripts.
    ...[20, 59, 72, 115, 139, 168, 224, 263, 322, 323, 13113, 40413, 40414, 40415],
    // Too large.
    ...[116, 146, 257, 292, 388, 10003, 10334, 17280],
  ]),
  /** From here on, a number without a name marks one check of a command, such as that of coordinates. */
  firstLocation: 10_000,
  /** The server's own failures among those numbers. An error of a write has no `codeName` that would tell. */
  failures: [
    10058, 10107, 11600, 11601, 11602, 12586, 12587, 13388, 13435, 13436, 14031, 46841, 56846, 91331, 10045600,
  ],
};

function ofMongodb({ name, code, codeName = 'Location', errorLabels = [] }: DriverError): Meaning {
  if (errorLabels.includes('SystemOverloadedError')) return 'outage';
  if (name === 'MongoWriteConcernError' || errorLabels.length > 0 || typeof code !== 'number') return 'unclear';
  const isLocation =
    code >= mongodb.firstLocation && codeName.startsWith('Location') && !mongodb.failures.includes(code);
  return isLocation || mongodb.rejections.has(code) ? 'rejection' : 'unclear';
}

/** Undefined if the error is not the answer of a database server. */
export function meaningOfAnswer(error: DriverError): Meaning | undefined {
  if (error.sqlState !== undefined) return ofMysql(error);
  if (error.severity !== undefined) return ofPostgres(error);
  if (error.errcode !== undefined || String(error.code).startsWith('SQLITE_')) return ofSqlite(error);
  return /^Mongo(Server|BulkWrite|WriteConcern)Error$/.test(error.name) ? ofMongodb(error) : undefined;
}

/** The login, the route, the connection or a lock. A proxy without a backend also answers 404. */
const unclearStatuses = [401, 403, 404, 405, 407, 408, 410, 421, 423, 425, 426];

export function meaningOfStatus(status: number): Meaning {
  if (status === 429) return 'outage';
  return status >= 400 && status < 500 && !unclearStatuses.includes(status) ? 'rejection' : 'unclear';
}
