import { append } from './append.ts';
import { bank } from './bank.ts';
import { counter } from './counter.ts';
import { expiry } from './expiry.ts';
import { families } from './families.ts';
import { jobEdits, jobLimits } from './job-controls.ts';
import { loads } from './loads.ts';
import { ledger } from './ledger.ts';
import { lookups, tenantLookups, versionedLookups } from './lookups.ts';
import { multi } from './multi.ts';
import { orderEntry } from './order-entry.ts';
import { outbox } from './outbox.ts';
import { phantoms } from './phantoms.ts';
import { queues } from './queues.ts';
import { register } from './register.ts';
import { ring } from './ring.ts';
import { sagas } from './sagas.ts';
import { skew } from './skew.ts';
import { stale } from './stale.ts';
import { tokens } from './tokens.ts';
import { watches } from './watches.ts';
import type { MakeWorkload } from './workload.ts';

export const keyWorkloads = { append, bank, counter, multi, register, ring, skew, tokens };
/** These need nodes and clients that are beyond the first release. */
export const rangeWorkloads = { expiry, phantoms, watches };
/** These test the client's layers and bulk loads. They need ranges too. Except for `loads`, they run only when they are named. */
export const layerWorkloads = { ledger, outbox, queues, 'job-edits': jobEdits, 'job-limits': jobLimits, sagas, stale, loads };

export const workloads: Readonly<Record<string, MakeWorkload>> = {
  ...keyWorkloads,
  ...rangeWorkloads,
  ...layerWorkloads,
  families,
  'order-entry': orderEntry,
  lookups,
  'versioned-lookups': versionedLookups,
  'tenant-lookups': tenantLookups,
};
