import { Command } from 'commander';
import { expect, it } from 'vitest';
import { loadCommands } from '../../../client/cli/commands.ts';
import { commandGroups, organizeHelp } from '../../../client/cli/help.ts';
import { processTerminal } from '../../../client/cli/output/terminal.ts';

/** Runs a command line that ends with help or a usage error. */
async function run(...words) {
  let text = '';
  const write = (part) => void (text += part);
  const program = new Command('dtp').exitOverride().configureOutput({ writeOut: write, writeErr: write });
  for (const register of await loadCommands(words)) register(program, processTerminal(), () => {});
  organizeHelp(program, { asJson: words.includes('--json') });
  await expect(program.parseAsync(words, { from: 'user' })).rejects.toHaveProperty('exitCode');
  return { text, names: program.commands.map((command) => command.name()) };
}

it('lists every command in one group', async () => {
  const { text, names } = await run('--help');
  expect(names).toEqual(Object.values(commandGroups).flat());
  expect(text).toMatch(/\nMonitor:\n {2}status /);
});

it.each(['restore', 'restore-node'])('dtp %s with a backup names the right command', async (name) => {
  expect((await run(name, 'backups/monday')).text).toContain('run: dtp restore-cluster backups/monday');
  expect((await run(name, '--node', 'n1')).text).toContain("required option '--from <point>'");
});

it('names similar commands in the help and after a usage error, but not in JSON', async () => {
  expect((await run('backup', '--help')).text).toMatch(/See also:\n {2}dtp checkpoint /);
  expect((await run('verify', 'backups/monday')).text).toContain('dtp backup --verify');
  expect((await run('verify', 'backups/monday', '--json')).text).not.toContain('See also');
});

it.each(['delete', 'workflow list'])('points to the help of dtp %s after an unknown flag', async (name) => {
  expect((await run(...name.split(' '), '--unknown')).text).toContain(`(dtp ${name} --help lists its flags)`);
});
