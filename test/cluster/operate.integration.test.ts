/** Recovery points of a single real node: starting from one, and one that is damaged. operate.long.test.ts has those of a cluster. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, type Database } from '../../client/index.ts';
import { untilWhole, useClusters, type Finished, type TestCluster } from './harness.ts';

const makeCluster = useClusters();

const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function start(): Promise<{ cluster: TestCluster; db: Database }> {
  const cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
  const db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  cleanUps.push(() => db.close());
  await untilWhole(db);
  return { cluster, db };
}

const restore = (cluster: TestCluster, ...options: string[]): Promise<Finished> =>
  cluster.dtp('restore', '--node', 'n1', '--from', 'p', ...options);

describe('recovery points', () => {
  it('of a node that is alone go on from what they have, if that is accepted', async () => {
    const { cluster, db } = await start();
    await db.set('early', 1);
    await db.checkpoint('n1', 'p');
    await db.set('late', 1);
    await cluster.node('n1').stop();
    expect(await restore(cluster)).toMatchObject({ code: 64, stderr: expect.stringContaining('--accept-loss') });
    const accepted = await restore(cluster, '--accept-loss');
    expect(accepted).toMatchObject({ code: 0, stdout: expect.stringContaining('everything written after that time is lost') });
    await cluster.node('n1').start();
    await untilWhole(db);
    expect([await db.get('early'), await db.get('late')]).toEqual([1, undefined]);
    await db.set('late', 2);
    expect(await db.get('late')).toBe(2);
    expect(await cluster.dtp('verify')).toMatchObject({ code: 0 });
  });

  it('that are damaged are refused, and nothing is changed', async () => {
    const { cluster, db } = await start();
    await db.set('k', 'a value that can be found again');
    await db.checkpoint('n1', 'p');
    await cluster.node('n1').stop();
    const directory = path.join(cluster.dataDirectory, 'n1');
    const file = path.join(directory, 'recovery-points', 'p', 'data.mdb');
    const bytes = readFileSync(file);
    const at = bytes.indexOf('a value that can be found again');
    bytes[at]! ^= 1;
    writeFileSync(file, bytes);
    expect(await restore(cluster)).toMatchObject({ code: 64, stderr: expect.stringContaining('--accept-loss') });
    const accepted = await restore(cluster, '--accept-loss');
    expect(accepted).toMatchObject({ code: 74, stderr: expect.stringContaining('the recovery point is damaged') });
    expect(readdirSync(directory).sort()).toEqual(['.gitignore', '.lock', 'data', 'journal', 'recovery-points']);
    await cluster.node('n1').start();
    await untilWhole(db);
    expect(await db.get('k')).toBe('a value that can be found again');
    await cluster.node('n1').stop();
    // A restore that was cut: the node does not begin anew as an empty one.
    mkdirSync(path.join(directory, '.restoring'));
    renameSync(path.join(directory, 'data'), path.join(directory, 'moved'));
    expect(await cluster.node('n1').launch()).toMatchObject({ code: 73 });
    expect(cluster.node('n1').tail()).toContain('a restore was interrupted');
    expect(existsSync(path.join(directory, 'data'))).toBe(false);
  });
});
