/** `npm run bench`: each measurement is a file beside this one. */
import { Command } from 'commander';
import { runProgram } from './options.ts';

/** Only the chosen command is loaded. The drivers of the others would enlarge the heap of the process that measures. */
const commands = new Map<string, () => Promise<(program: Command) => void>>([
  ['figures', async () => (await import('./figures/command.ts')).registerFigures],
  ['compare', async () => (await import('./figures/compare.ts')).registerCompare],
  ['manual', async () => (await import('./manual/command.ts')).registerManual],
  ['release', async () => (await import('./release/command.ts')).registerRelease],
  ['growth', async () => (await import('./growth/command.ts')).registerGrowth],
  ['scale', async () => (await import('./scale/command.ts')).registerScale],
  ['healing', async () => (await import('./healing/command.ts')).registerHealing],
  ['repair', async () => (await import('./repair/command.ts')).registerRepair],
  ['backup', async () => (await import('./bulk/backup-command.ts')).registerBackup],
  ['bulk', async () => (await import('./bulk/command.ts')).registerBulk],
  ['timeline', async () => (await import('./timeline/command.ts')).registerTimeline],
  ['restarts', async () => (await import('./restarts/command.ts')).registerRestarts],
  ['members', async () => (await import('./members/command.ts')).registerMembers],
  ['lost-node', async () => (await import('./members/lost-node.ts')).registerLostNode],
  ['lists', async () => (await import('./ranges/command.ts')).registerLists],
  ['watches', async () => (await import('./ranges/command.ts')).registerWatches],
  ['indexes', async () => (await import('./layers/command.ts')).registerIndexes],
  ['migration', async () => (await import('./layers/migration.ts')).registerMigration],
  ['ledger', async () => (await import('./ledger/command.ts')).registerLedger],
  ['gateway', async () => (await import('./gateway/command.ts')).registerGateway],
  ['compaction', async () => (await import('./compaction.ts')).registerCompaction],
  ['cold', async () => (await import('./cold/command.ts')).registerCold],
  ['replay', async () => (await import('./replay/command.ts')).registerReplay],
  ['encryption', async () => (await import('./encryption/command.ts')).registerEncryption],
  ['security', async () => (await import('./security/command.ts')).registerSecurity],
  ['participants', async () => (await import('./participants/command.ts')).registerParticipants],
  ['embedded', async () => (await import('./embedded/command.ts')).registerEmbedded],
  ['queues', async () => (await import('./queues/command.ts')).registerQueues],
  ['workflows', async () => (await import('./workflows/command.ts')).registerWorkflows],
  ['outage', async () => (await import('./queues/outage.ts')).registerOutage],
  ['dashboard', async () => (await import('./dashboard/command.ts')).registerDashboard],
  ['networks', async () => (await import('./networks/command.ts')).registerNetworks],
  ['overload', async () => (await import('./overload/command.ts')).registerOverload],
  ['order-entry', async () => (await import('./order-entry/command.ts')).registerOrderEntry],
  ['read-mostly', async () => (await import('./read-mostly/command.ts')).registerReadMostly],
  ['tables', async () => (await import('./tables/command.ts')).registerTables],
  ['soak', async () => (await import('./soak/command.ts')).registerSoak],
  ['instructions', async () => (await import('./instructions/command.ts')).registerInstructions],
  ['idle', async () => (await import('./idle.ts')).registerIdle],
  ['micro', async () => (await import('./micro/command.ts')).registerMicro],
  ['floor', async () => (await import('./floor/command.ts')).registerFloor],
  ['protocols', async () => (await import('./protocols.ts')).registerProtocols],
]);

const program = new Command('npm run bench --').description('Measures a cluster on this machine.').addHelpText('after', `
Without a command: figures. Each has options of its own:
  npm run bench -- figures --help
  npm run bench -- --workload put --callers 1,64 --seconds 10
  npm run bench -- --target dtp,etcd,zookeeper --callers 64
  npm run bench -- compare old.json new.json
  npm run bench -- manual --section order-entry
  npm run bench -- release --row put,put-1
  npm run bench -- growth --nodes 3,7
  npm run bench -- scale --nodes 3,21 --operation put,transfer
  npm run bench -- healing --keys 100000
  npm run bench -- repair --rows 100000
  npm run bench -- backup --keys 100000
  npm run bench -- bulk --keys 10000,200000
  npm run bench -- timeline --target dtp,etcd
  npm run bench -- restarts --program present,released
  npm run bench -- members --short
  npm run bench -- lost-node --keys 100000
  npm run bench -- lists --figure pages
  npm run bench -- watches --figure expiry --expiring 100000
  npm run bench -- indexes --rows 10000
  npm run bench -- migration --rows 100000
  npm run bench -- cold --reader get,list
  npm run bench -- replay --part takeover
  npm run bench -- ledger
  npm run bench -- gateway
  npm run bench -- encryption
  npm run bench -- security
  npm run bench -- participants
  npm run bench -- embedded
  npm run bench -- queues --workers 64
  npm run bench -- workflows --replicated
  npm run bench -- outage --finished 100000 --return
  npm run bench -- dashboard --rounds 1
  npm run bench -- networks --part simulated
  npm run bench -- overload --part simulated --nodes 3
  npm run bench -- order-entry --target plain,serializable
  npm run bench -- tables --rows 30000 --step list,count
  npm run bench -- soak --minutes 5
  npm run bench -- instructions --workload put
  npm run bench -- micro
  npm run bench -- floor
  npm run bench -- protocols --out bench-results`);
const chosen = commands.get(process.argv[2] ?? '');
for (const load of chosen ? [chosen] : commands.values()) (await load())(program);
await runProgram(program);
