/** Transfers while many keys expire, and how late each of these goes. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Database } from '../../client/index.ts';
import { wallMsOf } from '../../client/wire/instants.ts';
import { latencies, longestMs, percentileMs, record } from '../load/histogram.ts';
import { milliseconds, number } from '../report/table.ts';
import { bulkLoad, upTo, valueOf } from './contenders.ts';
import { say, settle, type Figure, type Stage } from './stage.ts';
import { prepareTransfers, underTransfers, type Window } from './transfers.ts';

export interface ExpiryOptions {
  readonly expiring: number;
  readonly withinSeconds: number;
  readonly leadSeconds?: number;
  readonly rate: number;
  readonly warmSeconds: number;
}

const pairs = 10;
const lateMs = 5_000;
/** For the checkpoint of the last writes. */
const settleMs = 20_000;
const patienceMs = 240_000;
const until = (wallMs: number): Promise<void> => delay(Math.max(0, wallMs - Date.now()));

/** A key is written with its instant, so the time for writing all must be known before: twice what a sample says. */
async function estimateWritingMs(db: Database, keys: number): Promise<number> {
  const sample = Math.ceil(keys / 20);
  const fromMs = Date.now();
  await bulkLoad(db, sample, (tx, index) => tx.set(['sample', index], valueOf(index), { expireInMs: 86_400_000 }));
  return Math.ceil(2 * (Date.now() - fromMs) * keys / sample);
}

/** From the history: a reader would have the keys deleted, and a watch meanwhile would be a load of its own. */
async function measureLateness(db: Database, keys: number, from: Date, dueMs: (index: number) => number) {
  const lateness = latencies();
  let late = 0;
  for await (const { version, changes } of db.watch(['session'], { from, keysOnly: true, signal: AbortSignal.timeout(patienceMs) })) {
    for (const { key, expired } of changes) {
      if (!expired) throw new Error(`${JSON.stringify(key)} has changed, and not by expiry`);
      const afterMs = wallMsOf(Number(version)) - dueMs((key as [string, number])[1]);
      record(lateness, afterMs);
      late += Number(afterMs > lateMs);
    }
    if (lateness.totalCount >= keys) break;
  }
  if (lateness.totalCount !== keys) throw new Error(`${lateness.totalCount} of ${keys} keys have expired`);
  return { late, p50Ms: percentileMs(lateness, 50), longestMs: longestMs(lateness) };
}

export async function measureExpiry(stage: Stage, options: ExpiryOptions): Promise<Figure> {
  const { expiring, withinSeconds, leadSeconds, rate, warmSeconds } = options;
  const site = await stage.site();
  const { db } = site;
  const load = await prepareTransfers(stage, site, warmSeconds);
  const withinMs = withinSeconds * 1_000;
  const leadMs = leadSeconds === undefined ? await estimateWritingMs(db, expiring) + settleMs : leadSeconds * 1_000;
  const calmAtMs = Date.now() + leadMs;
  const dueMs = (index: number): number => calmAtMs + withinMs / 2 + Math.floor(index * withinMs / expiring);
  say(`Writing ${number(expiring)} keys, of which the first is due in ${milliseconds(dueMs(0) - Date.now())} ...`);
  await bulkLoad(db, expiring, (tx, index) => tx.set(['session', index], valueOf(index), { expireAt: new Date(dueMs(index)) }));
  await settle(site);
  // Calm windows that writing has left no time for come afterwards.
  const windowMs = withinMs / pairs;
  const before = Math.min(pairs / 2, Math.floor((dueMs(0) - Date.now()) / windowMs));
  if (before < 0) throw new Error(`writing took ${milliseconds(leadMs + Date.now() - calmAtMs)}; name more than that with --lead-seconds`);
  const windows = (fromMs: number, count: number): Window[] => upTo(count).map((i) => [fromMs + i * windowMs, fromMs + (i + 1) * windowMs]);
  let lateness = { late: Number.NaN, p50Ms: Number.NaN, longestMs: Number.NaN };
  const { table, results } = await underTransfers(site, load, rate, async () => {
    await until(dueMs(expiring) + lateMs);
    lateness = await measureLateness(db, expiring, new Date(dueMs(0) - 1), dueMs);
    await settle(site);
    const calm = [...windows(dueMs(0) - before * windowMs, before), ...windows(Date.now(), pairs - before)];
    await until(calm.at(-1)![1]);
    return windows(dueMs(0), pairs).map((busy, i) => ({ calm: calm[i]!, busy }));
  });
  const rows = [
    ['deleted after its instant: p50', '', milliseconds(lateness.p50Ms)],
    ['deleted after its instant: latest', '', milliseconds(lateness.longestMs)],
    [`keys there ${lateMs / 1_000} s after it, of ${number(expiring)}`, '', number(lateness.late)],
  ];
  return { table: [...table, ...rows], results: { pairs: results, lateness } };
}
