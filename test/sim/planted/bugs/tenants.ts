/** Mistakes in tenants. */
import type { PlantedBug } from '../bug.ts';

export const tenantBugs: readonly PlantedBug[] = [
  {
    name: 'global-value-taken-twice',
    trial: 'tenantLookups',
    wrong: 'A tenant can take the global value of another.',
    patches: [
      {
        module: 'node/commit/coordinator/operations.ts',
        in: 'applyOperations',
        find: 'familyOf($holder) !== familyOf($other)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'tenant-rows-not-covered',
    trial: 'tenantRaces',
    wrong: 'The timestamp of a lookup in tenants does not cover the rows of its later pages.',
    patches: [
      {
        module: 'client/formats/tenant-keys.ts',
        in: 'rowPrefixesOf',
        find: '$tenant === undefined',
        replace: '$tenant === undefined || Boolean(1)',
      },
    ],
  },
  {
    name: 'tenant-snapshot-of-nothing',
    trial: 'tenantLookups',
    wrong: 'The timestamp of a tenant’s snapshot does not cover its rows.',
    patches: [
      {
        module: 'client/ranges/history-hold.ts',
        in: 'requestHold',
        find: '$prefix + endOfKeys',
        replace: "$prefix + ($prefix === '' ? endOfKeys : '\\x01')",
      },
    ],
  },
  {
    name: 'global-entries-left',
    trial: 'tenantChanges',
    wrong: 'The deletion of a tenant leaves its global entries.',
    patches: [
      {
        module: 'client/data/tenants/deletion.ts',
        in: '#deleteEntries',
        find: '$index?.global === true',
        replace: '$index?.global === true && Boolean(0)',
      },
    ],
  },
  {
    name: 'local-entries-not-migrated',
    trial: 'tenantChanges',
    wrong: 'A migration cleans and drops only global entries.',
    patches: [
      {
        module: 'client/data/spaces/scan.ts',
        in: 'entriesOfIndexes',
        find: '$tenant === undefined',
        replace: '$tenant === undefined || Boolean(1)',
      },
    ],
  },
  {
    name: 'erasure-not-validated',
    trial: 'tenantRaces',
    wrong: 'Only the coordinator looks for the erasure mark.',
    patches: [
      {
        module: 'node/commit/coordinator/server-side-operations.ts',
        in: '#start',
        find: '$commit.erasureKeys ?? []',
        replace: '[]',
      },
    ],
  },
  {
    name: 'lookup-claim-ignored',
    trial: 'tenantRaces',
    wrong: 'A commit may rest on a lookup from before the version in force.',
    patches: [
      {
        module: 'node/commit/coordinator/space-checks.ts',
        in: '#admitsLookups',
        find: '$claim === 0',
        replace: 'true',
      },
    ],
  },
  {
    name: 'lookup-trusted-for-ever',
    trial: 'tenantRaces',
    wrong: 'A transaction that only reads trusts an index however long it runs.',
    patches: [
      {
        module: 'client/data/indexes/tenant-lookup.ts',
        in: 'validateLookup',
        find: 'isStillTrusted($router, $trust)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'lookup-unchecked-after-throw',
    trial: 'tenantRaces',
    wrong: 'The error of a transaction’s function may rest on a lookup in a dropped index.',
    patches: [
      {
        module: 'client/transaction/transaction-run.ts',
        in: '#threw',
        find: 'this.$hooks?.runFailureHooks()',
        replace: 'undefined',
      },
    ],
  },
  {
    name: 'new-entries-deleted',
    trial: 'tenantRaces',
    wrong: 'The deletion of a tenant also takes the entries of rows that were created meanwhile.',
    patches: [
      {
        module: 'client/data/tenants/deletion.ts',
        in: 'run',
        find: '$version <= this.$emptiedAt($row)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'record-from-minority',
    trial: 'tenantRaces',
    wrong: 'One node’s copy of a record counts as current.',
    patches: [{ module: 'node/schemas/record-copies.ts', in: 'onCopy', find: '$count >= $majority', replace: 'true' }],
  },
];
