/** `npm run bench`: each measurement is a file beside this one. */
import { Command } from 'commander';
import { registerBackup } from './bulk/backup-command.ts';
import { registerBulk } from './bulk/command.ts';
import { registerCold } from './cold/command.ts';
import { registerDashboard } from './dashboard/command.ts';
import { registerEmbedded } from './embedded/command.ts';
import { registerEncryption } from './encryption/command.ts';
import { registerFigures } from './figures/command.ts';
import { registerCompare } from './figures/compare.ts';
import { registerFloor } from './floor/command.ts';
import { registerGrowth } from './growth/command.ts';
import { registerHealing } from './healing/command.ts';
import { registerInstructions } from './instructions/command.ts';
import { registerIndexes } from './layers/command.ts';
import { registerMigration } from './layers/migration.ts';
import { registerCompaction } from './compaction.ts';
import { registerGateway } from './gateway/command.ts';
import { registerLedger } from './ledger/command.ts';
import { registerManual } from './manual/command.ts';
import { registerMembers } from './members/command.ts';
import { registerLostNode } from './members/lost-node.ts';
import { registerMicro } from './micro/command.ts';
import { registerNetworks } from './networks/command.ts';
import { runProgram } from './options.ts';
import { registerOrderEntry } from './order-entry/command.ts';
import { registerReadMostly } from './read-mostly/command.ts';
import { registerIdle } from './idle.ts';
import { registerOverload } from './overload/command.ts';
import { registerParticipants } from './participants/command.ts';
import { registerProtocols } from './protocols.ts';
import { registerQueues } from './queues/command.ts';
import { registerOutage } from './queues/outage.ts';
import { registerLists, registerWatches } from './ranges/command.ts';
import { registerRelease } from './release/command.ts';
import { registerRepair } from './repair/command.ts';
import { registerReplay } from './replay/command.ts';
import { registerRestarts } from './restarts/command.ts';
import { registerScale } from './scale/command.ts';
import { registerSecurity } from './security/command.ts';
import { registerSoak } from './soak/command.ts';
import { registerTimeline } from './timeline/command.ts';
import { registerWorkflows } from './workflows/command.ts';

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
  npm run bench -- soak --minutes 5
  npm run bench -- instructions --workload put
  npm run bench -- micro
  npm run bench -- floor
  npm run bench -- protocols --out bench-results`);
registerFigures(program);
registerCompare(program);
registerManual(program);
registerRelease(program);
registerGrowth(program);
registerScale(program);
registerHealing(program);
registerRepair(program);
registerBackup(program);
registerBulk(program);
registerTimeline(program);
registerRestarts(program);
registerMembers(program);
registerLostNode(program);
registerLists(program);
registerWatches(program);
registerIndexes(program);
registerMigration(program);
registerLedger(program);
registerGateway(program);
registerCompaction(program);
registerCold(program);
registerReplay(program);
registerEncryption(program);
registerSecurity(program);
registerParticipants(program);
registerEmbedded(program);
registerQueues(program);
registerWorkflows(program);
registerOutage(program);
registerDashboard(program);
registerNetworks(program);
registerOverload(program);
registerOrderEntry(program);
registerReadMostly(program);
registerSoak(program);
registerInstructions(program);
registerIdle(program);
registerMicro(program);
registerFloor(program);
registerProtocols(program);
await runProgram(program);
