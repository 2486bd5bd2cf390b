/** Graceful stops under load, as clients see them. */
import { existsSync, mkdtempSync, rmSync, statfsSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { connect, type Database } from '../../client/index.ts';
import { effort } from '../effort.ts';
import { eventually, untilWhole, useClusters, type TestCluster } from './harness.ts';

const makeCluster = useClusters();
const open: Database[] = [];
afterEach(async () => {
  for (const db of open.splice(0)) await db.close();
});

/** A node abandons its handover if a flush takes 1.5 s, as it can on a shared disk. So the data is in memory where there is room. */
function newDataDirectory(): string {
  const memory = existsSync('/dev/shm') ? statfsSync('/dev/shm') : undefined;
  const hasRoom = memory !== undefined && memory.bavail * memory.bsize >= 2 ** 31;
  return mkdtempSync(path.join(hasRoom ? '/dev/shm' : os.tmpdir(), 'dtp-cluster-test-'));
}

async function started(nodes: number): Promise<{ cluster: TestCluster; db: Database }> {
  const dataDirectory = newDataDirectory();
  const cluster = await makeCluster({ nodes, config: { dataDirectory } });
  onTestFinished(() => cluster.stop().then(() => rmSync(dataDirectory, { recursive: true })));
  await cluster.start();
  const db = await connect({ nodes: cluster.urls, connectTimeoutMs: 30_000, timeoutMs: 60_000 });
  open.push(db);
  await untilWhole(db);
  return { cluster, db };
}

/**
 * Each caller repeatedly writes and reads its own key until `work` is done. Rejects if a call fails or returns a wrong
 * value.
 */
async function underLoad(
  db: Database,
  callers: number,
  work: () => Promise<void>,
): Promise<{ calls: number; longestMs: number }> {
  const load = { calls: 0, longestMs: 0, isOver: false };
  const measure = async <T>(call: () => Promise<T>): Promise<T> => {
    const beganAtMs = performance.now();
    const result = await call();
    load.calls++;
    load.longestMs = Math.max(load.longestMs, performance.now() - beganAtMs);
    return result;
  };
  const caller = async (number: number): Promise<void> => {
    for (let count = 0; !load.isOver; count++) {
      await measure(() => db.set(['caller', number], count));
      expect(await measure(() => db.get(['caller', number]))).toBe(count);
      expect(
        await measure(() =>
          db.transaction(async (tx) => {
            const before = await tx.get<number>(['caller', number]);
            tx.set(['caller', number], before + 1);
            return before;
          }),
        ),
      ).toBe(count);
    }
  };
  const done = work().finally(() => (load.isOver = true));
  await Promise.all([done, ...Array.from({ length: callers }, (_, number) => caller(number))]);
  return load;
}

const pause = (ms: number): Promise<void> => new Promise((resume) => setTimeout(resume, ms));

const callerCounts = [64, 8].slice(0, effort('loads during graceful stops'));

describe('stopping nodes gracefully', () => {
  it.each(callerCounts)(
    'one at a time, while %i callers write and read, gives every call its outcome',
    async (callers) => {
      const { cluster, db } = await started(3);
      const { calls, longestMs } = await underLoad(db, callers, async () => {
        for (const node of cluster.nodes) {
          await pause(200);
          expect(await node.stop()).toEqual({ code: 0, signal: null });
          await node.start();
          await untilWhole(db);
        }
      });
      expect(calls).toBeGreaterThan(100);
      expect(longestMs).toBeLessThan(5_000);
      expect(db.stats.lost).toBe(0);
    },
  );

  it('in a single-node cluster makes callers wait for the restart, without outcome queries', async () => {
    const {
      cluster: {
        nodes: [node],
      },
      db,
    } = await started(1);
    await underLoad(db, 16, async () => {
      await pause(200);
      await node?.stop();
      await node?.start();
      await pause(200);
    });
    expect(db.stats.lost).toBe(0);
  });

  it('all at once is graceful: calls in progress finish, and new calls wait', async () => {
    const { cluster, db } = await started(3);
    await underLoad(db, 64, async () => {
      await pause(200);
      // A node that does not finish its stop in time ends with another code.
      const endings = await Promise.all(cluster.nodes.map((node) => node.stop()));
      expect(endings.map((ending) => ending?.code)).toEqual([0, 0, 0]);
      await cluster.start();
      await eventually('it serves again', () => db.set('back', true).then(() => true));
    });
    expect(db.stats.lost).toBe(0);
  });
});
