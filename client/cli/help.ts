/** Groups the commands in `dtp --help`, and lets commands that are easily confused name each other. */
import type { Command } from 'commander';

export const commandGroups: Readonly<Record<string, readonly string[]>> = {
  'Run a cluster': ['up', 'init', 'node', 'check', 'gateway'],
  'Read and write': ['get', 'set', 'delete', 'erase', 'list', 'count', 'watch', 'export', 'import', 'ledger'],
  'Background work': ['queue', 'saga', 'workflow'],
  Monitor: ['status', 'usage', 'dashboard', 'explain'],
  'Maintain and repair': [
    'restart',
    'maintenance',
    'upgrade',
    'compact',
    'verify',
    'migrate',
    'reindex',
    'resolve',
    'participants',
  ],
  'Change the members': ['drain', 'replace', 'change', 'abort-change'],
  'Back up and restore': [
    'backup',
    'restore-cluster',
    'restore-keys',
    'restore-access',
    'checkpoint',
    'restore',
    'recover-majority',
  ],
  Security: ['certs', 'keygen', 'rekey', 'user', 'role', 'audit'],
};

/** Each command names the others of its sets. */
const similarCommands: readonly Readonly<Record<string, string>>[] = [
  {
    'restore-cluster': 'restore a backup into a new, empty cluster',
    'restore-keys': 'restore some keys into a cluster that is in use',
    'restore-access': 'restore users and roles from a backup',
    restore: 'restore one stopped node from a recovery point',
    'recover-majority': 'rebuild a cluster from its surviving nodes',
  },
  {
    backup: 'back up the whole cluster',
    checkpoint: 'copy one node’s data as a recovery point',
    export: 'write keys as JSON Lines or CSV',
  },
  { import: 'read keys from JSON or CSV', 'restore-cluster': 'restore a backup into a new, empty cluster' },
  { up: 'start all nodes on this machine', node: 'run one node, or add one with --join' },
  {
    check: 'check whether this machine’s nodes could start',
    status: 'show the health of a running cluster',
    verify: 'compare the data of all replicas',
  },
  { verify: 'compare the data of all replicas', 'backup --verify': 'check a backup’s files' },
  {
    drain: 'remove a node permanently',
    replace: 'move a node to another machine',
    maintenance: 'suspend self-healing during planned downtime',
  },
  { resolve: 'decide a transaction whose coordinator is lost', participants: 'finish branches in other databases' },
  {
    certs: 'create TLS certificates',
    keygen: 'create a key for encryption at rest',
    rekey: 'replace the key of encrypted data',
  },
  { audit: 'show who did what', ledger: 'keep and prove the history of values' },
];

function seeAlso(name: string): string | undefined {
  const others = similarCommands
    .filter((set) => Object.hasOwn(set, name))
    .flatMap((set) => Object.entries(set))
    .filter(([other]) => other !== name);
  if (others.length === 0) return undefined;
  const width = Math.max(...others.map(([other]) => other.length));
  return ['See also:', ...others.map(([other, purpose]) => `  dtp ${other.padEnd(width)}  ${purpose}`)].join('\n');
}

/** Call it after the commands are registered. An error in JSON must stay one line, so it gets no hints. */
export function organizeHelp(program: Command, { asJson = false }: { asJson?: boolean } = {}): void {
  // Without aliases and arguments, the list fits a terminal of 80 columns.
  program.configureHelp({ subcommandTerm: (command) => command.name() });
  for (const command of program.commands) {
    const name = command.name();
    const [title] = Object.entries(commandGroups).find(([, names]) => names.includes(name)) ?? [];
    if (title !== undefined) command.helpGroup(`${title}:`);
    const similar = seeAlso(name);
    if (similar !== undefined) command.addHelpText('after', `\n${similar}`);
    if (!asJson) pointToHelp(command, `dtp ${name}`, similar);
  }
}

function pointToHelp(command: Command, words: string, similar?: string): void {
  const hint = `(${words} --help lists its ${command.commands.length > 0 ? 'commands' : 'flags'})`;
  command.showHelpAfterError(similar === undefined ? hint : `${hint}\n\n${similar}`);
  for (const child of command.commands) pointToHelp(child, `${words} ${child.name()}`);
}
