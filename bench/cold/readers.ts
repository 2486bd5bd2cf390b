/** The page faults per turn of the event loop, for each kind of work that reads the table. */
import assert from 'node:assert/strict';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { surveyOf } from '../../client/admin/survey.ts';
import { queue, type Key, type Transaction } from '../../client/index.ts';
import { routerOf } from '../../client/router-of.ts';
import { number, say } from '../report/table.ts';
import { writeInBatches } from '../runner/calls.ts';
import { measureStep } from '../runner/dtp-command.ts';
import { Stage } from '../runner/stage.ts';
import { inParallel } from '../targets/session.ts';
import { keyOf } from '../workloads/values.ts';
import type { Faults } from './probe.ts';
import { ColdSite, faultsPerTurnMax, hasAgreed, type DataOptions } from './site.ts';

interface Reader {
  /** Runs before the eviction. */
  prepare?(site: ColdSite, keys: readonly string[]): Promise<unknown>;
  /** No other reader has used these keys, so no cache has their versions. */
  run(site: ColdSite, keys: readonly string[]): Promise<unknown>;
  /** It may need hardly any page, so few faults do not show that the eviction has failed. */
  readonly readsLittle?: boolean;
}

const keysPerReader = 500;
const listedRows = 2_000;
const expiryMs = 3_000;
const scrubMs = 3_000;
const healing = { compact: false };
const settings = {
  healing,
  history: { windowMs: 3_000 },
  store: { checkpointIntervalMs: 500 },
  timing: { tombstoneCollectionIntervalMs: 1_000 },
};
const filler = 'x'.repeat(1_000);
const firstRows = { start: keyOf('row', 0), end: keyOf('row', listedRows) };

const checkpointed = (site: ColdSite): Promise<void> =>
  site.until('take a checkpoint', ({ store }) => (store?.overlayBytes ?? 0) === 0);

const forEach =
  (write: (tx: Transaction, key: Key) => unknown): Reader['run'] =>
  ({ db }, keys) =>
    db.transaction((tx) => keys.forEach((key) => void write(tx, key)));

const overwrite = forEach((tx, key) => tx.set(key, 1));

async function restartWith(site: ColdSite, more: object): Promise<void> {
  await site.kill('n3');
  site.cluster.configure({ ...settings, ...more });
  await site.start('n3');
}

const readers = {
  'first-list': {
    readsLittle: true,
    prepare: (site) => restartWith(site, {}),
    run: ({ db }) => db.list(['none']).toArray(),
  },
  get: { run: ({ db }, keys) => inParallel(keys, 64, async (key) => assert(await db.get(key))) },
  'get-many': { run: ({ db }, keys) => db.getMany(keys) },
  'stale-read': { run: ({ db }, keys) => db.getMany(keys, { staleMs: 2_000 }) },
  overwrite: { run: overwrite },
  insert: { run: forEach((tx, key) => tx.set(['new', key as string], 1)) },
  atomic: { prepare: overwrite, run: forEach((tx, key) => tx.add(key, 1)) },
  list: { run: async ({ db }) => assert.equal((await db.list(firstRows).toArray()).length, listedRows) },
  count: { run: async ({ db }) => assert.equal(await db.count(firstRows), listedRows) },
  family: {
    prepare: ({ db }) => writeInBatches(db, listedRows, (tx, i) => tx.set([['family'], i], filler)),
    run: async ({ db }) => assert.equal(await db.count([['family']]), listedRows),
  },
  checkpoint: { run: (site, keys) => overwrite(site, keys).then(() => site.takeFaults()) },
  expiry: {
    prepare: forEach((tx, key) => tx.set(key, 1, { expireInMs: expiryMs })),
    run: (site) =>
      site.until(
        'delete the expired keys',
        ({ tombstones }) => tombstones !== undefined && tombstones.kept + tombstones.collected >= keysPerReader,
      ),
  },
  collection: {
    prepare: forEach((tx, key) => tx.delete(key)),
    run: (site) => site.until('collect the tombstones', ({ tombstones }) => tombstones?.kept === 0),
  },
  survey: {
    readsLittle: true,
    prepare: ({ db }) =>
      inParallel([...Array(listedRows).keys()], 64, async () => void (await db.enqueue(queue('jobs'), filler))),
    run: async ({ db }) => assert.equal((await surveyOf(routerOf(db), await db.status()))?.queues.length, 1),
  },
  'anti-entropy': {
    prepare: (site, keys) => site.kill('n3').then(() => overwrite(site, keys)),
    async run(site) {
      await site.start('n3');
      await site.until('agree', hasAgreed);
    },
  },
  scrub: {
    async run(site) {
      await restartWith(site, { healing: { ...healing, scrubIntervalMs: scrubMs } });
      await sleep(scrubMs);
      await restartWith(site, {});
    },
  },
  verify: { prepare: (site) => site.inSync(), run: async ({ db }) => assert((await db.verify()).identical) },
  backup: {
    run: (site) => measureStep('backup', site, 'backup', path.join(site.cluster.directory, 'backup'), '--unencrypted'),
  },
  compaction: { run: ({ db }) => db.compact({ node: 'n1' }) },
  refill: {
    prepare: (site) => site.kill('n3', { wipes: true }),
    run: (site) => site.start('n3').then(() => site.inSync()),
  },
  move: {
    async run(site) {
      const { db, cluster } = site;
      await db.changeMembers(await db.planChange({ join: [{ id: 'n4', url: await cluster.add('n4') }] }));
      await site.start('n4');
      await db.waitForChange();
    },
  },
} satisfies Record<string, Reader>;

export type ReaderName = keyof typeof readers;
export const readerNames = Object.keys(readers) as ReaderName[];
export const keysMin = listedRows + keysPerReader * readerNames.length;

export async function measureReaders(
  options: DataOptions,
  names: readonly ReaderName[],
): Promise<{ readers: Record<string, Faults>; problems: string[] }> {
  say(
    `Three nodes with ${number(options.keys)} keys of ${number(options.valueBytes)} bytes. Major page faults, until the next checkpoint:`,
  );
  await using stage = new Stage();
  const site = await ColdSite.start(stage, options, settings);
  const results: Record<string, Faults> = {};
  const problems: string[] = [];
  const sayRow = (name: string, ...cells: string[]): void =>
    say(name.padEnd(14) + cells.map((cell) => cell.padStart(13)).join(''));
  sayRow('reader', 'worst turn', 'event loops', 'all threads', 'ms');
  for (const [nth, name] of readerNames.entries()) {
    if (!names.includes(name)) continue;
    const reader: Reader = readers[name];
    const keys = Array.from({ length: keysPerReader }, (_, i) => keyOf('row', listedRows + nth * keysPerReader + i));
    await reader.prepare?.(site, keys);
    await checkpointed(site);
    await site.takeFaults();
    const beganAtMs = performance.now();
    await reader.run(site, keys);
    const tookMs = performance.now() - beganAtMs;
    await checkpointed(site);
    const { worstTurn, onLoop, inAllThreads } = (results[name] = await site.takeFaults());
    sayRow(name, ...[worstTurn, onLoop, inAllThreads, Math.round(tookMs)].map(String));
    if (worstTurn > faultsPerTurnMax) problems.push(`${name}: ${worstTurn} faults in one turn`);
    if (inAllThreads <= faultsPerTurnMax && reader.readsLittle !== true)
      problems.push(`${name}: the table was not cold`);
  }
  return { readers: results, problems };
}
