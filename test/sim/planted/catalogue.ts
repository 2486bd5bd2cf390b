/** All planted bugs. */
import type { PlantedBug } from './bug.ts';
import { admittingBugs } from './bugs/admitting.ts';
import { auditBugs } from './bugs/auditing.ts';
import { backupBugs } from './bugs/backups.ts';
import { largeLeafBugs } from './bugs/large-leaves.ts';
import { batchBugs } from './bugs/batches.ts';
import { pairBatchBugs } from './bugs/pair-batches.ts';
import { cachingBugs } from './bugs/caching.ts';
import { coldReadBugs } from './bugs/cold-reads.ts';
import { collectingBugs } from './bugs/collecting.ts';
import { compactingBugs } from './bugs/compacting.ts';
import { lookupBugs } from './bugs/lookups.ts';
import { consistentReadBugs } from './bugs/consistent-reads.ts';
import { copyingBugs } from './bugs/copying.ts';
import { decidingBugs } from './bugs/deciding.ts';
import { encryptingBugs } from './bugs/encrypting.ts';
import { evacuatingBugs } from './bugs/evacuating.ts';
import { forgettingBugs } from './bugs/forgetting.ts';
import { healingBugs } from './bugs/healing.ts';
import { holdingBugs } from './bugs/holding.ts';
import { joiningBugs } from './bugs/joining.ts';
import { keepingBugs } from './bugs/keeping.ts';
import { keyFilterBugs } from './bugs/key-filter.ts';
import { ledgerBugs } from './bugs/ledger.ts';
import { schemaBugs } from './bugs/schemas.ts';
import { listingBugs } from './bugs/listing.ts';
import { localReadBugs } from './bugs/local-reads.ts';
import { loadingBugs } from './bugs/loading.ts';
import { movingBugs } from './bugs/moving.ts';
import { placingBugs } from './bugs/placing.ts';
import { queueBugs } from './bugs/queues.ts';
import { gatewayBugs } from './bugs/gateway.ts';
import { tenantBugs } from './bugs/tenants.ts';
import { workflowBugs } from './bugs/workflows.ts';
import { refillingBugs } from './bugs/refilling.ts';
import { rememberingBugs } from './bugs/remembering.ts';
import { replacingBugs } from './bugs/replacing.ts';
import { roundBugs } from './bugs/rounds.ts';
import { segmentBugs } from './bugs/segments.ts';
import { shortcutBugs } from './bugs/shortcuts.ts';
import { savedReadBugs } from './bugs/saved-reads.ts';
import { soleReplicaBugs } from './bugs/sole-replica.ts';
import { steeringBugs } from './bugs/steering.ts';
import { stoppingBugs } from './bugs/stopping.ts';
import { storingBugs } from './bugs/storing.ts';
import { tellingBugs } from './bugs/telling.ts';
import { upgradingBugs } from './bugs/upgrading.ts';
import { votingBugs } from './bugs/voting.ts';

export const catalogue: readonly PlantedBug[] = [
  ...admittingBugs, ...replacingBugs, ...savedReadBugs,
  ...decidingBugs, ...votingBugs, ...rememberingBugs, ...storingBugs, ...healingBugs, ...forgettingBugs, ...collectingBugs, ...batchBugs, ...pairBatchBugs,
  ...roundBugs, ...cachingBugs, ...stoppingBugs, ...tellingBugs, ...upgradingBugs,
  ...placingBugs, ...movingBugs, ...steeringBugs, ...listingBugs, ...localReadBugs, ...keepingBugs, ...joiningBugs, ...holdingBugs,
  ...copyingBugs, ...compactingBugs, ...coldReadBugs, ...consistentReadBugs, ...lookupBugs, ...keyFilterBugs,
  ...refillingBugs, ...soleReplicaBugs, ...segmentBugs, ...shortcutBugs, ...evacuatingBugs,
  ...auditBugs, ...encryptingBugs,
  ...queueBugs, ...workflowBugs, ...gatewayBugs, ...ledgerBugs, ...schemaBugs, ...backupBugs, ...largeLeafBugs, ...loadingBugs,
  ...tenantBugs,
];
