/** The course of a soak run. Its times are in thirtieths of the run, which are minutes by default. */
import assert from 'node:assert/strict';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { listBackups, open } from '../../client/index.ts';
import type { OrderEntry } from '../order-entry/application.ts';
import type { TenantOrderEntry } from '../order-entry/tenants.ts';
import { auditAtRest, auditSnapshot, isDrained } from './audits.ts';
import type { Monitor } from './monitor.ts';
import { until, type SoakSite } from './site.ts';
import type { Traffic } from './traffic.ts';
import { compare, type Comparison } from './window.ts';

export interface Soak {
  readonly site: SoakSite;
  readonly traffic: Traffic;
  readonly monitor: Monitor;
  readonly application: OrderEntry;
  readonly handles: readonly TenantOrderEntry[];
  readonly rate: number;
  readonly unitMs: number;
}

export const units = 30;
/** Each of the compared windows begins soon after a backup, and ends before the next. */
export const backupEveryUnits = 6.05;
/** By then the caches and the history are full, and the first tombstones have been collected. */
const warmUpUnits = 7;
const windowUnits = 5;
const burstFactor = 10;

/** n3 and worker1 are never killed, so a leak has the whole run to show. */
const disturbances: readonly { at: number; name: string; cause: (soak: Soak) => Promise<void> }[] = [
  { at: 12, name: 'kill of n1', cause: (soak) => killNode(soak, 'n1', 0.5) },
  { at: 13.5, name: 'burst', cause: burst },
  { at: 14.25, name: 'migration', cause: migrate },
  { at: 15, name: 'kill of n2 and worker2', cause: killMachine },
  { at: 16.5, name: 'sickness of n3', cause: (soak) => sicken(soak, 'n3', 1.5) },
  { at: 19, name: 'burst', cause: burst },
  { at: 20.5, name: 'kill of n1', cause: (soak) => killNode(soak, 'n1', 0) },
];

async function killNode({ site, unitMs }: Soak, id: string, downUnits: number): Promise<void> {
  await site.cluster.kill(id);
  await sleep(downUnits * unitMs);
  await site.cluster.start(id);
}

async function killMachine(soak: Soak): Promise<void> {
  await Promise.all([killNode(soak, 'n2', 0.25), soak.site.endService('worker2', 'SIGKILL')]);
  await soak.site.startService('worker2');
}

async function migrate({ site, traffic, application, handles }: Soak): Promise<void> {
  for (const handle of handles) handle.deployNextVersion();
  await traffic.runningCalls();
  assert.deepEqual((await site.admin.migrate(application.rows.customer)).built, ['first']);
}

async function burst({ traffic, rate, unitMs }: Soak): Promise<void> {
  await traffic.offer((burstFactor - 1) * rate, AbortSignal.timeout(Math.min(10_000, unitMs / 2)));
  await until('the backlog of the burst is gone', async () => {
    const fromMs = performance.now();
    await traffic.runningCalls();
    return performance.now() - fromMs < 1_000;
  });
}

/** The node runs for a tenth of the time. Its pauses are too short for it to count as down. */
async function sicken({ site: { cluster }, unitMs }: Soak, id: string, sickUnits: number): Promise<void> {
  for (const endMs = performance.now() + sickUnits * unitMs; performance.now() < endMs; await sleep(60)) {
    cluster.pause(id);
    await sleep(540);
    cluster.resume(id);
  }
}

/** The rate rises gradually, because seven processes must first compile their code. */
export async function offerLoad({ traffic, rate, unitMs }: Soak, signal: AbortSignal): Promise<void> {
  for (const share of [0.2, 0.4, 0.6, 0.8])
    await traffic.offer(share * rate, AbortSignal.timeout(Math.max(10_000, unitMs / 2)));
  await traffic.offer(rate, signal);
}

/** The traffic must be running. A phase that takes too long delays the next one. */
export async function runPhases(soak: Soak): Promise<Comparison[]> {
  const { site, traffic, monitor, application, unitMs } = soak;
  const phase = async <T>(at: number, name: string, work: () => Promise<T>): Promise<T | undefined> => {
    monitor.phase = 'calm';
    await sleep(Math.max(0, at * unitMs - monitor.elapsedMs));
    monitor.phase = name;
    monitor.note(`${name} ...`);
    return monitor.attempt(name, work).finally(() => (monitor.phase = 'calm'));
  };
  const audit = (): Promise<void> => auditSnapshot(site.admin, application, traffic);

  // This kill is early, so that one process of the backup lives through both windows.
  await phase(1, 'kill of the backup', () =>
    site.endService('backup', 'SIGKILL').then(() => site.startService('backup')),
  );
  await phase(4, 'audit', audit);
  const first = await phase(warmUpUnits, 'first window', () => monitor.measure(windowUnits * unitMs));
  for (const { at, name, cause } of disturbances) {
    await phase(at, name, () => cause(soak));
    await phase(at, 'recovery and audit', () => site.untilWell().then(audit));
  }
  await sleep(unitMs);
  const last = await phase(units - windowUnits, 'last window', () => monitor.measure(windowUnits * unitMs));
  return first && last ? compare(first, last) : [];
}

/** The traffic must have ended. */
export async function checkEnd(soak: Soak): Promise<void> {
  const { site, traffic, monitor, application } = soak;
  await monitor.attempt('draining', () => until('all jobs and runs have ended', () => isDrained(site.admin)));
  await monitor.attempt('lookup of unknown outcomes', () => traffic.resolveUnknown(site.admin));
  const [original, restored] = await Promise.all([
    monitor.attempt('audit of the cluster', () => auditAtRest(site.admin, application, traffic)),
    monitor.attempt('restore and its audit', () => auditRestored(soak)),
    monitor.attempt('comparison of the replicas', async () =>
      assert.ok((await site.admin.verify()).identical, 'they differ'),
    ),
  ]);
  if (original && restored && original !== restored) monitor.fault('the restored customers or stock differ');
}

async function auditRestored({ site, application, traffic, monitor }: Soak): Promise<string> {
  await site.endService('backup', 'SIGTERM');
  const encryption = { key: { file: site.keyFile } };
  const backups = await listBackups(site.series, { encryption });
  const ends = new Set(backups.map(({ restorableUntil }) => restorableUntil));
  if (ends.size !== 1 || ends.has(undefined))
    monitor.fault(`the stream has a gap; its spans end at ${[...ends].join()}`);
  if (!backups.every(({ encrypted }) => encrypted)) monitor.fault('a backup is not encrypted');
  await using copy = await open(path.join(site.cluster.directory, 'restored'), { encryption, timeoutMs: 60_000 });
  monitor.note(`${(await copy.restore(site.series, { drill: true, pauseWork: false })).keys} keys are restored`);
  return await auditAtRest(copy, application, traffic);
}
