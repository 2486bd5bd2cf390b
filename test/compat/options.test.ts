/** Every command and option of 0.2.0 and later releases is still accepted. 0.1.0 has a subset of them. */
import { readFileSync } from 'node:fs';
import { Command } from 'commander';
import { expect, it } from 'vitest';
import { loadCommands } from '../../client/cli/commands.ts';
import { processTerminal } from '../../client/cli/output/terminal.ts';

const program = new Command();
for (const register of await loadCommands([])) register(program, processTerminal(), () => {});

const released = ['16a9803', 'cc3bc00c', '767f5eee', '5a6693cc', '1c2e69b1', 'abefa2ed']
  .flatMap((release) => readFileSync(new URL(`${release}/options.txt`, import.meta.url), 'utf8').split('\n'))
  .filter((line) => line !== '' && !line.startsWith('#'))
  .map((line) => line.split(':'));

it.each(released)('dtp %s', (name, options) => {
  let command: Command | undefined = program;
  for (const word of name.split(' '))
    command = command?.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
  const present = command?.options.map(({ long, required, optional }) => `${long}${required || optional ? '=' : ''}`);
  expect(present).toEqual(expect.arrayContaining(options.split(' ').filter((option) => option !== '')));
});
