/** From an embedded database to a replicated cluster, while two applications keep running. */
import { existsSync, rmSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { open } from '../../client/index.ts';
import { isAtRest } from '../../node/moves/next-view.ts';
import { contentOf, failureOf, newPath, opened } from '../unit/embedded/helpers.ts';
import { serve, start, succeed, surplus, total, transfers } from './embedded-programs.ts';
import { eventually } from './harness.ts';

it('grows into a cluster under load, and outlives its first machine', async () => {
  const directory = newPath();
  const cwd = path.dirname(directory);
  const urls = (await freePorts(3)).map((port) => `ws://127.0.0.1:${port}`);
  const applications = ['a', 'b'].map((name) => start(directory, transfers(name, 100)));
  const workGoesOn = () => Promise.all(applications.map((program) => program.prints(12)));
  await workGoesOn();

  const first = await serve(cwd, `--data data --url ${urls[0]}`);
  for (const n of [2, 3]) {
    await serve(cwd, `--join ${urls[0]} --id n${n} --url ${urls[n - 1]} --data-directory machine${n}`);
    await workGoesOn();
  }
  await (await opened(urls.join())).waitForChange();
  await succeed(cwd, 'change --replicas 3 --data data --yes');
  const local = await opened(directory);
  expect(await local.status()).toHaveLength(3);
  // New replicas give full protection only when the views with one replica are no longer needed (docs/members.md).
  await eventually('the change is over', async () => isAtRest((await local.members()).view), 600_000);

  process.kill(JSON.parse(first.stdout.split('\n')[0]).pid, 'SIGKILL');
  first.child.kill('SIGTERM');
  await first.ended;
  await workGoesOn();
  const before = contentOf(directory);
  const expected = { details: { reason: 'cluster-member' }, message: expect.stringContaining(urls.join()) };
  expect([await failureOf(open(directory)), contentOf(directory)]).toMatchObject([expected, before]);
  rmSync(directory, { recursive: true });
  await workGoesOn();

  const db = await opened(urls.slice(1).join());
  for (const program of applications) {
    expect([await program.finish(), await surplus(db, program)]).toEqual(['0', [0, 0, 0, 0]]);
  }
  expect([await total(db), existsSync(directory)]).toEqual([0, false]);
});

it('shrinks back to a sole replica under load, which is then killed', async () => {
  const directory = newPath();
  const cwd = path.dirname(directory);
  const urls = (await freePorts(3)).map((port) => `ws://127.0.0.1:${port}`);
  const program = start(directory, transfers('a', 50));
  await program.prints(40);
  const first = await serve(cwd, `--data data --url ${urls[0]}`);
  for (const n of [2, 3])
    await serve(cwd, `--join ${urls[0]} --id n${n} --url ${urls[n - 1]} --data-directory machine${n}`);
  const db = await opened(urls.join());
  await db.waitForChange();
  for (const change of [{ replicas: 3 }, { replicas: 1, drain: ['n2', 'n3'] }]) {
    await db.changeMembers(change);
    await db.waitForChange();
    await program.prints(40);
  }
  // Too many keys for a batch, whose messages could be traced under another name.
  const { name } = await db.transaction((tx) => {
    for (let i = 0; i < 20; i++) tx.set(['key', i], i);
    return tx;
  });
  const { events } = await db.explain(name);
  expect(events.filter(({ what }) => what === 'sent')).toMatchObject([{ message: 'prepare' }]);

  process.kill(JSON.parse(first.stdout.split('\n')[0]).pid, 'SIGKILL');
  await first.ended;
  await serve(cwd, `--data data --url ${urls[0]}`);
  await program.prints(40);
  expect([await program.finish(), await surplus(db, program), await total(db)]).toEqual(['0', [0, 0, 0, 0], 0]);
});
