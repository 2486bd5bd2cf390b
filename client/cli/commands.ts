/** The table of `dtp` commands. A command's module is loaded only when it is needed: loading all costs more than most commands. */
import type { Command } from 'commander';
import type { Terminal } from './output/terminal.ts';

/** Adds a module's commands to the program. `finish` sets the exit code. */
export type Register = (program: Command, terminal: Terminal, finish: (code: number) => void) => void;

/** One entry for each module, in the order of `dtp --help`. The key lists the commands that the module registers. */
export const commandModules: Record<string, () => Promise<Register>> = {
  up: async () => (await import('./local/up.ts')).registerUp,
  init: async () => (await import('./local/init.ts')).registerInit,
  node: async () => (await import('./local/node.ts')).registerNode,
  check: async () => (await import('./local/check.ts')).registerCheck,
  gateway: async () => (await import('../gateway/server/command.ts')).registerGateway,
  get: async () => (await import('./data/get.ts')).registerGet,
  set: async () => (await import('./data/set.ts')).registerSet,
  delete: async () => (await import('./data/delete.ts')).registerDelete,
  erase: async () => (await import('./data/erase.ts')).registerErase,
  'list count': async () => (await import('./data/list.ts')).registerList,
  watch: async () => (await import('./data/watch.ts')).registerWatch,
  export: async () => (await import('./interchange/export.ts')).registerExport,
  import: async () => (await import('./interchange/import.ts')).registerImport,
  ledger: async () => (await import('./ledger/ledger.ts')).registerLedger,
  queue: async () => (await import('./queues/queue.ts')).registerQueue,
  saga: async () => (await import('./queues/saga.ts')).registerSaga,
  workflow: async () => (await import('./queues/workflow.ts')).registerWorkflow,
  status: async () => (await import('./cluster/status.ts')).registerStatus,
  usage: async () => (await import('./data/usage.ts')).registerUsage,
  dashboard: async () => (await import('../dashboard/command.ts')).registerDashboard,
  explain: async () => (await import('./cluster/explain.ts')).registerExplain,
  restart: async () => (await import('./cluster/restart.ts')).registerRestart,
  maintenance: async () => (await import('./cluster/maintenance.ts')).registerMaintenance,
  upgrade: async () => (await import('./cluster/upgrade.ts')).registerUpgrade,
  compact: async () => (await import('./cluster/compact.ts')).registerCompact,
  verify: async () => (await import('./cluster/verify.ts')).registerVerify,
  migrate: async () => (await import('./data/migrate.ts')).registerMigrate,
  reindex: async () => (await import('../gateway/server/reindex.ts')).registerReindex,
  resolve: async () => (await import('./cluster/resolve.ts')).registerResolve,
  participants: async () => (await import('./cluster/participants.ts')).registerParticipants,
  'drain replace change abort-change': async () => (await import('./cluster/members.ts')).registerMembers,
  backup: async () => (await import('./backup/backup.ts')).registerBackup,
  'restore-cluster': async () => (await import('./backup/restore-cluster.ts')).registerRestoreCluster,
  'restore-keys': async () => (await import('./backup/restore-keys.ts')).registerRestoreKeys,
  'restore-access': async () => (await import('./backup/restore-access.ts')).registerRestoreAccess,
  checkpoint: async () => (await import('./cluster/checkpoint.ts')).registerCheckpoint,
  'restore restore-node': async () => (await import('./local/restore.ts')).registerRestore,
  'recover-majority': async () => (await import('./recovery/recover-majority.ts')).registerRecoverMajority,
  certs: async () => (await import('./security/certs.ts')).registerCerts,
  keygen: async () => (await import('./security/keygen.ts')).registerKeygen,
  rekey: async () => (await import('./security/rekey.ts')).registerRekey,
  user: async () => (await import('./security/user.ts')).registerUser,
  role: async () => (await import('./security/role.ts')).registerRole,
  audit: async () => (await import('./security/audit.ts')).registerAudit,
};

/** Loads the modules that a command line needs. The general help and the suggestions for an unknown command need all. */
export function loadCommands([first, second]: readonly string[]): Promise<Register[]> {
  if (first === '--version') return Promise.resolve([]);
  const name = (first === 'help' ? second : first) ?? '';
  const all = Object.entries(commandModules);
  const named = all.filter(([names]) => names.split(' ').includes(name));
  return Promise.all((named.length > 0 ? named : all).map(([, load]) => load()));
}
