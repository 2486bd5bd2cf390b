/**
 * Unauthenticated connections must not make any call, session or login fail. `npm run bench -- security` measures their
 * cost in time.
 */
import { fork } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { Load } from '../../compat/load.ts';
import { eventually, untilWhole, useClusters } from '../harness.ts';
import { administer, certify, certsFile, secure } from './secured.ts';

const makeCluster = useClusters();

it('with a thousand unauthenticated connections, calls continue, users log in, and the log stays short', async () => {
  const cluster = await makeCluster({ nodes: 1 });
  const node = cluster.node('n1');
  await certify(cluster);
  secure(cluster, 'required', { partitions: 4 });
  await cluster.start();
  await using db = await administer(cluster);
  await untilWhole(db);
  const work = await Load.begin({ db }, ['dtp']);
  const program = new URL('../../../dist/bench/security/nuisance.js', import.meta.url);
  const nuisanceProcess = fork(program, [node.url, certsFile(cluster, 'authority.pem')], { execArgv: [] });
  onTestFinished(() => void nuisanceProcess.kill());
  nuisanceProcess.send('strangers');
  let logins = 1;
  await eventually('thousands were rejected', async () => {
    await using newcomer = await administer(cluster);
    logins++;
    const { greeting = Number.NaN, turnedAway = 0 } = (await newcomer.status())[0]?.port?.strangers ?? {};
    expect(greeting).toBeLessThanOrEqual(512);
    return turnedAway > 5_000;
  });
  expect([await work.end(db), work.failedCalls]).toEqual([[], 0]);
  expect(await db.status()).toMatchObject([{ access: { logins } }]);
  expect(node.lines.length).toBeLessThan(30);
});
