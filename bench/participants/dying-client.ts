/** A process that makes one transfer, and sends itself SIGKILL at a step of it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type * as Client from '../../client/index.ts';
import { atStep, openBooks, transfer, type Books, type Place, type Step } from './deciders.ts';

interface Order {
  /** The URLs of nodes, or the directory of an embedded database. */
  readonly cluster: string[] | string;
  /** The first decides. */
  readonly places: readonly Place[];
  readonly step: Step;
  readonly id: string;
}

const program = fileURLToPath(import.meta.url);

/** Resolves to the signal that ended the process. */
export async function runDyingClient(order: Order): Promise<unknown> {
  const child = spawn(process.execPath, ['--no-opt', program, JSON.stringify(order)], { stdio: 'inherit' });
  return (await once(child, 'exit'))[1];
}

if (process.argv[1] === program) {
  // The bundle loads in a fraction of the time.
  const { connect, open } = createRequire(import.meta.url)('dtp-cluster') as typeof Client;
  const { cluster, places, step, id } = JSON.parse(process.argv[2] as string) as Order;
  const db = await (typeof cluster === 'string'
    ? open(cluster)
    : connect({ nodes: cluster, connectTimeoutMs: 60_000 }));
  const [first, ...others] = await Promise.all(places.map(openBooks));
  await transfer(db, [atStep(first as Books, step, () => process.kill(process.pid, 'SIGKILL')), ...others], id);
  await sleep(60_000);
  process.exit(1);
}
