/** Writes docs/cli-flags.md from the definitions that `dtp` itself parses with. */
import { Command, Help, type Option } from 'commander';
import { loadCommands } from '../../client/cli/commands.ts';
import { withConnectionOptions } from '../../client/cli/connection.ts';
import { commandGroups, organizeHelp } from '../../client/cli/help.ts';
import { processTerminal } from '../../client/cli/output/terminal.ts';
import { anchorOf, code, escaped, generatedNotice, paragraphs, table } from './markdown.ts';

const help = new Help();
const connectionFlags = withConnectionOptions(new Command()).options;

const introduction =
  '`dtp help <command>` prints the same information, and the command’s exit codes. [Commands](cli.md) explains how ' +
  '`dtp` finds a cluster, and how to write keys, values and times.';

const nameOf = (command: Command): string => (command.parent ? `${nameOf(command.parent)} ` : '') + command.name();
const linkTo = (command: Command): string => `[${code(nameOf(command))}](#${anchorOf(nameOf(command))})`;
const textBlock = (text: string): string => text && `\`\`\`text\n${text}\n\`\`\``;
const prose = (text: string): string => escaped(text.replace(/(?<=^|[ (])(--[a-z][a-z\d-]*|DTP_\w+)/g, code));

const rowOf = (option: Option): string[] => [
  code(option.flags),
  prose(help.optionDescription(option)) + (option.mandatory ? ' (required)' : ''),
];

const isSame = (one: Option, other: Option): boolean => rowOf(one).join() === rowOf(other).join();

/** The remarks and examples that follow the flags in the help. */
function remarksOf(command: Command): string {
  let text = '';
  command.configureHelp({ formatHelp: () => '' }).configureOutput({ writeOut: (part) => void (text += part) });
  command.outputHelp();
  return text.replace(/\nExit codes.*:\n( .*\n)+/g, '').trim();
}

function sectionsOf(command: Command): string[] {
  const shared = connectionFlags.filter((flag) => command.options.some((option) => isSame(option, flag)));
  const connects = shared.length > connectionFlags.length / 2;
  const own = command.options.filter(
    (option) => !option.hidden && !(connects && shared.some((flag) => isSame(option, flag))),
  );
  const absent = connectionFlags.filter(({ long }) => !command.options.some((option) => option.long === long));
  const except = absent.length === 0 ? '' : `, except ${absent.map(({ long }) => code(long)).join(', ')}`;
  const argumentRows = command.registeredArguments
    .filter(({ description }) => description !== '')
    .map((argument) => [code(argument.name()), prose(help.argumentDescription(argument))]);
  const description = command.description() || command.summary();
  return [
    `${command.parent.parent ? '####' : '###'} ${code(nameOf(command))}`,
    textBlock(help.commandUsage(command)),
    prose(description.replace(/^./, (first) => first.toUpperCase()).replace(/(?<=[^.])$/, '.')),
    table(['argument or flag', 'meaning'], [...argumentRows, ...own.map(rowOf)]),
    connects ? `It takes the [connection flags](#connection-flags)${except}.` : '',
    textBlock(remarksOf(command)),
    ...command.commands.flatMap(sectionsOf),
  ];
}

export async function flagsPage(): Promise<string> {
  const program = new Command('dtp');
  for (const register of await loadCommands([])) register(program, processTerminal(), () => {});
  organizeHelp(program);
  const groups = Object.keys(commandGroups).map((title) => ({
    title,
    commands: program.commands.filter((command) => command.helpGroup() === `${title}:`),
  }));
  return `${paragraphs(
    '# All commands and flags',
    generatedNotice,
    introduction,
    groups.map(({ title, commands }) => `- **${title}:** ${commands.map(linkTo).join(', ')}`).join('\n'),
    '## Connection flags',
    'The commands that connect to a database share these flags. A row in a command’s own table takes precedence.',
    table(['flag', 'meaning'], connectionFlags.map(rowOf)),
    ...groups.flatMap(({ title, commands }) => [`## ${title}`, ...commands.flatMap(sectionsOf)]),
  )}\n`;
}
