/**
 * An online copy can replace a table, or some of its partitions, although a detached branch has rows there. InnoDB cannot drop what the
 * branch has locked, so the old part stays in its dictionary, also after a restart, and the server no longer lists it.
 */
import { tableName, withoutWaiting, type TableLocks } from './table-locks.ts';

const noSuchTable = 1146;

const decoded = (fileName: string): string => `CONVERT(CONVERT(BINARY ${fileName} USING filename) USING utf8mb4)`;
/** InnoDB's names are `database/table#P#partition`. Those of running changes, full-text indexes and vector indexes are left out. */
const selectStored = `
  SELECT ${decoded('db')}, ${decoded('base')}, COUNT(*), MAX(isPartition) FROM (
    SELECT BINARY SUBSTRING_INDEX(NAME, '/', 1) AS db, NAME LIKE '%#%' AS isPartition,
      BINARY SUBSTRING_INDEX(SUBSTRING_INDEX(NAME, '/', -1), '#', 1) AS base
    FROM information_schema.INNODB_SYS_TABLES WHERE NAME LIKE '%/%' AND NAME NOT RLIKE '/#|/FTS_[0-9a-f]{16}_|#i#'
  ) AS stored GROUP BY db, base`;

/** Unlike a quoted string, this does not depend on `sql_mode`. */
const text = (value: string): string => `_utf8mb4 X'${Buffer.from(value).toString('hex')}'`;

/** The answer cannot change while the same tables stay locked. */
const known = new WeakMap<TableLocks, { readonly held: number; readonly tables: string[] }>();

/** Needs the PROCESS privilege. Busy tables are left out, because a running change has extra partitions too. */
export async function tablesWithLeftovers(locks: TableLocks): Promise<string[]> {
  const { rows, held, busy, databases } = locks;
  const earlier = known.get(locks);
  if (earlier?.held === held.size) return earlier.tables;
  const otherEngines = new Set(await locks.otherEngines());
  const hasLeftover = async (
    database: string,
    table: string,
    parts: number,
    isPartitioned: boolean,
  ): Promise<boolean> => {
    const name = tableName(database, table);
    if (otherEngines.has(name)) return true;
    if (busy.has(name) || !databases.has(database)) return false;
    // The change may have renamed the table too. One that is only hidden from this user gives another error.
    if (!held.has(name))
      return rows(withoutWaiting(`SELECT 1 FROM ${name} LIMIT 0`)).then(
        () => false,
        (error: { errno?: number }) => error.errno === noSuchTable,
      );
    if (!isPartitioned) return false;
    const [[listed] = []] = await rows(`SELECT COUNT(*) FROM information_schema.PARTITIONS
      WHERE TABLE_SCHEMA = ${text(database)} AND TABLE_NAME = ${text(table)}`);
    return parts > Number(listed);
  };
  const found: string[] = [];
  for (const [database = '', table = '', parts, isPartitioned] of await rows(selectStored))
    if (await hasLeftover(database, table, Number(parts), isPartitioned === '1'))
      found.push(tableName(database, table));
  known.set(locks, { held: held.size, tables: found });
  return found;
}
