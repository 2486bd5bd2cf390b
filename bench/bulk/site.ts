/** A cluster of one build of dtp-cluster, filled with keys, on which bulk operations are measured. */
import { setTimeout as delay } from 'node:timers/promises';
import type { NodeStatus } from '../../client/index.ts';
import { Dataset } from '../healing/dataset.ts';
import { sumOf } from '../runner/rounds.ts';
import type { Site, SiteOptions, Stage } from '../runner/stage.ts';
import { DtpSession } from '../targets/dtp.ts';
import { costOf, timeoutMs, valueBytes, type Cost } from './cost.ts';

interface Status extends NodeStatus {
  readonly founded?: boolean;
  readonly doubtful?: unknown;
  readonly store?: { readonly overlayBytes: number };
}

/** A status costs the nodes a few milliseconds. */
const pollMs = 500;
/**
 * No history is copied, no tombstone is collected in the middle of another measurement, and little idle time passes
 * before the last checkpoint.
 */
const settings = {
  history: { windowMs: 1_000 },
  timing: { tombstoneCollectionIntervalMs: 86_400_000 },
  store: { checkpointIntervalMs: 2_000 },
};

export interface BulkSite extends Site {
  readonly dataset: Dataset;
}

/** The dataset is not written yet. */
export async function startSite(
  stage: Stage,
  keys: number,
  options: SiteOptions,
  bytes = valueBytes,
): Promise<BulkSite> {
  const site = await stage.site({ settings, ...options });
  await inSync(site);
  return { ...site, dataset: new Dataset(new DtpSession(site.db), keys, bytes) };
}

/** Resolves when this holds of all nodes. */
async function until({ db }: Site, holds: (node: Status) => boolean): Promise<void> {
  for (const untilMs = performance.now() + timeoutMs; performance.now() < untilMs; await delay(pollMs))
    if ((await db.status({ timeoutMs: 5_000 })).every(holds)) return;
  throw new Error(`the nodes did not settle within ${timeoutMs} ms`);
}

export const inSync = (site: Site): Promise<void> =>
  until(site, ({ founded, doubtful }) => founded === true && doubtful === null);

const isCheckpointed = ({ store }: Status): boolean => store?.overlayBytes === 0;

export const checkpointed = (site: Site): Promise<void> => until(site, isCheckpointed);

export const hasCheckpointed = async ({ db }: Site): Promise<boolean> => (await db.status()).every(isCheckpointed);

/** The processor time lasts until checkpoints have written the effects of `work`. */
export const costOn = (site: Site, keys: number, work: () => Promise<unknown>): Promise<Cost> =>
  costOf(keys, work, () => checkpointed(site));

/** Rejects unless the nodes hold three identical copies of at least `keys` keys. */
export async function assertReplicated({ db }: Site, keys: number): Promise<void> {
  const { identical, nodes } = await db.verify();
  if (!identical || sumOf(nodes, 'keys') < 3 * keys)
    throw new Error(`replicas differ, or keys are lost: ${JSON.stringify(nodes)}`);
}
