/** Formats output about users, roles and logins. */
import type { AccessChange, NewToken } from '../../index.ts';
import type { ConnectionOptions } from '../connection.ts';
import type { Terminal } from './terminal.ts';

/** Collects a repeatable option. `earlier` is false after the option's `--no-` form. */
export const collect = (value: string, earlier: readonly string[] | false = []): string[] => [
  ...(earlier || []),
  value,
];

/** If there is a token, it is the only text on standard output, so that a script can capture it. */
export function printAccessChange(
  terminal: Terminal,
  { json }: ConnectionOptions,
  words: string,
  change: AccessChange & Partial<NewToken>,
): void {
  const { token, id, unconfirmed } = change;
  if (json === true) return terminal.out(JSON.stringify({ ...change, token }));
  if (token !== undefined)
    terminal.note(`${words} This token (id ${id}) is shown only once; clients and dtp read it from DTP_TOKEN:`);
  terminal.out(token ?? words);
  if (unconfirmed.length === 0) return;
  terminal.note(
    `Not confirmed by ${unconfirmed.join(', ')}: down, disconnected from the other nodes, or this login is not ` +
      'valid there. dtp status lists the nodes that still use outdated users and roles.',
  );
}
