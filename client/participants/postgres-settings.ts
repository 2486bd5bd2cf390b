/** Finds the local settings that PostgreSQL text makes. The server cannot list those that an application has named itself. */
import { statementsOf } from './postgres-statements.ts';

export interface FoundSettings {
  readonly names: readonly string[];
  /** The name of a further one is computed. */
  readonly hasUnknown: boolean;
}

const gap = String.raw`(?:\s|/\*.*?\*/|--[^\n]*\n)+`;
const setLocal = new RegExp(
  String.raw`\bset${gap}local${gap}(time\s+zone|session\s+authorization|xml\s+option|[\p{L}\w$."]*)`,
  'gisu',
);
const argument = String.raw`\s*('[^']*'|\$\d+|true|false)(?:\s*::\s*\w+)?\s*`;
const setConfig = new RegExp(String.raw`\bset_config"?\s*\((?:${argument},(?:${argument},${argument}\))?)?`, 'gi');
const aliases = new Map([
  ['time zone', 'timezone'],
  ['session authorization', 'session_authorization'],
  ['xml option', 'xmloption'],
  ['schema', 'search_path'],
  ['names', 'client_encoding'],
]);
const none: FoundSettings = { names: [], hasUnknown: false };

/** Ignores a statement that has such words only in its data. */
export function settingsOfStatement(text: string, values: unknown): FoundSettings {
  if (!/set_config|\blocal\b/i.test(text)) return none;
  const isCode =
    /"set_config"/.test(text) || statementsOf(text).some((words) => /^set local |^do |\bset_config \(/.test(words));
  return isCode ? settingsOfCode(text, Array.isArray(values) ? values : []) : none;
}

export function settingsOfCode(code: string, values: readonly unknown[] = []): FoundSettings {
  const valueOf = (given = ''): unknown =>
    given.startsWith('$') ? values[Number(given.slice(1)) - 1] : given.replaceAll("'", '');
  const found = [
    ...[...code.matchAll(setLocal)].map(([, name = '']) => name.replaceAll('"', '').replace(/\s+/, ' ')),
    ...[...code.matchAll(setConfig)]
      .filter(([, , , isLocal]) => !/^f/i.test(String(valueOf(isLocal))))
      .map(([, name]) => valueOf(name)),
  ];
  const names = found
    .filter((name): name is string => typeof name === 'string' && /[^.]$/.test(name))
    .map((name) => aliases.get(name.toLowerCase()) ?? name.toLowerCase());
  return {
    names: names.filter((name) => !/^transaction(?:$|_(?:iso|read|def))/.test(name)),
    hasUnknown: names.length < found.length,
  };
}
