/** A join, and in a small cluster also a drain, while callers run transfers as fast as they can. */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type ChangeRequest } from '../../client/index.ts';
import type { Release } from '../../test/compat/released.ts';
import { LocalCluster } from '../cluster.ts';
import { Load } from '../load/client.ts';
import { percentileMs } from '../load/histogram.ts';
import { inWindow } from '../load/recorder.ts';
import { Dataset } from '../healing/dataset.ts';
import { DtpSession } from '../targets/dtp.ts';
import { timeoutMs, valueBytes } from './cost.ts';
import { fillInBulk } from './fill.ts';
import { nodeProgramOf, presentBuild } from './stage.ts';

export interface ChangeOptions {
  readonly accounts: number;
  /** Keys that the callers do not use. */
  readonly otherKeys: number;
  readonly callers: number;
  /** The load before the join. The history that has to move grows with it. */
  readonly calmSeconds: number;
}

export interface Phase {
  readonly name: string;
  readonly seconds: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly errors: number;
}

const epochMs = (): number => performance.timeOrigin + performance.now();

/** Rejects unless the balances add up afterwards. */
export async function measureChanges(
  build: Release,
  options: ChangeOptions,
  nodeFlags: readonly string[],
): Promise<Phase[]> {
  const cluster = await LocalCluster.start({ program: nodeProgramOf(build), nodeFlags });
  const load = new Load();
  const db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  try {
    const windows: [name: string, fromMs: number, toMs: number][] = [];
    const timed = async (name: string, work: () => Promise<unknown>): Promise<void> => {
      const fromMs = epochMs();
      await work();
      windows.push([name, fromMs, epochMs()]);
    };
    const change = async (request: ChangeRequest, meanwhile: () => Promise<void>): Promise<void> => {
      await db.changeMembers(await db.planChange(request));
      await meanwhile();
      await db.waitForChange({ signal: AbortSignal.timeout(timeoutMs) });
    };
    const phases = async (): Promise<void> => {
      // The first half warms up.
      await delay(500 * options.calmSeconds);
      await timed('before', () => delay(500 * options.calmSeconds));
      const join = [{ id: 'n4', url: await cluster.add('n4') }];
      await timed('join', () => change({ join }, () => cluster.start('n4')));
      if (options.otherKeys === 0) await timed('drain', () => change({ drain: ['n1'] }, () => Promise.resolve()));
    };
    if (options.otherKeys > 0 && build === presentBuild) await fillInBulk(db, options.otherKeys);
    else await new Dataset(new DtpSession(db), options.otherKeys, valueBytes).write();
    const workload = { keys: options.accounts, valueBytes, distribution: 'uniform' } as const;
    await load.prepare({ target: 'dtp', urls: cluster.urls }, 'transfer', workload);
    const running = load.run({ callers: options.callers, warmUpMs: 0, measureMs: null, slots: true });
    const [{ slots }] = await Promise.all([running, phases().finally(() => load.finish())]);
    const faults = await load.verify();
    if (faults.length > 0) throw new Error(faults.join('\n'));
    return windows.map(([name, fromMs, toMs]) => {
      const { calls, errors, seconds, histogram } = inWindow(slots, fromMs, toMs);
      return { name, seconds, errors, perSecond: calls / seconds, p99Ms: percentileMs(histogram, 99) };
    });
  } finally {
    await db.close();
    await load.stop();
    await cluster.stop();
  }
}
