/** What nested transactions need to know about MySQL's queries. */

/** Strings, quoted names, and the comments that the server does not execute. */
export const inertText = /'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|`[^`]*`|\/\*(?!M?!).*?\*\/|(?:#|--\s)[^\n]*/gs;
const token = /[();]|(?<![\w.$@:])(?:select|union|intersect|except|for\s+(?:update|share)|lock\s+in)\b|$/gi;

/** Adds a shared lock to the query and to each subquery, which the outer clause does not reach. Undefined if that is not possible. */
export function withSharedLocks(text: string): string | undefined {
  const code = text.replaceAll(inertText, (inert) => ' '.repeat(inert.length));
  if (!/\bselect\b/i.test(code)) return undefined;
  /** For the statement and each open parenthesis. */
  const needsLock = [false];
  let [result, copied] = ['', 0];
  for (const { 0: word, index } of code.matchAll(token)) {
    if (/^(?:union|intersect|except)$/i.test(word)) return undefined;
    if (word === '(') needsLock.push(false);
    else if (word.length > 1) needsLock[needsLock.length - 1] = word.toLowerCase() === 'select';
    else if (needsLock.pop() === true) {
      result += `${text.slice(copied, index)}\nLOCK IN SHARE MODE`;
      copied = index;
    }
  }
  return result + text.slice(copied);
}

/** Selects the `Definition`s of these names, which are a list of literals. For those of writes, MariaDB opens every table. */
export function selectDefinitions(names: string, hasWrites: boolean): string {
  const where = (schema: string, name: string): string =>
    `WHERE (${schema} = DATABASE() OR LOWER(${schema}) IN (${names})) AND LOWER(${name}) IN (${names})`;
  const row = (...columns: string[]): string => columns.map((column) => `CAST(${column} AS BINARY)`).join();
  const viewType = "IF(IS_UPDATABLE = 'YES' AND VIEW_DEFINITION NOT LIKE '%(select %', 'view', 'code')";
  const ofQueries = `
    SELECT ${row('TABLE_NAME', viewType, "NULLIF(VIEW_DEFINITION, '')")}
      FROM information_schema.VIEWS ${where('TABLE_SCHEMA', 'TABLE_NAME')}
    UNION ALL SELECT ${row('ROUTINE_NAME', "'code'", "COALESCE(ROUTINE_DEFINITION, IF(SQL_DATA_ACCESS = 'NO SQL', '', NULL))")}
      FROM information_schema.ROUTINES ${where('ROUTINE_SCHEMA', 'ROUTINE_NAME')}`;
  if (!hasWrites) return ofQueries;
  return `${ofQueries}
    UNION ALL SELECT ${row('EVENT_OBJECT_TABLE', "'trigger'", 'ACTION_STATEMENT')}
      FROM information_schema.TRIGGERS ${where('EVENT_OBJECT_SCHEMA', 'EVENT_OBJECT_TABLE')}
    UNION ALL SELECT ${row('REFERENCED_TABLE_NAME', "'cascade'", "CONCAT('update ', TABLE_NAME)")}
      FROM information_schema.REFERENTIAL_CONSTRAINTS ${where('CONSTRAINT_SCHEMA', 'REFERENCED_TABLE_NAME')}
      AND CONCAT(UPDATE_RULE, DELETE_RULE) RLIKE 'CASCADE|SET'`;
}
